package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// leaderlessWait is how long a request waits for a leader once the cluster has had none for a whole
// Config.Failover. No election is in progress then, but the quorum is lost, and clients with a timeout
// of a few seconds should get that error instead of their timeout.
const leaderlessWait = 1500 * time.Millisecond

// observeLeader records since when this node has known no leader, from now on.
func (n *Node) observeLeader(r *raft.Raft) {
	n.leaderlessSince.Store(new(time.Now()))
	// The filter does the work, because Raft calls it synchronously, whereas a channel may drop changes.
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if change, ok := o.Data.(raft.LeaderObservation); ok && change.LeaderID == "" {
			n.leaderlessSince.Store(new(time.Now()))
		}
		return false
	}))
}

// waitedForLeader reports whether a request that began at the given time should stop waiting for a
// leader. limit is the longest wait, which applies unless the quorum is lost.
func (n *Node) waitedForLeader(began time.Time, limit time.Duration) bool {
	since := n.leaderlessSince.Load()
	leaderless := since != nil && n.leaderServer() == ""
	if leaderless && time.Since(*since) > n.cfg.Failover {
		limit = min(limit, leaderlessWait)
	}
	return time.Since(began) > limit
}
