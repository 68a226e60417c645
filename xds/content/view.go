package content

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
)

// View is one revision, as the proxies of a fleet should have it.
type View struct {
	Revision uint64
	Source   *fsm.Revision
	// MissingClusters has, for each route configuration that proxies check, a cluster that it names and the fleet
	// lacks.
	MissingClusters map[string]string

	// names decides which clusters are served with derived EDS names.
	names nearest.Names
	// known holds the sets of well-known types, by Kind.Order, for lookups without the lock.
	known [len(WellKnown)]atomic.Pointer[Set]
	// secretUses caches SecretUse by secretUseKey.
	secretUses sync.Map
	// touched caches Touches by touchKey, and users is its index. Only a rejection fills them.
	touched   sync.Map
	usersOnce sync.Once
	users     map[resourceID][]*fsmpb.Resource

	mu      sync.Mutex
	sets    map[string]*Set // by type URL
	pruneAt int
}

// NewView returns the view of a revision. It shares what it can with an older one, which may be nil.
// The view serves the nearest endpoints first only if the older one does.
func NewView(r *fsm.Revision, old *View) *View {
	if old == nil {
		return newView(r, nil, nearest.Names{})
	}
	return newView(r, old, old.names)
}

// NewRankingView returns the view of a revision whose clusters may prefer the nearest endpoints.
func NewRankingView(r *fsm.Revision, names nearest.Names) *View { return newView(r, nil, names) }

func newView(r *fsm.Revision, old *View, names nearest.Names) *View {
	v := &View{Revision: r.Info.GetRevision(), Source: r, names: names, sets: map[string]*Set{}, pruneAt: maxRemembered}
	before := map[string]*Set{}
	var source *fsm.Revision
	if old != nil {
		source = old.Source
		old.mu.Lock()
		for url, s := range old.sets {
			if !s.idle() {
				before[url] = s
			}
		}
		old.mu.Unlock()
	}
	urls := slices.DeleteFunc(r.Types(), func(url string) bool { return !fsm.IsServed(url) })
	for url := range before {
		urls = append(urls, url)
	}
	slices.Sort(urls)
	for _, url := range slices.Compact(urls) {
		was := before[url]
		if was != nil && r.SameType(source, url) {
			was.extendTo(v.Revision)
			v.put(was)
			continue
		}
		s := newSet(KindOf(url), collect(r, url, was, names), v.Revision)
		v.put(s)
		if was != nil {
			s.inherit(was)
		}
	}
	return v
}

// ChangedTypes returns the types of which two views have different sets.
func ChangedTypes(a, b *View) []string {
	before := a.all()
	var urls []string
	for url, s := range b.all() {
		if before[url] != s {
			urls = append(urls, url)
		}
		delete(before, url)
	}
	return slices.AppendSeq(urls, maps.Keys(before))
}

// all returns the sets by type URL.
func (v *View) all() map[string]*Set {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.sets)
}

// Retire drops the caches of a view that is no longer served, except for contents that the served
// ones have too.
func (v *View) Retire(served map[uint64]*View) {
	for url, s := range v.all() {
		living := map[*Content]struct{}{}
		for _, o := range served {
			if o := o.all()[url]; o != nil {
				o.mu.Lock()
				for _, c := range o.contents {
					living[c] = struct{}{}
				}
				o.mu.Unlock()
			}
		}
		s.mu.Lock()
		for _, c := range s.contents {
			if _, ok := living[c]; !ok {
				c.Retire()
			}
		}
		s.mu.Unlock()
	}
}

// Set returns the set of a type. It is empty if the revision has no such resources.
func (v *View) Set(k *Kind) *Set {
	if k.Known() {
		if s := v.known[k.Order].Load(); s != nil {
			return s
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	s, ok := v.sets[k.URL]
	if ok {
		return s
	}
	if len(v.sets) >= v.pruneAt {
		maps.DeleteFunc(v.sets, func(_ string, s *Set) bool { return !s.kind.Known() && s.idle() })
		v.pruneAt = 2*len(v.sets) + maxRemembered
	}
	s = newSet(k, nil, v.Revision)
	v.put(s)
	return s
}

// Needs reports whether the revision refers to a resource. A nil view needs nothing.
func (v *View) Needs(url, name string) bool {
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range v.sets {
		if _, ok := slices.BinarySearch(s.needs()[url], name); ok {
			return true
		}
	}
	return false
}

// put adds a set. The caller holds v.mu or has not shared v yet.
func (v *View) put(s *Set) {
	v.sets[s.kind.URL] = s
	if s.kind.Known() {
		v.known[s.kind.Order].Store(s)
	}
}

// collect returns the items of a type. It reuses the items that have not changed.
func collect(r *fsm.Revision, url string, was *Set, names nearest.Names) []*Item {
	if !fsm.IsServed(url) {
		return nil // a client has subscribed to documents
	}
	items := make([]*Item, 0, r.Len(url))
	var old []*Item
	if was != nil {
		old = was.items
	}
	for res := range r.Resources(url) {
		for len(old) > 0 && old[0].Name < res.Name {
			old = old[1:]
		}
		if len(old) > 0 && old[0].isMadeFrom(res) {
			items = append(items, old[0])
			continue
		}
		item := itemOf(names.Served(res))
		item.source = res
		items = append(items, item)
	}
	return items
}

// Checking returns the view with some route configurations changed, so that Envoy rejects those
// that name a cluster which it does not have. It shares all else.
func (v *View) Checking(routes []string) *View {
	checked, k := NewView(v.Source, v), KindOf(fsm.TypeRoute)
	was := v.Set(k)
	items := slices.Clone(was.items)
	checked.MissingClusters = map[string]string{}
	for n, i := range items {
		if !slices.Contains(routes, i.Name) {
			continue
		}
		items[n] = validating(i)
		for _, r := range i.references {
			if _, ok := v.Source.Resource(fsm.TypeCluster, r.Name); !ok && r.Kind == fsmpb.Reference_CLUSTER && items[n] != i {
				checked.MissingClusters[i.Name] = r.Name
			}
		}
	}
	s := newSet(k, items, v.Revision)
	s.inherit(was)
	checked.put(s)
	return checked
}
