package gossip

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
)

// joinMissing joins every address behind Config.Join and Config.Missing that is not a member yet. It
// reports whether all of the former have responded; the latter are only guesses.
func (g *Gossip) joinMissing(ctx context.Context) bool {
	addresses, unknown := g.Addresses(ctx)
	all := addresses
	if g.cfg.Missing != nil {
		guesses, _ := g.resolve(ctx, g.cfg.Missing())
		all = slices.Compact(slices.Sorted(slices.Values(slices.Concat(addresses, guesses))))
	}
	g.mu.Lock()
	list := g.list
	g.mu.Unlock()
	if list == nil {
		return true
	}
	known := map[string]bool{}
	for _, m := range g.Members() {
		known[m.GossipAddress] = true
	}
	var (
		silent atomic.Int64
		wg     sync.WaitGroup
	)
	for _, a := range all {
		if known[a] {
			continue
		}
		wg.Go(func() {
			n, err := list.Join([]string{a})
			switch {
			case !slices.Contains(addresses, a):
			case err != nil || n == 0:
				silent.Add(1)
			case !slices.ContainsFunc(g.Members(), func(m Member) bool { return m.GossipAddress == a }):
				g.indirect.Store(true)
			}
		})
	}
	wg.Wait()
	return silent.Load() == 0 && len(unknown) == 0
}

// JoinedIndirectly reports whether an address of Config.Join has responded although no member
// advertises it, as that of a load balancer would. Any member may be behind it.
func (g *Gossip) JoinedIndirectly() bool { return g.indirect.Load() }

// Addresses returns the gossip addresses behind Config.Join, except this node's own, and
// the names that cannot be resolved.
func (g *Gossip) Addresses(ctx context.Context) (addresses, unknown []string) {
	return g.resolve(ctx, g.cfg.Join)
}

func (g *Gossip) resolve(ctx context.Context, names []string) (addresses, unknown []string) {
	for _, name := range names {
		host, port, err := net.SplitHostPort(name)
		if err != nil {
			host, port = name, strconv.Itoa(g.cfg.Port)
		}
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			g.cfg.Log.Debug("gossip: cannot resolve a name to join", "name", name, "error", err)
			unknown = append(unknown, name)
		}
		for _, ip := range ips {
			addresses = append(addresses, net.JoinHostPort(ip, port))
		}
	}
	addresses = slices.DeleteFunc(addresses, g.isSelf)
	slices.Sort(addresses)
	return slices.Compact(addresses), unknown
}
