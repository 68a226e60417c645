package sitehealth

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// filterByBackend keeps the sites with a backend whose cluster, service or listed address contains the
// text, in any case. An empty text keeps all.
func (f *siteFleet) filterByBackend(c *rest.Call, st *fsm.State, text string) {
	if text == "" {
		return
	}
	text = strings.ToLower(text)
	contains := func(s string) bool { return strings.Contains(strings.ToLower(s), text) }
	f.backend = f.all.Backends(c.Ctx, fleetstate.ExplainableFor(c, st, f.GetName(), f.revision))
	matches := func(cluster string) bool {
		if contains(cluster) {
			return true
		}
		backend := f.backend(cluster)
		return contains(backend.Service) || slices.ContainsFunc(backend.Endpoints, contains)
	}
	// The unfiltered sites belong to the cache.
	f.sites = slices.DeleteFunc(slices.Clone(f.sites), func(site *explain.Site) bool {
		return !slices.ContainsFunc(site.Clusters, matches)
	})
}
