package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// followerCarrier responds to AppendEntries for all followers.
type followerCarrier struct {
	grantingCarrier
	reject bool
	err    error
}

func (c *followerCarrier) AppendEntries(
	_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	time.Sleep(c.after)
	resp.Success = !c.reject
	return c.err
}

// idleLeader runs in simulated time. Its log ends at index 7 in term 2.
type idleLeader struct {
	*Raft
	carrier *followerCarrier
}

func withIdleLeader(t *testing.T, test func(t *testing.T, l idleLeader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &followerCarrier{}
		l := idleLeader{NewRaft(RaftConfig{Streams: &Streams{}, ID: "leader", Carrier: c}), c}
		defer l.Close()
		l.Appending(7)
		test(t, l)
	})
}

func committed(index uint64) raft.AppendEntriesRequest {
	return raft.AppendEntriesRequest{Term: 2, PrevLogEntry: index, LeaderCommitIndex: index}
}

// delay sends a request and returns how long the transport held it.
func (l idleLeader) delay(id raft.ServerID, req raft.AppendEntriesRequest) time.Duration {
	began := time.Now()
	_ = l.AppendEntries(id, "", &req, &raft.AppendEntriesResponse{}) // the carrier's error, if any
	return time.Since(began) - l.carrier.after
}

func TestOnlyRepetitionsAreDelayed(t *testing.T) {
	for name, c := range map[string]struct {
		id   raft.ServerID
		next raft.AppendEntriesRequest
		want time.Duration
	}{
		"the same request":  {"a", committed(7), maxIdleDelay},
		"another follower":  {"b", committed(7), 0},
		"another term":      {"a", raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, LeaderCommitIndex: 7}, 0},
		"a heartbeat":       {"a", raft.AppendEntriesRequest{Term: 2}, 0},
		"an earlier entry":  {"a", committed(6), 0},
		"an awaited commit": {"a", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, LeaderCommitIndex: 6}, 0},
		"an entry":          {"a", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, LeaderCommitIndex: 7, Entries: []*raft.Log{{}}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleLeader(t, func(t *testing.T, l idleLeader) {
				if got := l.delay("a", committed(7)); got != 0 {
					t.Errorf("a new commit index was delayed by %s", got)
				}
				if got := l.delay(c.id, c.next); got != c.want {
					t.Errorf("delayed by %s, want %s", got, c.want)
				}
			})
		})
	}
}

func TestUnconfirmedRequestsAreRepeatedWithoutDelay(t *testing.T) {
	for name, carrier := range map[string]followerCarrier{
		"rejected": {reject: true},
		"failed":   {err: errors.New("connection refused")},
		"distant":  {grantingCarrier: grantingCarrier{after: 2 * maxIdleRoundTrip}},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleLeader(t, func(t *testing.T, l idleLeader) {
				l.delay("a", committed(7))
				l.carrier.reject, l.carrier.err, l.carrier.after = carrier.reject, carrier.err, carrier.after
				l.delay("a", committed(7))
				if got := l.delay("a", committed(7)); got != 0 {
					t.Errorf("delayed by %s", got)
				}
			})
		})
	}
}

func TestAppendEndsTheDelay(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, l idleLeader) {
		l.delay("a", committed(7))
		time.AfterFunc(time.Millisecond, func() { l.Appending(8) })
		if got := l.delay("a", committed(7)); got != time.Millisecond {
			t.Errorf("delayed by %s, want the 1ms until the append", got)
		}
		// Raft repeats the old request until the leader has stored the entry.
		if got := l.delay("a", committed(7)); got != 0 {
			t.Errorf("delayed by %s during the append", got)
		}
		if got := l.delay("a", committed(8)); got != 0 {
			t.Errorf("the new commit index was delayed by %s", got)
		}
	})
}
