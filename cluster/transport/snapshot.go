package transport

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// Raft clears a follower's whole log for every snapshot. A request that has timed out can arrive after
// its retry and after further entries, and would erase entries that the follower has acknowledged. Two
// rules prevent that:
//
//   - A follower that already has a snapshot's last entry acknowledges it without installing it.
//   - A follower accepts entries that overlap or follow its own snapshot. Raft rejects them if their
//     predecessor is not in its log, so with only the first rule, the leader would alternate between
//     those entries and the snapshot forever.

var errSealed = errors.New("raft is being restarted")

// receiveSnapshot applies the first rule.
func (t *Raft) receiveSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	// This request makes Raft adopt the sender's term and look for the entry. It commits nothing.
	r, ok := t.ask(raft.RPC{Command: &raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term, PrevLogEntry: req.LastLogIndex, PrevLogTerm: req.LastLogTerm,
	}})
	if !ok {
		return
	}
	inLog, ok := r.Response.(*raft.AppendEntriesResponse)
	switch {
	case !ok:
		t.wg.Go(func() { refuse(rpc, errors.Join(errMalformed, r.Error)) })
	// The log is checked first, because compaction can move the entry to a snapshot at any time.
	case inLog.Success, t.ownSnapshot(req.Term).covers(req.LastLogIndex, req.LastLogTerm):
		t.wg.Go(func() { t.acknowledge(rpc, req, inLog.Term) })
	default:
		t.install(rpc, req)
	}
}

// acknowledge discards a snapshot that the server does not need. The term is Raft's at its arrival.
func (t *Raft) acknowledge(rpc raft.RPC, req *raft.InstallSnapshotRequest, term uint64) {
	if _, err := io.Copy(io.Discard, rpc.Reader); err != nil {
		rpc.Respond(nil, err)
		return
	}
	// The transfer can outlast the term, and the leader takes a success as proof that it still leads.
	if f := t.follower.Load(); f != nil {
		term = (*f).CurrentTerm()
	}
	rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: t.header, Term: term, Success: term == req.Term}, nil)
}

// install passes a snapshot to Raft, and checks the result before Raft gets another
// message.
//
// If the follower's log had diverged and was longer than the snapshot, the store clears
// it, but Raft still believes in its old last entry: it votes by that, and refuses the
// entries after the snapshot, so that the leader sends the snapshot again and again. Only
// a restart makes Raft read the store again.
func (t *Raft) install(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	r, ok := t.ask(rpc)
	if !ok {
		return
	}
	resp, ok := r.Response.(*raft.InstallSnapshotResponse)
	if f := t.follower.Load(); ok && resp.Success && f != nil && (*f).LastIndex() > req.LastLogIndex {
		t.sealed = true
		t.diverged()
	}
	rpc.RespChan <- r
}

// coverage describes the entries that a server has in its own snapshot.
type coverage struct {
	// index and term identify the snapshot's last entry.
	index, term uint64
	// end is the last entry that counts. It is below index if Raft has stored the snapshot, but has not
	// loaded it. Zero means that there is no snapshot.
	end uint64
}

// fork records that the log of a term's leader contradicts one of the server's snapshots.
type fork struct{ leaderTerm, index, term uint64 }

// ownSnapshot returns the coverage that is valid for the leader of a term.
func (t *Raft) ownSnapshot(leaderTerm uint64) coverage {
	index, term := t.snapshot()
	if t.fork == (fork{leaderTerm, index, term}) {
		return coverage{}
	}
	c := coverage{index: index, term: term, end: index}
	// Before Attach, the snapshot is the one that Raft loads when it starts.
	if f := t.follower.Load(); f != nil {
		c.end = min(index, (*f).AppliedIndex())
	}
	return c
}

// covers reports whether the snapshot includes one of the leader's entries. Committed entries are the
// same everywhere, so the index normally suffices. If only some disks were reverted, however, the
// snapshot can belong to another history, which the terms may reveal.
func (c coverage) covers(index, term uint64) bool {
	switch {
	case c.end == 0 || index > c.end:
		return false
	case index == c.index:
		return term == c.term
	}
	return term <= c.term
}

// trim applies the second rule. It returns the request without the entries that the snapshot covers.
func (t *Raft) trim(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	own := t.ownSnapshot(req.Term)
	if own.end == 0 || req.PrevLogEntry > own.end {
		return req
	}
	index, term := req.PrevLogEntry, req.PrevLogTerm
	rest := req.Entries
	for len(rest) > 0 && rest[0].Index <= own.end {
		index, term = rest[0].Index, rest[0].Term
		rest = rest[1:]
	}
	if !own.covers(index, term) {
		// The entries before the fork must be rejected too, or the leader would never send its snapshot.
		t.fork = fork{req.Term, own.index, own.term}
		return req
	}
	trimmed := *req
	trimmed.Entries = rest
	trimmed.PrevLogEntry, trimmed.PrevLogTerm = 0, 0
	// Raft commits up to the end of its own log, but the request proves nothing about later entries.
	trimmed.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	return &trimmed
}
