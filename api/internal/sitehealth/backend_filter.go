package sitehealth

import (
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
)

// filterByBackend keeps the sites with a backend whose cluster, service or listed address contains the
// text, in any case. An empty text keeps all.
func (f *siteFleet) filterByBackend(c *rest.Call, st *fsm.State, text string) {
	if text != "" {
		f.sites = f.all.WithBackend(c.Ctx, fleetstate.ExplainableFor(c, st, f.GetName(), f.revision), f.sites, text)
	}
}
