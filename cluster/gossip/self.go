package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// foreignAfter is how long an address that this machine does not have may be an outdated
// one. It is twice the time that Kubernetes' DNS caches a record.
const foreignAfter = 10 * time.Second

// guessAfter is how long a member of a cluster waits for a usable result from the DNS. It is longer
// than foreignAfter, so that a foreign address takes precedence over a guess.
const guessAfter = foreignAfter + 2*time.Second

// ownAddress returns the IP address to gossip. A member of a cluster has proxies to serve, so during
// a DNS outage it may start with a guess. A new node keeps waiting, because its name may be misspelled,
// and Raft would store that name.
func (g *Gossip) ownAddress(ctx context.Context) (string, error) {
	if !g.cfg.StartWithoutDNS || g.cfg.Meta().GetClusterId() == "" {
		return g.lookupSelf(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, guessAfter)
	defer cancel()
	ip, err := g.lookupSelf(limited)
	if err == nil || ctx.Err() != nil {
		return ip, err
	}
	g.guessed.Store(true)
	ip = g.guessSelf(nil)
	g.cfg.Log.Warn("cannot resolve the advertised name, starting with a local address", "address", ip, "error", err)
	return ip, nil
}

// lookupSelf resolves the advertised name. When a pod starts, its name may not be in the DNS yet,
// or still have the address of the previous pod. With that address, the others would suspect the node
// for as long as it runs. So lookupSelf waits for an address that this machine has, but not longer
// than foreignAfter: behind address translation no machine has the advertised one.
func (g *Gossip) lookupSelf(ctx context.Context) (string, error) {
	for began, attempt := time.Now(), 0; ; attempt++ {
		addrs, err := g.lookupIP(ctx, g.cfg.Advertise)
		own, foreign := choose(addrs, onThisMachine)
		literal := net.ParseIP(g.cfg.Advertise) != nil
		switch {
		case g.needsGuess(addrs):
			g.guessed.Store(true)
			return g.guessSelf(addrs), nil
		case own != "" || literal && foreign != "":
			return cmp.Or(own, foreign), nil
		case foreign != "" && time.Since(began) >= foreignAfter:
			g.cfg.Log.Warn("the advertised name resolves to an address that this machine does not have", "name", g.cfg.Advertise, "address", foreign)
			return foreign, nil
		case attempt%20 == 0 && foreign == "":
			g.cfg.Log.Warn("cannot resolve the advertised name, retrying", "name", g.cfg.Advertise, "error", err)
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("look up %s: %w", g.cfg.Advertise, errors.Join(err, ctx.Err()))
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// choose returns the first address that this machine has, and the first that it does not
// have. It prefers IPv4.
func choose(addrs []net.IPAddr, isOwn func(net.IP) bool) (own, foreign string) {
	for _, wantV4 := range []bool{true, false} {
		for _, a := range addrs {
			switch {
			case (a.IP.To4() != nil) != wantV4:
			case isOwn(a.IP):
				own = cmp.Or(own, a.IP.String())
			default:
				foreign = cmp.Or(foreign, a.IP.String())
			}
		}
	}
	return own, foreign
}

// onThisMachine reports whether this machine has an address. If it cannot find out, it
// reports true.
func onThisMachine(ip net.IP) bool {
	addrs, err := net.InterfaceAddrs()
	if err != nil || ip.IsLoopback() {
		return true
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
			return true
		}
	}
	return false
}
