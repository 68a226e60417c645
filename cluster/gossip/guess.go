package gossip

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

// Debian and cloud-init map the hostname to 127.0.1.1 in /etc/hosts, so a node may be unable to look
// up the address that other machines have for its name. It then gossips a guess, which is wrong
// behind NAT and often on machines with several interfaces. The other nodes therefore resolve the
// name themselves, as they do for Raft, and use the guess only until they have succeeded. The same
// applies to a node that restarts during a DNS outage.

// needsGuess reports whether a lookup of the advertised name gave an address that other machines
// cannot use, although the node is meant to be reachable from them.
func (g *Gossip) needsGuess(addrs []net.IPAddr) bool {
	explicit := net.ParseIP(g.cfg.Advertise) != nil || strings.EqualFold(g.cfg.Advertise, "localhost")
	return !explicit && !net.ParseIP(g.cfg.Bind).IsLoopback() &&
		slices.ContainsFunc(addrs, func(a net.IPAddr) bool { return a.IP.IsLoopback() })
}

// guessSelf returns the bind address, another address of the name, or that of an interface. On a
// machine without a network, it returns a loopback address.
func (g *Gossip) guessSelf(addrs []net.IPAddr) string {
	bind := net.ParseIP(g.cfg.Bind)
	if bind.IsGlobalUnicast() || bind.IsLoopback() {
		return bind.String()
	}
	var local []net.IPAddr
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok {
			local = append(local, net.IPAddr{IP: n.IP})
		}
	}
	named, loopback := choose(addrs, net.IP.IsGlobalUnicast)
	first, _ := choose(local, net.IP.IsGlobalUnicast)
	return cmp.Or(named, first, loopback, "127.0.0.1")
}

// isSelf reports whether an IP address and port lead to this node.
func (g *Gossip) isSelf(address string) bool {
	g.mu.Lock()
	self := g.self
	g.mu.Unlock()
	host, port, _ := net.SplitHostPort(address)
	if _, own, _ := net.SplitHostPort(self); !g.guessed.Load() || port != own {
		return address == self
	}
	ip := net.ParseIP(host)
	return address == self || ip.IsLoopback() || net.ParseIP(g.cfg.Bind).IsUnspecified() && onThisMachine(ip)
}

// resolveGuesses keeps g.resolved current until ctx ends. A failed lookup keeps the previous result.
func (g *Gossip) resolveGuesses(ctx context.Context) {
	for {
		g.mu.Lock()
		alive, previous := maps.Clone(g.alive), g.resolved
		g.mu.Unlock()
		resolved, wait := map[string]string{}, lookupEvery
		for name, m := range alive {
			if !m.Meta.AddressGuessed || m.Meta.ServerId == g.cfg.Meta().ServerId {
				continue
			}
			if resolved[name] = cmp.Or(lookupMember(ctx, m), previous[name]); resolved[name] == "" {
				wait = rejoinEvery
			}
		}
		g.mu.Lock()
		g.resolved = resolved
		g.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-g.joined:
		case <-time.After(wait):
		}
	}
}

// lookupMember returns the gossip address behind a member's host, or "". Among several addresses, it
// prefers the member's guess.
func lookupMember(ctx context.Context, m Member) string {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	guess, port, _ := net.SplitHostPort(m.GossipAddress)
	addrs, _ := net.DefaultResolver.LookupIPAddr(ctx, m.Meta.Host) // Raft reports unknown hosts.
	if ip := cmp.Or(choose(addrs, net.ParseIP(guess).Equal)); ip != "" {
		return net.JoinHostPort(ip, port)
	}
	return ""
}

// redirect replaces a member's guessed address with the resolved one.
func (g *Gossip) redirect(a memberlist.Address) memberlist.Address {
	g.mu.Lock()
	defer g.mu.Unlock()
	a.Addr = cmp.Or(g.resolved[a.Name], a.Addr)
	return a
}

// redirected is a transport that applies Gossip.redirect.
type redirected struct {
	memberlist.NodeAwareTransport

	g *Gossip
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t redirected) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.NodeAwareTransport.WriteToAddress(b, t.g.redirect(a))
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t redirected) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.NodeAwareTransport.DialAddressTimeout(t.g.redirect(a), timeout)
}
