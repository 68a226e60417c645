package transport

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// appendCarrier records requests, and accepts the given number of them.
type appendCarrier struct {
	Carrier
	takes    time.Duration
	accepts  int
	requests []string
}

func (c *appendCarrier) AppendEntries(
	_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	time.Sleep(c.takes)
	c.requests = append(c.requests,
		fmt.Sprintf("%d after %d/%d, commit %d", len(req.Entries), req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex))
	resp.Success = len(c.requests) <= c.accepts
	return nil
}

func TestLargeBatchIsSplit(t *testing.T) {
	all := []string{"2 after 10/1, commit 12", "1 after 12/2, commit 13", "1 after 13/2, commit 20"}
	for name, c := range map[string]struct {
		carrier  appendCarrier
		requests int
		stored   int // as Raft sees it
	}{
		"fast link": {appendCarrier{accepts: 3}, 3, 4},
		"slow link": {appendCarrier{accepts: 3, takes: maxBatchTime / 2}, 2, 3},
		"rejected":  {appendCarrier{accepts: 1}, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				req := &raft.AppendEntriesRequest{PrevLogEntry: 10, PrevLogTerm: 1, LeaderCommitIndex: 20}
				for i, size := range []int{maxRequestBytes / 2, maxRequestBytes / 2, 3 * maxRequestBytes, 1} {
					req.Entries = append(req.Entries, &raft.Log{Index: uint64(11 + i), Term: 2, Data: make([]byte, size)})
				}
				var resp raft.AppendEntriesResponse
				if err := (&Raft{Carrier: &c.carrier}).AppendEntries("b", "b", req, &resp); err != nil {
					t.Fatal(err)
				}
				stored := 0
				if resp.Success {
					stored = len(req.Entries)
				}
				if stored != c.stored || !slices.Equal(c.carrier.requests, all[:c.requests]) {
					t.Errorf("%d entries count as stored after the requests %q", stored, c.carrier.requests)
				}
			})
		})
	}
}
