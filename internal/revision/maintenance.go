package revision

import (
	"slices"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// IsMaintenance reports whether the rule serves the maintenance page of a site on some paths.
func (r *Rule) IsMaintenance() bool {
	return r.Kind == FixedResponse && slices.ContainsFunc(r.Routes, func(route Route) bool {
		return generated.IsMaintenanceResponse(route.GetName(), route.GetDirectResponse().GetStatus())
	})
}

// StartsMaintenance reports whether the rule serves that page on every path, and so hides the later rules.
func (r *Rule) StartsMaintenance() bool {
	return slices.ContainsFunc(r.Routes, func(route Route) bool { return generated.StartsMaintenance(route.Route) })
}
