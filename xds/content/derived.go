package content

import (
	"slices"
	"strings"
)

// KeepingRemoved returns c plus the resources that a proxy with `from` would lose. It is the step
// of a change before the removals.
func (c *Content) KeepingRemoved(from *Content) *Content {
	if from == nil || from == c {
		return c
	}
	if !c.Exhaustive && !c.unsatisfied && !c.Kind.IsEndpoints() {
		return c // every name exists, and the cache would only keep from in memory
	}
	if from.private {
		return c.unite(from)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if u, ok := c.unions[from]; ok {
		return u
	}
	u := c.unite(from)
	if !c.retired {
		if c.unions == nil || len(c.unions) >= maxRemembered {
			c.unions = map[*Content]*Content{}
		}
		c.unions[from] = u
	}
	return u
}

// unite is like KeepingRemoved, without the cache.
func (c *Content) unite(from *Content) *Content {
	var kept []*Item
	Walk(from, c, func(had, now *Item) {
		if had == nil || !had.Accepted() {
			return // the proxy never accepted it
		}
		if had.probe {
			return // nothing refers to it, and its removal must not wait behind a rejection
		}
		lost := now == nil && c.Exhaustive || now != nil && now.State == Absent
		if lost && !c.occupies(had.binds) {
			kept = append(kept, had)
		}
	})
	return c.with(kept, from)
}

// with returns c with some of the proxy's items instead of its own: c itself if kept is empty,
// `from` itself if the result equals it.
func (c *Content) with(kept []*Item, from *Content) *Content {
	if len(kept) == 0 {
		return c
	}
	items := overlay(c.items, kept)
	if c.Partial == from.Partial && sameItems(items, from.items) {
		return from
	}
	u := newContent(c.Kind, items, c.Exhaustive)
	u.Base, u.private, u.Guessed = c.Base, from.private, from.Guessed
	u.Partial = c.Partial
	return u
}

// WithoutClaims returns c, but no longer relies on what the proxy claims to have of some names. The
// proxy asks for them, so they must be sent. If they no longer exist, the proxy is told so at once.
func (c *Content) WithoutClaims(names *Subscription) *Content {
	claims := func(i *Item) bool { return i.State == claimed && names.Has(i.Name) }
	if c == nil || names == nil || !slices.ContainsFunc(c.items, claims) {
		return c
	}
	items := slices.Clone(c.items)
	for n, i := range items {
		if claims(i) {
			items[n] = &Item{Name: i.Name, State: Doubtful}
		}
	}
	u := newContent(c.Kind, items, c.Exhaustive)
	u.private, u.Guessed = c.private, c.Guessed
	if c.Base != c {
		u.Base = c.Base
	}
	return u
}

// occupies reports whether a listener in c binds one of the addresses. Envoy rejects a second
// listener on an address, so removing the first and adding the second must be one step.
func (c *Content) occupies(binds []string) bool {
	if len(binds) == 0 {
		return false
	}
	for _, i := range c.items {
		for _, b := range i.binds {
			for _, a := range binds {
				if a == b {
					return true
				}
			}
		}
	}
	return false
}

// KeepingNewer returns c, except that the proxy keeps resources that are newer than c. index is
// that of the stale state.
func (c *Content) KeepingNewer(sent *Content, index uint64) *Content {
	if sent == nil || !sent.private {
		return c
	}
	var kept []*Item
	Walk(sent, c, func(had, now *Item) {
		if had == nil || had.State != claimed || had.probe || now == nil && !c.Exhaustive {
			return
		}
		// An equal resource from a later state is kept too: the versions in between may differ.
		newest := index
		if now != nil && now.State == Present && !now.SameAs(had) {
			newest = now.index
		}
		if VersionIndex(had.Version) > newest {
			kept = append(kept, had)
		}
	})
	return c.with(kept, sent)
}

// allDoubtful returns c with all items doubtful.
func allDoubtful(c *Content) *Content {
	items := make([]*Item, 0, len(c.items))
	for _, i := range c.items {
		was := *i
		was.State = Doubtful
		items = append(items, &was)
	}
	return newContent(c.Kind, items, c.Exhaustive)
}

// Claim is a version that a proxy says it has.
type Claim struct{ Name, Version string }

// maxClaim is how many bytes of a claimed version are kept. Those of this cluster are shorter.
const maxClaim = 256

// Claimed returns what a proxy claims to have at the start of a delta stream.
func Claimed(k *Kind, sub *Subscription, claims []Claim) *Content {
	slices.SortFunc(claims, func(a, b Claim) int { return strings.Compare(a.Name, b.Name) })
	claims = slices.CompactFunc(claims, func(a, b Claim) bool { return a.Name == b.Name })
	items := make([]*Item, 0, len(claims))
	for _, c := range claims {
		if !sub.Wildcard && !k.OnDemand && !sub.Has(c.Name) {
			continue
		}
		if k.OnDemand && c.Version == "" {
			continue // a name that did not exist; the proxy is told again
		}
		i := &Item{Name: c.Name, Version: c.Version, hash: versionHash(c.Version), State: claimed}
		i.probe = c.Version == probeVersion
		if len(c.Version) > maxClaim {
			i.Version = strings.Clone(strings.ToValidUTF8(c.Version[:maxClaim], ""))
		}
		items = append(items, i)
	}
	out := newContent(k, items, sub.Wildcard || k.OnDemand)
	out.private = true
	return out
}

// Distrusted returns what a proxy may have after it rejected a response on an earlier stream. Nothing that it had or claims
// is relied on, nor that it lacks the names of that response.
func Distrusted(k *Kind, sub *Subscription, had *Content, rejected []string) *Content {
	var unsure []*Item
	for _, name := range sortedSet(rejected) {
		if had.Find(name) == nil && (sub.Wildcard || sub.Has(name)) {
			unsure = append(unsure, &Item{Name: name, State: Doubtful})
		}
	}
	var items []*Item
	guessed := false
	if had != nil {
		items, guessed = had.items, had.Guessed
	}
	c := allDoubtful(newContent(k, overlay(items, unsure), sub.Wildcard || k.OnDemand))
	c.private, c.Guessed = true, guessed
	return c
}

// NamesOnly returns a content for a subscription of which only the names are known.
func NamesOnly(k *Kind, sub *Subscription) *Content {
	c := newContent(k, nil, false)
	for _, name := range sub.Names {
		c.items = append(c.items, &Item{Name: name})
	}
	return c
}
