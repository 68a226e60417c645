package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// stalledAfter is how long a leader may commit none of its pending entries before that is a problem.
const stalledAfter = 30 * time.Second

// commitWatch notices a leader that commits nothing. Raft does not, because heartbeats keep a leader
// in office even if no quorum receives its entries, as over a slow link.
type commitWatch struct {
	// since is when the leader was first seen to wait with this commit index. It is zero while the
	// node waits for nothing.
	since  time.Time
	commit uint64
}

// observe returns for how long the node has led without committing any of its pending entries.
func (w *commitWatch) observe(r *raft.Raft, now time.Time) time.Duration {
	last := r.LastIndex() // first, so that an entry that commits in between is not pending
	commit := r.CommitIndex()
	if r.State() != raft.Leader || commit >= last {
		w.since = time.Time{}
		return 0
	}
	if w.since.IsZero() || commit != w.commit {
		w.since = now
		w.commit = commit
	}
	return now.Sub(w.since)
}
