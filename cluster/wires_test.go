package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/cluster/gossip"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// wires is the network of the nodes in tests.
var wires = wiring{members: map[string]*wireGossip{}}

type wiring struct {
	testkit.Network
	mu      sync.Mutex
	members map[string]*wireGossip // by gossip address
}

// wireGossip is the gossip of one node. All nodes that it can reach, also through others,
// are members at once.
type wireGossip struct {
	w       *wiring
	cfg     gossip.Config
	reaches func(gossipPort int) bool
}

func (w *wiring) gossip(reaches func(gossipPort int) bool) func(gossip.Config) memberList {
	return func(c gossip.Config) memberList { return &wireGossip{w: w, cfg: c, reaches: reaches} }
}

func (g *wireGossip) address() string { return fmt.Sprintf("%s:%d", g.cfg.Bind, g.cfg.Port) }

func (g *wireGossip) Start(context.Context) error {
	g.w.mu.Lock()
	defer g.w.mu.Unlock()
	g.w.members[g.address()] = g
	return nil
}

func (g *wireGossip) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Members implements memberList.
func (g *wireGossip) Members() (all []gossip.Member) {
	g.w.mu.Lock()
	found := []*wireGossip{}
	if g.w.members[g.address()] == g {
		found = append(found, g)
	}
	for i := 0; i < len(found); i++ {
		for _, m := range g.w.members {
			if joined := slices.Contains(found[i].cfg.Join, m.address()) || slices.Contains(m.cfg.Join, found[i].address()); joined &&
				!slices.Contains(found, m) && g.reaches(m.cfg.Port) {
				found = append(found, m)
			}
		}
	}
	g.w.mu.Unlock()
	for _, m := range found {
		all = append(all, gossip.Member{Meta: m.cfg.Meta(), GossipAddress: m.address()})
	}
	return all
}

func (g *wireGossip) RaftAddresses(serverID string) (all []string) {
	members := g.Members()
	slices.SortFunc(members, func(a, b gossip.Member) int { return cmp.Compare(b.Meta.Start, a.Meta.Start) })
	for _, m := range members {
		if m.Meta.ServerId == serverID {
			all = append(all, m.RaftAddress())
		}
	}
	return all
}

func (g *wireGossip) Addresses(context.Context) (addresses, unknown []string) {
	return slices.DeleteFunc(slices.Clone(g.cfg.Join), func(a string) bool { return a == g.address() }), nil
}

func (g *wireGossip) JoinedIndirectly() bool { return false }

func (g *wireGossip) Leave(time.Duration) error { return g.Close() }

func (g *wireGossip) Close() error {
	g.w.mu.Lock()
	defer g.w.mu.Unlock()
	if g.w.members[g.address()] == g {
		delete(g.w.members, g.address())
	}
	return nil
}
