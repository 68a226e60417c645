package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/placement"
)

// A node cannot tell a scale-down from a restart. An autoscaled one therefore gives up its membership
// whenever it stops, and joins again with its data when it starts. Its identity never says that it was
// admitted, so that an older binary also rejoins after a rollback.

// forgetAutoscaledAfter is when the leader removes an autoscaled node that could not announce its stop.
const forgetAutoscaledAfter = time.Minute

func (c *Config) isAutoscaled(nodeID string) bool {
	return c.Autoscaled && len(c.InitialMembers) > 0 && !slices.Contains(c.InitialMembers, nodeID)
}

// allowRejoin clears the marks from before the node was autoscaled.
func (n *Node) allowRejoin() error {
	if id := n.ident.get(); !n.cfg.isAutoscaled(n.cfg.NodeID) || !id.Admitted && !id.Removed {
		return nil
	}
	return n.ident.update(func(id *clusterpb.Identity) error {
		id.Admitted, id.Removed = false, false
		return nil
	})
}

// resign asks the leader to remove this node, if it is an autoscaled non-voter.
func (n *Node) resign(ctx context.Context, rt *runtime) {
	isSelf := func(s raft.Server) bool { return string(s.ID) == n.ident.ServerID() && s.Suffrage == raft.Nonvoter }
	if !n.cfg.isAutoscaled(n.cfg.NodeID) || !slices.ContainsFunc(rt.servers(), isSelf) {
		return
	}
	n.membership.resigned.Store(true)
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.RemoveNode(ctx, n.cfg.NodeID); err != nil {
		n.log.Info("cannot leave the cluster; the leader removes this node later", "error", err)
	}
}

// markScaledDown marks the autoscaled servers that the leader should remove.
func (m *membership) markScaledDown(statuses []placement.Server, seen *livenessTracker) {
	for i, s := range statuses {
		if m.n.cfg.isAutoscaled(nodeOf(s.ServerID)) && seen.servers[s.ServerID].silent >= forgetAutoscaledAfter {
			statuses[i].Lost = true
		}
	}
}
