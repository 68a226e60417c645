package sitelist

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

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
type lookup func(*liveState) (isUnchanged bool)

func (c *cachedBackend) isValidFor(live *liveState) bool {
	return !slices.ContainsFunc(c.lookups, func(isUnchanged lookup) bool { return !isUnchanged(live) })
}

// liveState answers the lookups of one request. Many clusters may share a service, so it reads each once.
type liveState struct {
	explain.Fleet

	services map[string]servedEndpoints
}

type servedEndpoints struct {
	body []byte
	hash uint64
}

func (s *liveState) endpoints(service string) servedEndpoints {
	served, known := s.services[service]
	if !known {
		body := s.Endpoints(service)
		served = servedEndpoints{body, xxhash.Sum64(body)}
		s.services[service] = served
	}
	return served
}

// Backends is like [explain.Backends], but decodes a cluster again only if its description may have
// changed. A search asks about every cluster for each key that is typed.
func (l *List) Backends(ctx context.Context, fleet explain.Fleet) func(cluster string) wire.SiteBackend {
	var lookups []lookup
	live := &liveState{Fleet: fleet, services: map[string]servedEndpoints{}}
	describe := explain.Backends(ctx, live.recording(&lookups))
	// describe remembers its results, and then repeats no lookup.
	described := map[string]wire.SiteBackend{}
	return func(cluster string) wire.SiteBackend {
		if b, ok := described[cluster]; ok {
			return b
		}
		stored, _ := l.backends.Load(cluster)
		if cached, ok := stored.(*cachedBackend); ok && cached.isValidFor(live) {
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
func (s *liveState) recording(lookups *[]lookup) explain.Fleet {
	fleet := s.Fleet
	out := fleet
	out.Endpoints = func(service string) []byte {
		served := s.endpoints(service)
		hash := served.hash // the cache must not keep replaced endpoints in memory
		*lookups = append(*lookups, func(now *liveState) bool { return now.endpoints(service).hash == hash })
		return served.body
	}
	out.HasSecret = func(name string) bool {
		exists := fleet.HasSecret(name)
		*lookups = append(*lookups, func(now *liveState) bool { return now.HasSecret(name) == exists })
		return exists
	}
	out.Discrepancy = func(typeURL, name string) string {
		text := discrepancy(fleet, typeURL, name)
		*lookups = append(*lookups, func(now *liveState) bool { return discrepancy(now.Fleet, typeURL, name) == text })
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
