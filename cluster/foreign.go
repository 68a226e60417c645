package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
)

// foreignClusters returns the IDs of the clusters that an empty node must ignore.
//
// A cluster keeps dialing the addresses that its nodes once had. Without a gossip key, it thereby
// reaches whichever node starts there, such as the first node of a staging cluster. Ignoring the
// right cluster would be worse, because the node could then help to create a second one. A cluster
// is therefore foreign only if all of these hold:
//
//   - Config.Join names another node.
//   - None of the cluster's members is at those addresses, or may be behind one of them.
//   - Its members say that it has no node of this name, which a node with a wiped disk would have.
func (n *Node) foreignClusters(ctx context.Context, rt *runtime, responses []memberResponse) []string {
	addresses, unresolved := rt.gossip.Addresses(ctx)
	if len(addresses)+len(unresolved) == 0 || rt.gossip.JoinedIndirectly() {
		return nil
	}
	mayBeOwn := map[string]bool{}
	for _, m := range rt.gossip.Members() {
		if slices.Contains(addresses, m.GossipAddress) {
			mayBeOwn[m.Meta.GetClusterId()] = true
		}
	}
	var ids []string
	for _, r := range responses {
		id := r.info.GetClusterId()
		if r.configured || mayKnow(r.info, n.cfg.NodeID) {
			mayBeOwn[id] = true
		}
		if id != "" && r.info.GetConfigured() {
			ids = append(ids, id)
		}
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return mayBeOwn[id] })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ignoreForeign records the foreign clusters that a search has found, and logs each of them once.
func (b *bootstrapper) ignoreForeign(v probeResults) {
	for _, id := range v.foreign {
		if slices.Contains(b.loggedForeign, id) {
			continue
		}
		b.loggedForeign = append(b.loggedForeign, id)
		b.n.log.Warn("ignoring another cluster that has contacted this node; to join it, add one of its nodes to --join; "+
			"to keep the clusters apart, give each its own --gossip-key-file", "cluster_id", id)
	}
	b.ignored.Store(&ignoredClusters{ids: v.foreign, silent: v.silent})
}

// ignoredClusters are the clusters that an empty node does not join. Its methods accept nil.
type ignoredClusters struct {
	ids []string
	// silent are the addresses and nodes that did not respond, and could belong to those clusters.
	silent []string
}

// inDoubt reports whether an ignored cluster may yet turn out to be the node's own.
func (c *ignoredClusters) inDoubt() bool {
	return c != nil && len(c.ids) > 0 && len(c.silent) > 0
}

// confirmed returns the IDs of the clusters, unless they are in doubt.
func (c *ignoredClusters) confirmed() []string {
	if c == nil || c.inDoubt() {
		return nil
	}
	return c.ids
}

// foreignWait returns what a node waits for before it may create a cluster beside the foreign ones,
// or "" for nothing.
func (v probeResults) foreignWait() string {
	// A silent address could also belong to an ignored cluster, which would then not be foreign.
	if len(v.foreign) > 0 && len(v.silent) > 0 {
		return "responses from " + strings.Join(v.silent, ", ")
	}
	if nodes := v.undecided(); len(nodes) > 0 {
		return fmt.Sprintf("%s to join or ignore cluster %s", strings.Join(nodes, ", "), strings.Join(v.foreign, ", "))
	}
	return ""
}

// undecided returns the other nodes that have not confirmed all the foreign clusters. Each node has its
// own name and Config.Join. If one of them is meant for such a cluster, the nodes that join it are too,
// and must not create a second one.
func (v probeResults) undecided() (nodes []string) {
	for id, info := range v.infos {
		isUnconfirmed := func(cluster string) bool { return !slices.Contains(info.GetForeignClusters(), cluster) }
		if slices.ContainsFunc(v.foreign, isUnconfirmed) {
			nodes = append(nodes, nodeOf(id))
		}
	}
	slices.Sort(nodes)
	return nodes
}

// mayKnow reports whether a member's configuration has a node, or its version cannot say so.
func mayKnow(info *clusterpb.NodeInfo, nodeID string) bool {
	isOlder := info.GetConfigured() && len(info.GetNodes()) == 0
	return isOlder || slices.Contains(info.GetNodes(), nodeID)
}
