package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A leader behind an inbound firewall still sends heartbeats, so Raft keeps it. But no follower can
// forward a write to it, confirm a read, or become ready after a restart. The followers notice that
// in watchReach, and the leader learns it from its probes. Nodes of earlier releases report nothing,
// so they count as able to connect.

// blockedHandOverEvery is the least time between two attempts to hand over, during which writes wait.
const blockedHandOverEvery = 10 * time.Second

// handOverIfBlocked transfers the leadership if a quorum cannot connect to this node. The node is
// not elected again while it receives no entries, because its log is then behind.
func (m *membership) handOverIfBlocked(ctx context.Context, servers []raft.Server, infos map[string]*clusterpb.NodeInfo) {
	successor := successorOfBlocked(m.n.ident.ServerID(), servers, infos)
	if successor == "" || time.Since(m.blockedHandOver) < blockedHandOverEvery {
		return
	}
	m.blockedHandOver = time.Now()
	m.n.log.Warn("transferring leadership, because a quorum cannot connect to this node's Raft port; check the firewall", "to", successor)
	if err := m.n.transferAsLeader(ctx, nodeOf(successor)); err != nil {
		m.n.log.Warn("cannot transfer leadership to a reachable node", "error", err)
	}
}

// successorOfBlocked returns the voter that should replace the leader, "" for none. A quorum must
// be unable to connect to the leader, and able to connect to the successor and back. So a firewall
// on all nodes causes no election, which would lose the connections that still work.
func successorOfBlocked(leader string, servers []raft.Server, infos map[string]*clusterpb.NodeInfo) string {
	voters := voterIDs(servers)
	quorum := len(voters)/2 + 1
	cutOff := slices.DeleteFunc(voters, func(id string) bool {
		return !slices.Contains(infos[id].GetBlocked(), leader) || infos[id].OutOfRaft
	})
	return successorOf(servers, infos, func(candidate *clusterpb.NodeInfo) bool {
		connected := 0
		for _, id := range cutOff {
			if !slices.Contains(infos[id].Unreachable, candidate.ServerId) && !slices.Contains(candidate.Unreachable, id) {
				connected++
			}
		}
		return connected >= quorum && slices.Contains(cutOff, candidate.ServerId)
	})
}

// blockedFor returns the sorted ids of the servers that cannot connect to a running server.
func blockedFor(serverID string, infos map[string]*clusterpb.NodeInfo) (ids []string) {
	for id, info := range infos {
		if slices.Contains(info.GetBlocked(), serverID) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// reportBlocked marks a node as unhealthy if others cannot connect to it.
func reportBlocked(r *fsmpb.NodeReport, serverID string, infos map[string]*clusterpb.NodeInfo) {
	callers := blockedFor(serverID, infos)
	if len(callers) == 0 {
		return
	}
	reason := fmt.Sprintf("it is running, but %s cannot connect to its Raft port, %s: check the firewall", nodeNames(callers), r.Address)
	if r.Reachable && r.Reason != "" {
		reason += "; " + r.Reason
	}
	r.Reason = reason
	r.Healthy = false
}

func nodeNames(serverIDs []string) string {
	names := make([]string, len(serverIDs))
	for i, id := range serverIDs {
		names[i] = nodeOf(id)
	}
	return strings.Join(names, ", ")
}

// whyNoLeader returns why a request has reached no leader.
func (n *Node) whyNoLeader() string {
	const none = "there is no leader at the moment"
	rt := n.rt.Load()
	if rt == nil {
		return none
	}
	if n.failedAsOnlyVoter() {
		return "the only voter has lost its storage: " + rescueAdvice
	}
	leader := n.leaderServer()
	if leader != "" && rt.reach.failing(leader) {
		return fmt.Sprintf("node %s cannot connect to the Raft port of the leader, %s (check the firewall)", n.cfg.NodeID, nodeOf(leader))
	}
	if callers := rt.reach.blockedFor(); leader == "" && len(callers) > 0 {
		return fmt.Sprintf("node %s hears from no leader, and %s cannot connect to its Raft port (check the firewall, or use another node)",
			n.cfg.NodeID, nodeNames(callers))
	}
	return none
}

// noLeaderError is errNoLeader with the reason from whyNoLeader.
func (n *Node) noLeaderError() error {
	return fsm.Refusal(fsm.CodeNoLeader, "%s; nothing was written", n.whyNoLeader())
}
