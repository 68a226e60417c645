package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
)

var _ transport.Gatekeeper = (*Node)(nil)

// Admit implements transport.Gatekeeper: it decides about incoming connections.
func (n *Node) Admit(h *clusterpb.Hello) string {
	id := n.ident.get()
	self := n.ident.ServerID()
	foreign := n.foreign(h.Source, h.ClusterId, h.Recoveries)
	switch {
	case h.Target != "" && h.Target != self:
		return fmt.Sprintf("the connection reached node %s, not %s", self, h.Target)
	case h.Kind == clusterpb.Hello_RPC && h.Target == "":
		return "" // a probe, which nodes of other clusters may send too
	case h.Kind != clusterpb.Hello_RPC && h.Kind != clusterpb.Hello_RAFT:
		return "unknown kind of connection"
	case h.Kind == clusterpb.Hello_RAFT && (h.Target == "" || h.ClusterId == ""):
		return "a Raft connection must specify a target node and a cluster id"
	case foreign != "":
		return foreign
	case h.Kind == clusterpb.Hello_RAFT && n.fenced():
		return fencedRefusal
	case h.Kind == clusterpb.Hello_RAFT && id.ClusterId == "":
		return n.adoptCluster(h.ClusterId)
	}
	return ""
}

// adoptCluster makes this node a member of the cluster that it has promised to help
// create: the first Raft connection shows that the coordinator has decided.
func (n *Node) adoptCluster(clusterID string) string {
	if n.ident.get().GetPromise().GetClusterId() != clusterID {
		return "this node does not belong to a cluster yet"
	}
	err := n.ident.update(func(id *clusterpb.Identity) error {
		if id.GetPromise().GetClusterId() != clusterID || (id.ClusterId != "" && id.ClusterId != clusterID) {
			return errors.New("the node is no longer taking part in the bootstrap of this cluster")
		}
		id.ClusterId, id.Seed = clusterID, id.GetPromise().GetSeed()
		return nil
	})
	if err != nil {
		return "cannot join the cluster: " + err.Error()
	}
	n.log.Info("joined the new cluster", "cluster_id", clusterID)
	return ""
}

// Welcome implements transport.Gatekeeper: it describes this node.
func (n *Node) Welcome() *clusterpb.Welcome {
	id := n.ident.get()
	return &clusterpb.Welcome{ServerId: n.ident.ServerID(), ClusterId: id.ClusterId, Recoveries: id.Recoveries}
}

// Believe implements transport.Gatekeeper: it decides about outgoing connections.
func (n *Node) Believe(w *clusterpb.Welcome) string {
	return n.foreign(w.ServerId, w.ClusterId, w.Recoveries)
}

const fencedRefusal = "the node is fenced because the cluster was recovered without it"

// raftGatekeeper decides about outgoing Raft connections. A fenced node makes none, so that it gives no
// quorum to nodes that are not fenced, such as those of an earlier release.
type raftGatekeeper struct{ *Node }

// Believe implements transport.Gatekeeper.
func (g raftGatekeeper) Believe(w *clusterpb.Welcome) string {
	if g.fenced() {
		return fencedRefusal
	}
	return g.Node.Believe(w)
}

// foreign returns why a server does not belong to this node's cluster. It returns "" if it does,
// or if one of the two has no cluster yet.
//
// The data of both servers must have gone through the same recoveries (see Recovery). If one list
// continues the other, the server with the shorter list is outdated: the cluster was recovered
// without its data. See fence for what an outdated node does then.
func (n *Node) foreign(serverID, clusterID string, recoveries []string) string {
	id := n.ident.get()
	if id.ClusterId == "" || clusterID == "" {
		return ""
	}
	if clusterID != id.ClusterId {
		return fmt.Sprintf("this node belongs to cluster %s, not %s", id.ClusterId, clusterID)
	}
	switch {
	case slices.Equal(recoveries, id.Recoveries):
		return ""
	case supersedes(recoveries, id.Recoveries):
		n.fence.suspect(recoveries[len(id.Recoveries)])
		return fmt.Sprintf("the cluster was recovered (%s) without the data of %s", lastRecovery(recoveries), n.ident.ServerID())
	}
	reason := fmt.Sprintf("%s and %s have gone through different recoveries of the cluster (%s, %s): stop one of them",
		serverID, n.ident.ServerID(), cmp.Or(lastRecovery(recoveries), "none"), cmp.Or(lastRecovery(id.Recoveries), "none"))
	if supersedes(id.Recoveries, recoveries) {
		reason = fmt.Sprintf("the cluster was recovered (%s) without the data of %s: back up that node; then, unless the "+
			"recovery was a trial on a copy, move its data directory aside so that it joins as a new member",
			lastRecovery(id.Recoveries), serverID)
	}
	now := time.Now().UnixNano()
	if last := n.refusedAt.Load(); now-last > int64(logEvery) && n.refusedAt.CompareAndSwap(last, now) {
		n.log.Warn("refusing a node", "reason", reason)
	}
	return reason
}

// supersedes reports whether recoveries continues others.
func supersedes(recoveries, others []string) bool {
	return len(recoveries) > len(others) && slices.Equal(recoveries[:len(others)], others)
}

// lastRecovery returns "" if there was no recovery.
func lastRecovery(recoveries []string) string {
	if len(recoveries) == 0 {
		return ""
	}
	return recoveries[len(recoveries)-1]
}

// sharesHistory reports whether a node in gossip belongs to this node's cluster, and to the same side
// of its last recovery.
func (n *Node) sharesHistory(m *clusterpb.Meta) bool {
	id := n.ident.get()
	return m.ClusterId == id.ClusterId && m.Recovery == lastRecovery(id.Recoveries)
}

// acrossRecovery reports whether a node has this node's cluster id, but other recoveries.
func (n *Node) acrossRecovery(info *clusterpb.NodeInfo) bool {
	id := n.ident.get()
	return info.ClusterId == id.ClusterId && !slices.Equal(info.Recoveries, id.Recoveries)
}

// adoptRecoveries lets a node without data join a recovered cluster, if it has asked
// outdated nodes first.
func (n *Node) adoptRecoveries(recoveries []string) error {
	err := n.ident.update(func(id *clusterpb.Identity) error {
		id.Recoveries = recoveries
		return nil
	})
	if err != nil {
		return err
	}
	n.log.Info("the cluster was recovered; joining the recovered cluster", "recovery", lastRecovery(recoveries))
	return nil
}
