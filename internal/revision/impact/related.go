package impact

import "slices"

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

// addPeers decodes only the hosts that use an old backend which still lacks peers.
func (c *comparison) addPeers() {
	wanted, peers := map[string]bool{}, map[string][]Peer{}
	for _, r := range c.rules {
		for _, target := range c.before.targetsOf(r.old...) {
			wanted[target] = true
		}
	}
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

func addPeer(peers []Peer, p Peer) []Peer {
	if len(peers) == maxPeers || slices.ContainsFunc(peers, func(q Peer) bool { return slices.Equal(p.Old.Stats, q.Old.Stats) }) {
		return peers
	}
	return append(peers, p)
}
