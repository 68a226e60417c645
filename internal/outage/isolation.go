package outage

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/orphan"
)

// maxCatchUp limits the wait for the leader's state. A node that cannot apply the log, for example
// because its disk is full, must still report its streams.
const maxCatchUp = 5 * time.Second

// awaitLeader fails while the node has no leader. Once the node has one again, it finds out whether the
// node was isolated, which it cannot tell from a loss of the quorum while it lasts.
func (c *Corrector) awaitLeader(ctx context.Context) error {
	c.mu.Lock()
	c.lostLeader = c.lostLeader || c.Cluster.LeaderID() == ""
	lost := c.lostLeader
	c.mu.Unlock()
	if !lost {
		return nil
	}
	index, err := c.Cluster.ReadIndex(ctx)
	if err != nil {
		return fmt.Errorf("reach the leader: %w", err)
	}
	limited, cancel := context.WithTimeout(ctx, maxCatchUp)
	defer cancel()
	_, _ = c.Cluster.WaitApplied(limited, index) // with an outdated state, another leader counts as new
	st := c.Cluster.State()
	now := logTime(st, c.Now())
	wasIsolated := hasLedSince(st, c.Cluster.Term(), now-int64(orphan.NodeGrace))

	c.mu.Lock()
	defer c.mu.Unlock()
	c.lostLeader = false
	if wasIsolated {
		c.isolatedUntil = now
	}
	return nil
}

// hasLedSince reports whether the leader of a term was elected before a log time. A new leader may not
// have recorded its election yet, and the state drops the event of an old one.
func hasLedSince(st *fsm.State, term uint64, since int64) bool {
	if st.Membership().GetTerm() != term {
		return false
	}
	for ev := range st.EventSummaries(0) {
		if elected := ev.GetLeaderElected(); elected != nil && elected.Term == term {
			return ev.At <= since
		}
	}
	return true
}

// correctStart dates a stream that opened during an isolation to the end of the isolation; c.mu is held.
func (c *Corrector) correctStart(st *fsm.State, r *fsmpb.ProxyReport) {
	if r.GetConnected() == nil || r.QueuedAt >= c.isolatedUntil {
		return
	}
	// The true time tells Apply that a stream from before a proxy's retirement is no return.
	if p, _ := st.Proxy(r.Tenant, r.Id); r.QueuedAt >= p.GetRetiredAt() {
		r.QueuedAt = c.isolatedUntil
	}
}
