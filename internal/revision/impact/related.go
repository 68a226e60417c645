package impact

import (
	"math"
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

func (x *index) targetsOf(rules ...*rule) (out []string) {
	for _, r := range rules {
		for _, backend := range r.backends {
			out = append(out, x.targets(backend.Cluster)...)
		}
	}
	return out
}

func (c *comparison) markDeletedSites() {
	taken, renamed := map[string]bool{}, map[string]bool{}
	for _, r := range c.rules {
		for _, target := range c.after.targetsOf(r.now...) {
			taken[target] = taken[target] || !c.before.sites[r.Site]
		}
	}
	for _, r := range c.rules {
		for _, target := range c.before.targetsOf(r.old...) {
			renamed[r.Site] = renamed[r.Site] || taken[target]
		}
	}
	for _, r := range c.rules {
		r.SiteDeleted = !c.after.sites[r.Site] && !renamed[r.Site]
	}
}

// addPeers gives each changed rule some unchanged ones that use its old backends.
func (c *comparison) addPeers() {
	wanted := map[string]bool{}
	for _, r := range c.rules {
		for _, target := range c.before.targetsOf(r.old...) {
			wanted[target] = true
		}
	}
	if len(wanted) == 0 {
		return
	}
	peers := c.peersOf(wanted)
	for _, r := range c.rules {
		for _, target := range c.before.targetsOf(r.old...) {
			for _, p := range peers[target] {
				// Shared statistics would show the changed rule's own failures.
				if !slices.Contains(r.Old.Stats, p.Old.Stats[0]) && (r.New == nil || !slices.Contains(r.New.Stats, p.New.Stats[0])) {
					r.Peers = addPeer(r.Peers, p)
				}
			}
		}
	}
}

// peersOf finds the peers of some targets, also among the omitted sites. The first users of a target usually
// suffice, but one that has it only as a standby, or on a route without statistics, is no peer.
func (c *comparison) peersOf(targets map[string]bool) map[string][]Peer {
	first, users := c.withUsersOf(targets, maxPeers)
	peers := first.findPeers(targets)
	for target, sites := range users {
		if len(sites) == maxPeers && len(peers[target]) < maxPeers {
			all, _ := c.withUsersOf(targets, math.MaxInt)
			return all.findPeers(targets)
		}
	}
	return peers
}

// withUsersOf returns a comparison that also has the first omitted sites that use each of some targets, and
// those sites by target.
func (c *comparison) withUsersOf(targets map[string]bool, limit int) (*comparison, map[string]map[string]bool) {
	var sites []string
	users := map[string]map[string]bool{}
	for site, h := range c.focus.Omitted() {
		if encoded.First(h.Body, encoded.HostRoutes, encoded.RouteStats) == nil { // a peer needs statistics
			continue
		}
		for _, cluster := range h.Clusters() {
			for _, target := range c.before.targets(string(cluster)) {
				if !targets[target] || len(users[target]) == limit {
					continue
				}
				if users[target] == nil {
					users[target] = map[string]bool{}
				}
				users[target][site] = true
				sites = append(sites, site)
			}
		}
	}
	if sites == nil {
		return c, users
	}
	wider := newComparison(nil, c.focus.With(sites))
	wider.changed = c.changed
	return wider.index(c.before.revision, c.after.revision), users
}

// findPeers decodes only the hosts that use a wanted target which still lacks peers.
func (c *comparison) findPeers(wanted map[string]bool) map[string][]Peer {
	peers := map[string][]Peer{}
	lacksPeers := func(cluster []byte) bool {
		return slices.ContainsFunc(c.before.targets(string(cluster)), func(t string) bool { return wanted[t] && len(peers[t]) < maxPeers })
	}
	pair(c.before.hosts, c.after.hosts, func(old, now *host) {
		if old == nil || now == nil || !slices.ContainsFunc(old.clusters, lacksPeers) {
			return
		}
		c.compareRules(old, now, func(a, b *rule, d differences) {
			if a != nil && b != nil && len(d) == 0 && a.Stats != nil && b.Stats != nil {
				for _, target := range c.before.targetsOf(a) {
					peers[target] = addPeer(peers[target], Peer{old.site, a.name(), a.Route, b.Route})
				}
			}
		})
	})
	return peers
}

func addPeer(peers []Peer, p Peer) []Peer {
	if len(peers) == maxPeers || slices.ContainsFunc(peers, func(q Peer) bool { return slices.Equal(p.Old.Stats, q.Old.Stats) }) {
		return peers
	}
	return append(peers, p)
}
