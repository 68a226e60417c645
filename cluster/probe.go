package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
)

const probeTimeout = time.Second

// probe asks one node how it is. key is a server id, or "@" and an address.
func probe(ctx context.Context, p *peers, key string) (*clusterpb.NodeInfo, error) {
	return probeWith(ctx, p, key, &clusterpb.ProbeRequest{}, probeTimeout)
}

func probeWith(ctx context.Context, p *peers, key string, req *clusterpb.ProbeRequest, timeout time.Duration) (*clusterpb.NodeInfo, error) {
	client, err := p.clientOf(key)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return client.Probe(ctx, req)
}

// probeAll asks all these servers, this node included. Servers that do not answer
// are missing from the result. The clocks of the others are recorded as their responses arrive.
// A leader's probes carry its handoverHistory.
func (n *Node) probeAll(ctx context.Context, rt *runtime, servers []raft.Server) map[string]*clusterpb.NodeInfo {
	req := &clusterpb.ProbeRequest{}
	if rt.raft.State() == raft.Leader {
		req.Handovers = n.handovers.message(rt.raft.CurrentTerm(), time.Now())
	}
	infos := map[string]*clusterpb.NodeInfo{}
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	for _, s := range servers {
		id := string(s.ID)
		wg.Go(func() {
			info := n.info()
			if id != n.ident.ServerID() {
				var err error
				if info, err = probeWith(ctx, rt.peers, id, req, probeTimeout); err != nil || info.ServerId != id {
					return
				}
				n.timekeeper.observe(info)
			}
			mu.Lock()
			defer mu.Unlock()
			infos[id] = info
		})
	}
	wg.Wait()
	return infos
}

// probeConfigured asks whoever answers at the configured addresses of the other servers.
// The result is by server id. Members that only gossip knows are not asked: one stranger could tell
// every node that it was removed.
func (n *Node) probeConfigured(ctx context.Context, rt *runtime) map[string]*clusterpb.NodeInfo {
	infos := map[string]*clusterpb.NodeInfo{}
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	for _, s := range rt.servers() {
		if string(s.ID) == n.ident.ServerID() {
			continue
		}
		wg.Go(func() {
			_, address := transport.SplitAddress(s.Address)
			info, err := probe(ctx, rt.peers, "@"+address)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			infos[info.ServerId] = info
		})
	}
	wg.Wait()
	return infos
}

// probeResults is what the other nodes answered, for a node that may not be in a cluster.
type probeResults struct {
	infos map[string]*clusterpb.NodeInfo // by server id, without this node
	// silent are the known nodes, and the addresses of Config.Join, that did not
	// answer.
	silent []string
	// foreign are the clusters whose members are in neither; see foreignClusters.
	foreign []string
}

// probeMembers asks every member that gossip knows, and checks that there is one
// behind every address of Config.Join.
func (n *Node) probeMembers(ctx context.Context, rt *runtime) probeResults {
	addresses, unresolved := rt.gossip.Addresses(ctx)
	v := probeResults{infos: map[string]*clusterpb.NodeInfo{}, silent: unresolved}
	self := n.ident.ServerID()
	inGossip := map[string]bool{}
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	silent := map[string]string{} // the cluster that gossip names, by server id
	var responses []memberResponse
	for _, m := range rt.gossip.Members() {
		inGossip[m.GossipAddress] = true
		if m.Meta.ServerId == self {
			continue
		}
		for _, a := range rt.gossip.RaftAddresses(m.Meta.ServerId) {
			wg.Go(func() {
				info, err := probe(ctx, rt.peers, "@"+a)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					silent[m.Meta.ServerId] = m.Meta.ClusterId
					return
				}
				configured := a == m.RaftAddress() && slices.Contains(addresses, m.GossipAddress)
				responses = append(responses, memberResponse{info, configured})
			})
		}
	}
	wg.Wait()
	responses = onOwnSide(responses, n.ident.ClusterID())
	if n.ident.ClusterID() == "" {
		v.foreign = n.foreignClusters(ctx, rt, responses)
	}
	for _, r := range responses {
		if slices.Contains(v.foreign, r.info.ClusterId) {
			continue
		}
		// A copy that was recovered without --trial responds with the server id of the original.
		if r.info.ServerId != self && !dismisses(v.infos[r.info.ServerId], r.info) {
			v.infos[r.info.ServerId] = r.info
		}
	}
	for _, a := range addresses {
		if !inGossip[a] {
			v.silent = append(v.silent, a)
		}
	}
	for id, cluster := range silent {
		if slices.Contains(v.foreign, cluster) {
			continue
		}
		// A node whose disk was wiped answers as its new incarnation.
		if v.node(nodeOf(id)) == nil && nodeOf(id) != n.cfg.NodeID {
			v.silent = append(v.silent, id)
		}
	}
	slices.Sort(v.silent)
	return v
}

// node returns the answer of a node, nil if there is none.
func (v probeResults) node(nodeID string) *clusterpb.NodeInfo {
	for id, info := range v.infos {
		if nodeOf(id) == nodeID {
			return info
		}
	}
	return nil
}

// members returns the nodes that belong to a cluster, except those whose cluster
// was recovered without their data. wait is not empty if two of them have gone
// through different recoveries of one cluster.
func (v probeResults) members() (members map[string]*clusterpb.NodeInfo, wait string) {
	members = map[string]*clusterpb.NodeInfo{}
	for id, info := range v.infos {
		if info.ClusterId != "" && !v.outdated(info) {
			members[id] = info
		}
	}
	for a, info := range members {
		for b, other := range members {
			if info.ClusterId == other.ClusterId && !slices.Equal(info.Recoveries, other.Recoveries) {
				return nil, fmt.Sprintf("%s or %s to stop: they have gone through different recoveries of cluster %s", min(a, b), max(a, b), info.ClusterId)
			}
		}
	}
	return members, ""
}

// outdated reports whether another node's data comes from a later recovery that was not a trial, or
// whether the node's own recovery was a trial.
func (v probeResults) outdated(info *clusterpb.NodeInfo) bool {
	for _, other := range v.infos {
		later := other.ClusterId == info.ClusterId && supersedes(other.Recoveries, info.Recoveries)
		if later && !v.isTrial(other) {
			return true
		}
	}
	return v.isTrial(info)
}

// isTrial reports whether a node belongs to a recovery that the original cluster ignores.
func (v probeResults) isTrial(info *clusterpb.NodeInfo) bool {
	for _, other := range v.infos {
		if dismisses(other, info) {
			return true
		}
	}
	return false
}

// dismisses reports whether original, which may be nil, is in a working cluster that treats the recovery
// of the other node as a trial.
func dismisses(original, recovered *clusterpb.NodeInfo) bool {
	if original.GetQuorumSpan() == nil || original.ClusterId != recovered.ClusterId {
		return false
	}
	return supersedes(recovered.Recoveries, original.Recoveries) &&
		slices.Contains(original.IgnoredRecoveries, recovered.Recoveries[len(original.Recoveries)])
}
