// Package sitelist caches the sites of each fleet, and judges their traffic.
//
// A site's figures have two sources. Envoy's route statistics count every forwarded request by status.
// The request log adds what they cannot see: responses of filters, gRPC errors, cut-off responses, slow
// responses, and the causes of failures.
//
// The leader has a Judge for each fleet, which also decides when to probe. Its judgements reach the Board
// of every node, from which the rows of sites and the list of problems read them.
//
// A Cache is safe for concurrent use. A Live belongs to one API request.
package sitelist

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/site"
)

// maxCacheBytes is the estimated memory that a node uses to cache lists of sites. Above it, the least
// recently used fleets are evicted, and listing their sites is slower.
const maxCacheBytes = 128 << 20

// Cache holds the sites of each fleet's latest revision.
type Cache struct {
	limit       int
	comparisons *comparisons

	mu     sync.Mutex
	fleets *simplelru.LRU[fleetKey, entry]
	size   int
}

type fleetKey struct{ tenant, name string }

// entry identifies its revision by address, because numbers can repeat after a restore.
type entry struct {
	revision weak.Pointer[fsm.Revision]
	list     *List
}

// backendBytes is the allowance for a site's part of the index of backends, and for their descriptions.
const backendBytes = 512

func (e entry) size() int { return 256 + e.list.Bytes + backendBytes*len(e.list.Sites) }

// sitesOf returns the sites of another revision, and reuses those of the entry, which may be empty.
func (e entry) sitesOf(ctx context.Context, fleet explain.Fleet) (*explain.SiteList, error) {
	earlier := e.revision.Value()
	switch {
	case earlier == nil:
		return explain.Sites(ctx, fleet)
	case e.hasSameSites(earlier, fleet.Revision):
		return e.list.SiteList, nil
	}
	return explain.SitesAfter(ctx, fleet, earlier, e.list.SiteList)
}

// hasSameSites reports whether a revision certainly has the sites of the entry's own. That is so after a
// change of backends, since sites only name their clusters. Streams also read them.
func (e entry) hasSameSites(earlier, rev *fsm.Revision) bool {
	if e.list.Truncated || len(e.list.Streams) > 0 {
		return false
	}
	unread := []string{fsm.TypeCluster, fsm.TypeDocument, fsm.TypeTranslationInputs}
	for _, change := range fsm.Diff(earlier, rev) {
		if change.GetOp() != fsmpb.Change_UPDATED || !slices.Contains(unread, change.GetTypeUrl()) {
			return false
		}
	}
	return true
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	c := &Cache{limit: maxCacheBytes, comparisons: newComparisons()}
	c.fleets, _ = simplelru.NewLRU(math.MaxInt, func(_ fleetKey, e entry) { c.size -= e.size() }) // the size is positive
	return c
}

// Get returns the sites of a fleet's revision, and derives them if necessary.
func (c *Cache) Get(ctx context.Context, tenant, name string, fleet explain.Fleet) (*List, error) {
	key, revision := fleetKey{tenant, name}, weak.Make(fleet.Revision)
	c.mu.Lock()
	e, ok := c.fleets.Get(key)
	c.mu.Unlock()
	if ok && e.revision == revision {
		return e.list, nil
	}
	list, err := e.sitesOf(ctx, fleet)
	if err != nil {
		return nil, err
	}
	next := &List{SiteList: list, comparisons: c.comparisons, revertible: map[uint64]bool{}}
	if earlier := e.revision.Value(); earlier != nil {
		next.inheritBackends(ctx, fleet, e.list, earlier)
	}
	e = entry{revision, next}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fleets.Remove(key)
	c.fleets.Add(key, e)
	for c.size += e.size(); c.size > c.limit; {
		c.fleets.RemoveOldest()
	}
	return e.list, nil
}

// DropDeleted evicts the fleets that a state does not have.
func (c *Cache) DropDeleted(st *fsm.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range c.fleets.Keys() {
		if _, exists := st.Fleet(key.tenant, key.name); !exists {
			c.fleets.Remove(key)
		}
	}
}

// List has the sites of a revision.
type List struct {
	*explain.SiteList

	specs    sync.Map // specKey to *wire.SiteSpec
	parts    sync.Map // host to site.Parts
	order    atomic.Pointer[recentOrder]
	backends sync.Map // cluster name to *cachedBackend
	search   atomic.Pointer[backendIndex]

	findAliases sync.Once
	aliases     map[string]string

	comparing   sync.Mutex
	comparisons *comparisons // shared by all lists
	revertible  map[uint64]bool
}

type specKey struct {
	host    string
	managed bool
}

// Spec is like [site.Read], but decodes a site's documents only once. Callers must not modify the result.
func (l *List) Spec(host string, documents site.Lookup, managed bool) *wire.SiteSpec {
	cached, ok := l.specs.Load(specKey{host, managed})
	if !ok {
		cached = site.Read(host, documents, managed)
		l.specs.Store(specKey{host, managed}, cached)
	}
	spec, _ := cached.(*wire.SiteSpec)
	return spec
}

// Parts is like [site.PartsOf], but decodes a site's documents only once.
func (l *List) Parts(host, fleet string, documents site.Lookup) site.Parts {
	cached, ok := l.parts.Load(host)
	if !ok {
		cached = site.PartsOf(host, fleet, documents)
		l.parts.Store(host, cached)
	}
	parts, _ := cached.(site.Parts)
	return parts
}
