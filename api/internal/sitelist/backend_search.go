package sitelist

import (
	"context"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// separator ends each item in a [backendIndex].
const separator = "\x00"

// backendIndex lets one search of a string find the sites of a list that may have a backend.
type backendIndex struct {
	// text has the clusters and the fixed addresses of all sites, in lower case. ends has the position
	// after each site's part.
	text string
	ends []int
	// discovered has the positions of the sites whose addresses can change without a revision.
	discovered []int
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
	for _, i := range index.discovered {
		if hasBackend(l.Sites[i]) {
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

// backendIndex returns the list's index, and builds it if necessary.
func (l *List) backendIndex(ctx context.Context, fleet explain.Fleet) *backendIndex {
	if index := l.search.Load(); index != nil {
		return index
	}
	// isFixed is false for a cluster whose description has read endpoints, or may have been stopped.
	isFixed, readsEndpoints := map[string]bool{}, false
	recorded := fleet
	recorded.Endpoints = func(string) []byte {
		readsEndpoints = true
		return nil
	}
	describe := explain.Backends(ctx, recorded)

	index := &backendIndex{}
	var text strings.Builder
	for i, site := range l.Sites {
		isDiscovered := false
		for _, cluster := range site.Clusters {
			readsEndpoints = false
			backend := describe(cluster)
			if _, known := isFixed[cluster]; !known { // describe remembers its results, and then reads nothing
				isFixed[cluster] = !readsEndpoints && len(backend.Endpoints) > 0
			}
			if !isFixed[cluster] {
				isDiscovered = true
				continue
			}
			for _, item := range append([]string{cluster, backend.Service}, backend.Endpoints...) {
				text.WriteString(strings.ToLower(item) + separator)
			}
		}
		if isDiscovered {
			index.discovered = append(index.discovered, i)
		}
		index.ends = append(index.ends, text.Len())
	}
	index.text = text.String()
	if ctx.Err() == nil { // otherwise later searches would describe most clusters again
		l.search.Store(index)
	}
	return index
}

// find returns the positions of the sites whose part contains a text, which must not be empty.
func (x *backendIndex) find(text string) (positions []int) {
	for from := 0; ; {
		at := strings.Index(x.text[from:], text)
		if at < 0 {
			return positions
		}
		i, _ := slices.BinarySearch(x.ends, from+at+1)
		positions = append(positions, i)
		from = x.ends[i]
	}
}
