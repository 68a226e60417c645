package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/internal/placement"
	"github.com/org/envoy-control-plane/cluster/transport"
)

// successionAfter is how long an incarnation must be silent before another one may join under its
// node id, or take its vote. A node with a new disk and a second host that was given the id by
// mistake look alike, but only the first one's predecessor is gone. Most restarts are over sooner,
// and who has replaced a disk can wait that long.
//
// Until the second host joins, it has no data and serves no proxy. Otherwise both hosts would report
// proxies under one id, and undo each other's reports.
const successionAfter = 20 * time.Second

// predecessor returns why a server cannot join yet: another incarnation of its node is alive, or
// was a moment ago. "" if it can.
func (m *membership) predecessor(serverID string, servers []raft.Server) string {
	var seen []placement.Server // a new leader has not seen anybody yet
	if p := m.seen.Load(); p != nil {
		seen = *p
	}
	for _, s := range servers {
		id := string(s.ID)
		if nodeOf(id) != nodeOf(serverID) || id == serverID ||
			slices.ContainsFunc(seen, func(o placement.Server) bool { return o.ServerID == id && o.Gone }) {
			continue
		}
		_, address := transport.SplitAddress(s.Address)
		return fmt.Sprintf("%s at %s has the same node id, and must be unreachable for %s before %s can replace it; if they are different hosts, give one of them a different id",
			id, address, successionAfter, serverID)
	}
	return ""
}

const (
	duplicatesEvery = 2 * time.Second
	// duplicatesTimeout bounds one search: anyone can gossip addresses at which nobody answers.
	duplicatesTimeout = 5 * time.Second
	// maxHostBytes is more than the longest server id and address that Validate accepts.
	maxHostBytes = 512
)

// watchDuplicates finds out, for log and reports, whether several hosts run under one node id.
// That also finds a data directory that was copied to another host. Nothing stops such a copy:
// both hosts could vote in one term.
func (n *Node) watchDuplicates(ctx context.Context) error {
	rt := n.rt.Load()
	for pause(ctx, duplicatesEvery) {
		found := n.findDuplicates(ctx, rt)
		before := n.duplicates.Swap(&found)
		for id, hosts := range found {
			if before == nil || (*before)[id] != hosts {
				n.log.Error("several hosts are using the same node id: stop all but one, or give them different ids", "node_id", id, "hosts", hosts)
			}
		}
	}
	return nil
}

// findDuplicates returns the hosts that run under one node id, by that id. It asks them only if
// gossip has several addresses for an id.
func (n *Node) findDuplicates(ctx context.Context, rt *runtime) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, duplicatesTimeout)
	defer cancel()
	addresses := map[string][]string{}
	for _, m := range rt.gossip.Members() {
		for _, a := range rt.gossip.RaftAddresses(m.Meta.ServerId) {
			if id := m.NodeID(); !slices.Contains(addresses[id], a) {
				addresses[id] = append(addresses[id], a)
			}
		}
	}
	found := map[string]string{}
	for id, all := range addresses {
		if len(all) < 2 {
			continue
		}
		var hosts []string
		for _, a := range all {
			info, err := probe(ctx, rt.peers, "@"+a)
			if err != nil || nodeOf(info.ServerId) != id || n.acrossRecovery(info) {
				continue
			}
			if info.ClusterId != "" && info.ClusterId != n.ident.ClusterID() {
				continue // a trial and its original have the same node ids
			}
			// One host may have two addresses, but it names only one.
			host := info.ServerId + " at " + info.Address
			if len(host) <= maxHostBytes && !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
		if len(hosts) > 1 {
			slices.Sort(hosts)
			found[id] = strings.Join(hosts, ", ")
		}
	}
	return found
}

// duplicateReason is a node's reason in a report while several hosts run under its id, else "".
func (n *Node) duplicateReason(nodeID string) string {
	if found := n.duplicates.Load(); found != nil && (*found)[nodeID] != "" {
		return "several hosts are using this node id: " + (*found)[nodeID]
	}
	return ""
}
