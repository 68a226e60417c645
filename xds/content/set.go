package content

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Set is all resources of one type in a fleet's revision. Revisions share the set if the type did
// not change. It is immutable, except for the contents that it caches by subscription.
type Set struct {
	kind  *Kind
	items []*Item
	// hosts is computed when it is first needed.
	hosts func() hosts
	// needs returns the names of other types that the resources refer to, sorted.
	needs func() map[string][]string
	// lastRevision is the newest revision with this set.
	lastRevision atomic.Uint64
	// private sets, and their contents, belong to one stream.
	private bool

	mu       sync.Mutex
	contents map[*Subscription]*Content
	pruneAt  int
	// inherited is true once another set shares contents with this one.
	inherited bool
	// covering holds subscriptions that ask for everything that the resources need of a type.
	covering map[need]struct{}
	// variants are the results of variant, by key.
	variants map[string]*Set
	// filled is the latest result of withCredentials, and filledWith its argument.
	filled     *Set
	filledWith []*fsmpb.Resource
}

// need is a key of Set.covering.
type need struct {
	url string
	sub *Subscription
}

func newSet(k *Kind, items []*Item, revision uint64) *Set {
	s := &Set{kind: k, items: items, contents: map[*Subscription]*Content{}, pruneAt: maxRemembered}
	s.hosts = sync.OnceValue(func() hosts { return newHosts(items) })
	s.needs = sync.OnceValue(func() map[string][]string { return neededBy(items) })
	s.lastRevision.Store(revision)
	return s
}

// Content returns what a subscription gets from the set.
func (s *Set) Content(sub *Subscription) *Content {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, ok := s.contents[sub]; ok {
		return c
	}
	if len(s.contents) >= s.pruneAt {
		for old := range s.contents {
			if old.unused() {
				delete(s.contents, old)
			}
		}
		s.pruneAt = 2*len(s.contents) + maxRemembered
	}
	c := s.contentOf(sub)
	c.sub = sub
	c.private = s.private
	c.newestSet.Store(s)
	s.contents[sub] = c
	return c
}

// contentOf is like Content, without the cache.
func (s *Set) contentOf(sub *Subscription) *Content {
	// When the proxy no longer asks for a virtual host, it is removed there, so that Envoy asks again when
	// it needs it. Envoy's first request has no names, and gets all virtual hosts. Without that, an Envoy
	// that lacks the on-demand filter would have none: it never asks for one by name.
	if s.kind.OnDemand {
		if len(sub.Names) > 0 {
			return newContent(s.kind, s.virtualHostItems(sub), true)
		}
		if !sub.Wildcard {
			return newContent(s.kind, nil, true)
		}
	}
	return newContent(s.kind, selectItems(s.items, sub), sub.Wildcard)
}

// virtualHostItems returns what a subscription to virtual hosts gets. A name can be that of a
// virtual host, a host that one matches, or both. One item answers for all hosts that it matches,
// because a response must not have a name twice. Names that match nothing get an absent item.
func (s *Set) virtualHostItems(sub *Subscription) []*Item {
	asked := map[*Item][]string{}
	var out []*Item
	for _, name := range sub.Names {
		byName, byHost := find(s.items, name), s.hosts().find(name)
		if byName != nil {
			asked[byName] = slices.Clip(asked[byName])
		}
		if byHost != nil {
			asked[byHost] = append(asked[byHost], name)
		}
		if byName == nil && byHost == nil {
			out = append(out, AbsentItem(name))
		}
	}
	for i, names := range asked {
		out = append(out, i.answeringFor(names))
	}
	slices.SortFunc(out, func(a, b *Item) int { return strings.Compare(a.Name, b.Name) })
	if sub.Wildcard {
		return overlay(s.items, out)
	}
	return out
}

// extendTo records that a newer revision also has this set. A set that inherited from this one may
// have no future, such as that of a canary's view. The shared contents must then learn of new
// revisions from this set again, or their proxies would never be synced.
func (s *Set) extendTo(revision uint64) {
	s.lastRevision.Store(max(revision, s.lastRevision.Load()))
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.inherited {
		return
	}
	for _, c := range s.contents {
		if c.Revision() < revision {
			c.newestSet.Store(s)
		}
	}
}

// inherit takes over the cached contents of the previous set. Contents that are still equal stay
// the same, so that their streams see no change.
func (s *Set) inherit(old *Set) {
	old.mu.Lock()
	defer old.mu.Unlock()
	old.inherited = true
	for sub, was := range old.contents {
		if sub.unused() {
			continue
		}
		now := s.contentOf(sub)
		now.sub = sub
		if sameItems(was.items, now.items) {
			if s.lastRevision.Load() >= was.Revision() {
				was.newestSet.Store(s)
			}
			s.contents[sub] = was
			continue
		}
		now.newestSet.Store(s)
		s.contents[sub] = now
	}
	s.pruneAt = 2*len(s.contents) + maxRemembered
}

// needsCovered reports whether a subscription asks for everything that the resources need of a
// type.
func (s *Set) needsCovered(url string, sub *Subscription) bool {
	if sub.Wildcard {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n := need{url, sub}
	if _, ok := s.covering[n]; ok {
		return true
	}
	if len(Without(s.needs()[url], sub.Names)) > 0 {
		return false
	}
	if s.covering == nil || len(s.covering) >= maxRemembered {
		s.covering = map[need]struct{}{}
	}
	s.covering[n] = struct{}{}
	return true
}

// idle reports whether the set is empty and nobody subscribes to it. Clients may subscribe to any
// type, so such sets must not pile up.
func (s *Set) idle() bool {
	if len(s.items) > 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for sub := range s.contents {
		if !sub.unused() {
			return false
		}
	}
	return true
}

// selectItems returns what a subscription gets out of all items. Names that do not exist get an
// absent item.
func selectItems(all []*Item, sub *Subscription) []*Item {
	if sub.Wildcard && len(sub.Names) == 0 {
		return all
	}
	out := make([]*Item, 0, len(sub.Names))
	for _, name := range sub.Names {
		i := find(all, name)
		if i == nil {
			i = AbsentItem(name)
		}
		out = append(out, i)
	}
	if sub.Wildcard {
		return overlay(all, out)
	}
	return out
}
