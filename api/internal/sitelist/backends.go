package sitelist

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// cachedBackend is the description of a cluster. Endpoints, secrets and rejections change without a
// revision, so it is valid only while its lookups of those have the same results.
type cachedBackend struct {
	backend wire.SiteBackend
	lookups []lookup
}

// lookup reports whether a fleet still has the result that was recorded.
type lookup func(explain.Fleet) (isUnchanged bool)

func (c *cachedBackend) isValidFor(fleet explain.Fleet) bool {
	return !slices.ContainsFunc(c.lookups, func(isUnchanged lookup) bool { return !isUnchanged(fleet) })
}

// Backends is like [explain.Backends], but decodes a cluster again only if its description may have
// changed. A search asks about every cluster for each key that is typed.
func (l *List) Backends(ctx context.Context, fleet explain.Fleet) func(cluster string) wire.SiteBackend {
	var lookups []lookup
	describe := explain.Backends(ctx, recording(fleet, &lookups))
	// describe remembers its results, and then repeats no lookup.
	described := map[string]wire.SiteBackend{}
	return func(cluster string) wire.SiteBackend {
		if b, ok := described[cluster]; ok {
			return b
		}
		stored, _ := l.backends.Load(cluster)
		if cached, ok := stored.(*cachedBackend); ok && cached.isValidFor(fleet) {
			return cached.backend
		}
		lookups = nil
		b := describe(cluster)
		described[cluster] = b
		if len(b.Endpoints) > 0 { // otherwise the decoder may have been stopped
			l.backends.Store(cluster, &cachedBackend{backend: b, lookups: lookups})
		}
		return b
	}
}

// maxRedescribedClusters is the number of changed clusters up to which a list inherits from its predecessor.
// After a larger change, the work waits until a request needs it.
const maxRedescribedClusters = 256

// inheritBackends takes over what the list of an earlier revision knows about the unchanged clusters, so
// that the first search after a write describes only the others.
func (l *List) inheritBackends(ctx context.Context, fleet explain.Fleet, earlier *List, earlierRevision *fsm.Revision) {
	index := earlier.search.Load()
	if index == nil { // no request has asked about all clusters
		return
	}
	changes := fsm.DiffOfTypes(earlierRevision, fleet.Revision, func(url string) bool { return url == fsm.TypeCluster })
	if len(changes) > maxRedescribedClusters {
		return
	}
	changed := map[string]bool{}
	for _, change := range changes {
		changed[change.GetName()] = true
	}
	hasChanged := func(cluster string) bool {
		primary, standby := generated.SplitStandby(cluster)
		return changed[primary] || changed[standby]
	}
	for key, cached := range earlier.backends.Range {
		if cluster, _ := key.(string); !hasChanged(cluster) {
			l.backends.Store(key, cached)
		}
	}

	b := newIndexBuilder(ctx, fleet, len(l.Sites))
	b.text.Grow(len(index.text) + len(index.text)/16) // a few new sites must not double the buffer
	i := 0
	for _, site := range l.Sites {
		for i < len(earlier.Sites) && earlier.Sites[i].Host < site.Host {
			i++
		}
		hasSameClusters := i < len(earlier.Sites) && slices.Equal(earlier.Sites[i].Clusters, site.Clusters)
		if hasSameClusters && !slices.ContainsFunc(site.Clusters, hasChanged) {
			b.copySite(index, i)
		} else {
			b.addSite(site)
		}
	}
	l.keepIndex(ctx, b)
}

// recording returns a fleet that appends each of its lookups to a list.
func recording(fleet explain.Fleet, lookups *[]lookup) explain.Fleet {
	seed := maphash.MakeSeed()
	out := fleet
	out.Endpoints = func(service string) []byte {
		body := fleet.Endpoints(service)
		hash := maphash.Bytes(seed, body) // the cache must not keep replaced endpoints in memory
		*lookups = append(*lookups, func(f explain.Fleet) bool { return maphash.Bytes(seed, f.Endpoints(service)) == hash })
		return body
	}
	out.HasSecret = func(name string) bool {
		exists := fleet.HasSecret(name)
		*lookups = append(*lookups, func(f explain.Fleet) bool { return f.HasSecret(name) == exists })
		return exists
	}
	out.Discrepancy = func(typeURL, name string) string {
		text := discrepancy(fleet, typeURL, name)
		*lookups = append(*lookups, func(f explain.Fleet) bool { return discrepancy(f, typeURL, name) == text })
		return text
	}
	return out
}

func discrepancy(fleet explain.Fleet, typeURL, name string) string {
	if fleet.Discrepancy == nil {
		return ""
	}
	return fleet.Discrepancy(typeURL, name)
}
