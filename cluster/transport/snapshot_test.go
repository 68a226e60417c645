package transport

import (
	"io"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
)

type appliedFollower struct {
	Follower
	applied uint64
}

func (f appliedFollower) AppliedIndex() uint64 { return f.applied }

func withSnapshot(c coverage) *Raft {
	r := &Raft{snapshot: func() (index, term uint64) { return c.index, c.term }}
	r.Attach(appliedFollower{applied: c.end})
	return r
}

func TestTrim(t *testing.T) {
	// request has one entry for each term after the first, which is that of the previous entry.
	request := func(previous uint64, terms ...uint64) *raft.AppendEntriesRequest {
		req := &raft.AppendEntriesRequest{Term: 9, PrevLogEntry: previous, PrevLogTerm: terms[0], LeaderCommitIndex: 12}
		for i, term := range terms[1:] {
			req.Entries = append(req.Entries, &raft.Log{Index: previous + 1 + uint64(i), Term: term})
		}
		return req
	}
	loaded := coverage{index: 10, term: 3, end: 10}
	notLoaded := coverage{index: 10, term: 3, end: 5}

	for name, c := range map[string]struct {
		own     coverage
		req     *raft.AppendEntriesRequest
		dropped int
		commit  uint64
	}{
		"directly after the snapshot": {loaded, request(10, 3, 3, 4, 4), 0, 12},
		"overlapping":                 {loaded, request(8, 2, 3, 3, 4), 2, 11},
		"inside":                      {loaded, request(4, 2, 2), 1, 5},
		"from the start of the log":   {loaded, request(0, 0, 1), 1, 1},
		"without entries":             {loaded, request(10, 3), 0, 10},
		"up to the applied index":     {notLoaded, request(4, 2, 2, 2), 1, 6},
	} {
		want := &raft.AppendEntriesRequest{Term: 9, Entries: c.req.Entries[c.dropped:], LeaderCommitIndex: c.commit}
		if got := withSnapshot(c.own).trim(c.req); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}

	for name, c := range map[string]struct {
		own coverage
		req *raft.AppendEntriesRequest
	}{
		"no snapshot":                  {coverage{}, request(0, 0, 1)},
		"after the snapshot":           {loaded, request(11, 3, 3)},
		"after the applied index":      {notLoaded, request(10, 3, 3)},
		"another last entry":           {loaded, request(10, 2, 4)},
		"an entry of a different fork": {loaded, request(7, 3, 4)},
	} {
		if got := withSnapshot(c.own).trim(c.req); got != c.req {
			t.Errorf("%s: the request became %+v", name, got)
		}
	}

	forked := withSnapshot(loaded)
	forked.trim(request(7, 3, 4))
	shared := request(4, 2, 2)
	if forked.trim(shared) != shared {
		t.Error("entries before a known fork are accepted, so the leader never sends its snapshot")
	}
	shared.Term++
	if forked.trim(shared) == shared {
		t.Error("the fork also applies to the next leader")
	}
}

// transferringFollower is a follower and the body of a snapshot. Reading the body sets the follower's term.
type transferringFollower struct {
	Follower
	term, termAfter uint64
}

func (f *transferringFollower) CurrentTerm() uint64 { return f.term }

func (f *transferringFollower) Read([]byte) (int, error) {
	f.term = f.termAfter
	return 0, io.EOF
}

func TestSnapshotIsAcknowledgedOnlyInItsTerm(t *testing.T) {
	const term = 3
	for termAfter, want := range map[uint64]bool{term: true, term + 1: false} {
		follower := &transferringFollower{term: term, termAfter: termAfter}
		r := &Raft{}
		r.Attach(follower)
		responses := make(chan raft.RPCResponse, 1)
		r.acknowledge(raft.RPC{Reader: follower, RespChan: responses}, &raft.InstallSnapshotRequest{Term: term}, term)
		if got := (<-responses).Response.(*raft.InstallSnapshotResponse); got.Success != want || got.Term != termAfter {
			t.Errorf("a transfer that ends in term %d gets %+v", termAfter, got)
		}
	}
}
