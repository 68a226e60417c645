package sitelist

import (
	"context"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// separator ends each item in a [backendIndex].
const separator = "\x00"

// backendIndex lets one search of a string find the sites of a list that may have a backend.
type backendIndex struct {
	// text has the clusters and the fixed addresses of all sites, in lower case.
	text  string
	sites []indexedSite
}

// indexedSite is what the revision alone says about the backends of a site.
type indexedSite struct {
	// end is the position in the index's text after the site's part.
	end int
	// isDiscovered is set if the site's addresses can change without a revision.
	isDiscovered bool
	// mayFail is set unless the site's backends have no problem, whatever the endpoints and secrets are.
	mayFail bool
}

// WithBackend returns those of the list's sites that have a backend whose cluster, service or listed
// address contains a text, in any case. sites is all of them or a part, and is not modified. The text
// must not be empty.
func (l *List) WithBackend(ctx context.Context, fleet explain.Fleet, sites []*explain.Site, text string) []*explain.Site {
	text = strings.ToLower(text)
	contains := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	describe := l.Backends(ctx, fleet)
	matches := func(cluster string) bool {
		if contains(cluster) {
			return true
		}
		backend := describe(cluster)
		return contains(backend.Service) || slices.ContainsFunc(backend.Endpoints, contains)
	}
	hasBackend := func(site *explain.Site) bool { return slices.ContainsFunc(site.Clusters, matches) }
	if len(sites) < len(l.Sites) || strings.Contains(text, separator) {
		return slices.DeleteFunc(slices.Clone(sites), func(site *explain.Site) bool { return !hasBackend(site) })
	}

	index := l.backendIndex(ctx, fleet)
	positions := index.find(text)
	for i, site := range index.sites {
		if site.isDiscovered && hasBackend(l.Sites[i]) {
			positions = append(positions, i)
		}
	}
	slices.Sort(positions)
	var found []*explain.Site
	for _, i := range slices.Compact(positions) {
		found = append(found, l.Sites[i])
	}
	return found
}

// BackendProblems returns a function that reports whether a backend of the site at a position in the list
// may have a problem.
func (l *List) BackendProblems(ctx context.Context, fleet explain.Fleet) func(position int) bool {
	index := l.backendIndex(ctx, fleet)
	describe := l.Backends(ctx, fleet)
	hasProblem := func(cluster string) bool {
		backend := describe(cluster)
		return backend.Problem != "" || len(backend.Endpoints) == 0 // the decoder may have been stopped
	}
	return func(i int) bool {
		return index.sites[i].mayFail && slices.ContainsFunc(l.Sites[i].Clusters, hasProblem)
	}
}

// backendIndex returns the list's index, and builds it if necessary.
func (l *List) backendIndex(ctx context.Context, fleet explain.Fleet) *backendIndex {
	if index := l.search.Load(); index != nil {
		return index
	}
	b := newIndexBuilder(ctx, fleet, len(l.Sites))
	for _, site := range l.Sites {
		b.addSite(site)
	}
	return l.keepIndex(ctx, b)
}

// keepIndex returns the index of a builder that has all sites, and keeps it for later requests.
func (l *List) keepIndex(ctx context.Context, b *indexBuilder) *backendIndex {
	index := &backendIndex{text: b.text.String(), sites: b.sites}
	if ctx.Err() == nil { // otherwise later searches would describe most clusters again
		l.search.Store(index)
	}
	return index
}

// indexBuilder builds a [backendIndex], in the order of the sites.
type indexBuilder struct {
	text  strings.Builder
	sites []indexedSite

	describe func(cluster string) wire.SiteBackend
	// reads has what each description has looked up, and latest is that of the running one.
	reads  map[string]stateReads
	latest stateReads
}

// stateReads says on which parts of the state the description of a cluster depends.
type stateReads struct{ endpoints, secrets bool }

func newIndexBuilder(ctx context.Context, fleet explain.Fleet, sites int) *indexBuilder {
	b := &indexBuilder{sites: make([]indexedSite, 0, sites), reads: map[string]stateReads{}}
	fleet.Endpoints = func(string) []byte {
		b.latest.endpoints = true
		return nil
	}
	fleet.HasSecret = func(string) bool {
		b.latest.secrets = true
		return true
	}
	fleet.Discrepancy = nil // it follows one of the other lookups
	b.describe = explain.Backends(ctx, fleet)
	return b
}

func (b *indexBuilder) addSite(site *explain.Site) {
	var indexed indexedSite
	for _, cluster := range site.Clusters {
		b.latest = stateReads{}
		backend := b.describe(cluster)
		reads, known := b.reads[cluster]
		if !known { // describe remembers its results, and then reads nothing
			reads = b.latest
			b.reads[cluster] = reads
		}
		if reads.endpoints || len(backend.Endpoints) == 0 { // without endpoints, it may have been stopped
			indexed.isDiscovered = true
			indexed.mayFail = true
			continue
		}
		indexed.mayFail = indexed.mayFail || reads.secrets || backend.Problem != ""
		for _, item := range append([]string{cluster, backend.Service}, backend.Endpoints...) {
			b.text.WriteString(strings.ToLower(item) + separator)
		}
	}
	b.endSite(indexed)
}

// copySite adds a site with the same backends as the one at a position in another index.
func (b *indexBuilder) copySite(from *backendIndex, i int) {
	start := 0
	if i > 0 {
		start = from.sites[i-1].end
	}
	b.text.WriteString(from.text[start:from.sites[i].end])
	b.endSite(from.sites[i])
}

func (b *indexBuilder) endSite(site indexedSite) {
	site.end = b.text.Len()
	b.sites = append(b.sites, site)
}

// find returns the positions of the sites whose part contains a text, which must not be empty.
func (x *backendIndex) find(text string) (positions []int) {
	for from := 0; ; {
		at := strings.Index(x.text[from:], text)
		if at < 0 {
			return positions
		}
		i, _ := slices.BinarySearchFunc(x.sites, from+at+1, func(s indexedSite, end int) int { return s.end - end })
		positions = append(positions, i)
		from = x.sites[i].end
	}
}
