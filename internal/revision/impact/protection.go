package impact

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Losses is the result of [LostProtections].
type Losses struct {
	// Items is sorted by site, rule and kind.
	Items []Loss
	// Incomplete says why there may be more losses, as in "it is too large to compare", or is empty.
	Incomplete string
}

// Loss is a protection that some requests had to pass in one revision, and do not in another.
type Loss struct {
	// Site is the host of the requests. Rule served them before, and NewRule serves them now. Both are
	// named like [Change.Rule], or like "port 5432" for connections that are not routed by HTTP.
	Site, Rule, NewRule string
	Kind                ProtectionKind
	// Policy is the ID of the document that gave the protection, or "" if that is unknown.
	Policy string
	// NewPolicy is the ID of the SecurityPolicy that applies to the requests now, or "".
	NewPolicy string
	// Phrase describes the loss, as in "shop.example.com /admin loses its allow list".
	Phrase string
}

// LostProtections compares the protection of each path in any two revisions, which may be nil.
//
// It follows requests, not rules: they also lose a protection if they move to a rule or a wildcard host
// without it. Requests that are now refused, redirected or not served lose nothing. Neither do those
// whose protection has other values, or whose login is replaced by another kind of login.
func LostProtections(before, after *fsm.Revision) Losses {
	changes := routingChanges(before, after)
	if len(changes) == 0 {
		return Losses{}
	}
	focus := revision.FocusOnRouting(before, after)
	if focus == nil && !mayRemoveWithoutFocus(before, after, changes) {
		return Losses{}
	}
	return newComparison(changes, focus).index(before, after).losses()
}

// CompareWithLosses returns the results of [Compare] and [LostProtections], and indexes the revisions
// only once.
func CompareWithLosses(before, after *fsm.Revision) (Diff, Losses) {
	c, changes := compareChanged(before, after)
	if c == nil {
		return Diff{}, Losses{}
	}
	c.addPeers()
	diff := c.result()
	if !slices.ContainsFunc(changes, mayChangeProtection) {
		return diff, Losses{}
	}
	return diff, c.losses()
}

func mayChangeProtection(change *fsmpb.Change) bool { return MayProtect(change.GetTypeUrl()) }

// MayProtect reports whether resources of a type can decide which protections a request has to pass.
func MayProtect(typeURL string) bool {
	switch typeURL {
	case fsm.TypeListener, fsm.TypeScopedRoute, fsm.TypeRoute, fsm.TypeVirtualHost, fsm.TypeExtension:
		return true
	}
	return false
}

// lossFinder is the state of one search for lost protections.
type lossFinder struct {
	*comparison

	old, now *protectionIndex
	// patterns has the regular expressions of paths, with nil for those that are too expensive.
	patterns map[string]*pattern
	seen     map[Loss]bool
	out      Losses
}

func (c *comparison) newLossFinder() *lossFinder {
	f := &lossFinder{comparison: c, patterns: map[string]*pattern{}, seen: map[Loss]bool{}}
	f.old = newProtectionIndex(c.before)
	f.now = newProtectionIndex(c.after)
	return f
}

func (c *comparison) losses() Losses {
	f := c.newLossFinder()
	pair(c.before.hosts, c.after.hosts, func(old, now *host) {
		if now == nil {
			f.compareHosts(old.site, old, f.now.counterpart(old))
		} else {
			f.compareHosts(now.site, f.old.predecessor(now), now)
		}
	})
	pair(c.before.listeners, c.after.listeners, f.compareStreams)

	if c.Truncated {
		f.out.Incomplete = errTooLarge.Error()
	} else if c.before.reader.Err() != nil || c.after.reader.Err() != nil {
		f.out.Incomplete = "a resource cannot be decoded"
	}
	slices.SortStableFunc(f.out.Items, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Site, b.Site), cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Kind, b.Kind))
	})
	return f.out
}

// protectionIndex finds the hosts of one revision by name, and decodes their protections on demand.
type protectionIndex struct {
	*index

	// domains has the sites of each place, and siteHosts their hosts. A raw listener may have the
	// same domain in several tables.
	domains   map[string]*names.Domains[string]
	siteHosts map[[2]string][]*host
	// forwarding has the first host of each site that has backends.
	forwarding map[string]*host
	gates      map[*revision.Chain]*gate
}

func newProtectionIndex(x *index) *protectionIndex {
	p := &protectionIndex{
		index:      x,
		domains:    map[string]*names.Domains[string]{},
		siteHosts:  map[[2]string][]*host{},
		forwarding: map[string]*host{},
		gates:      map[*revision.Chain]*gate{},
	}
	for _, h := range x.hosts.items {
		place := placeOf(h)
		if p.domains[place] == nil {
			p.domains[place] = &names.Domains[string]{}
		}
		p.domains[place].Add(h.domain, h.site)
		key := [2]string{place, h.site}
		p.siteHosts[key] = append(p.siteHosts[key], h)
		if len(h.clusters) > 0 && p.forwarding[h.site] == nil {
			p.forwarding[h.site] = h
		}
	}
	return p
}

// placeOf identifies the listener and routing scope of a host across revisions.
func placeOf(h *host) string {
	if h.table.Scope == nil {
		return h.listener.key
	}
	return fmt.Sprintf("%s %q", h.listener.key, h.table.Scope.Key)
}

// counterpart returns the host that gets the requests of a host from the other revision, or nil.
func (p *protectionIndex) counterpart(other *host) *host {
	place := placeOf(other)
	if p.domains[place] == nil {
		return nil
	}
	site, _ := p.domains[place].Find(strings.Replace(other.domain, "*", filler, 1))
	candidates := p.siteHosts[[2]string{place, site}]
	if !p.charge(len(candidates)) {
		return nil
	}
	var found *host
	for _, h := range candidates {
		sameTable := h.table.id == other.table.id
		reachable := sameTable && h.site == other.site || h.table.Entrance.ChainFor(other.domain) != nil
		if reachable && (found == nil || sameTable) {
			found = h
		}
	}
	return found
}

// predecessor is like counterpart. But if a site begins to forward on a listener, as when it moves
// to HTTPS, it is compared with the listener that has served it.
func (p *protectionIndex) predecessor(now *host) *host {
	old := p.counterpart(now)
	servedHere := old != nil && old.site == now.site && len(old.clusters) > 0
	if servedHere || len(now.clusters) == 0 {
		return old
	}
	return cmp.Or(p.forwarding[now.site], old)
}

// compareHosts adds the losses of a site's requests on one listener. Either host may be nil.
func (f *lossFinder) compareHosts(site string, old, now *host) {
	if old == nil || now == nil || f.Truncated {
		return
	}
	oldChain, newChain := chainOf(old, site), chainOf(now, site)
	sameHost := bytes.Equal(old.Body, now.Body) && bytes.Equal(old.table.settings, now.table.settings)
	if sameHost && f.isUnchanged(oldChain, newChain) {
		return
	}
	if hasMatcherTree(old) || hasMatcherTree(now) {
		f.out.Incomplete = "the routes of " + site + " are in a matcher tree"
		return
	}
	from := f.old.guardedRoutes(old, oldChain)
	if !slices.ContainsFunc(from, func(r *guardedRoute) bool { return r.kinds != 0 }) {
		return
	}
	f.followRequests(from, f.now.guardedRoutes(now, newChain), func(a, b *guardedRoute) {
		if b.serves {
			f.addLosses(Loss{Site: site, Rule: a.rule, NewRule: b.rule, NewPolicy: b.securityPolicy}, a.protections, b.protections)
		}
	})
}

// chainOf is like host.chain, also for a site that a wildcard host serves.
func chainOf(h *host, site string) *revision.Chain {
	return cmp.Or(h.table.Entrance.ChainFor(site), h.table.Entrance.Chains[0])
}

func (f *lossFinder) isUnchanged(old, now *revision.Chain) bool {
	return bytes.Equal(old.Body, now.Body) && !f.changesExtensionOf(old)
}

func hasMatcherTree(h *host) bool { return encoded.Last(h.Body, encoded.HostMatcher) != nil }

// compareStreams adds the losses of a listener's filter chains for TCP and TLS.
func (f *lossFinder) compareStreams(old, now *listener) {
	if old == nil || now == nil {
		return
	}
	pair(byMatch(old.Chains), byMatch(now.Chains), func(a, b *revision.Chain) {
		isStream := b != nil && b.Manager == nil && b.Filter != nil
		if a == nil || !isStream || f.isUnchanged(a, b) {
			return
		}
		if gate := f.now.gate(b); !gate.closed {
			at := Loss{Site: firstServerName(b), Rule: now.place, NewRule: now.place}
			f.addLosses(at, f.old.gate(a).protections, gate.protections)
		}
	})
}

// addLosses completes a loss for each protection that is missing.
func (f *lossFinder) addLosses(at Loss, old, now protections) {
	for kind := range old.kinds.lostIn(now.kinds).all() {
		loss := at
		loss.Kind = kind
		if f.seen[loss] || !f.charge(itemCost) {
			continue
		}
		f.seen[loss] = true
		loss.Policy = old.policies[kind]
		loss.Phrase = fmt.Sprintf("%s %s loses its %s", at.Site, at.Rule, kind)
		if at.Rule != at.NewRule {
			loss.Phrase = fmt.Sprintf("requests for %s %s move to the rule %s, and lose their %s", at.Site, at.Rule, at.NewRule, kind)
		}
		f.out.Items = append(f.out.Items, loss)
	}
}
