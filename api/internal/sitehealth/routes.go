package sitehealth

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes that show and probe sites and stream routes.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/routes", Operation: "getRouteMap",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ListQuery("search", "pin", "first", "revision", "window", "host", "describe"),
			Handle: read(s.getRouteMap),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/sites", Operation: "listSites",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query:  rest.ReadQuery("limit", "cursor", "fleet", "host", "search", "backend", "window", "order"),
			Handle: read(s.listSites),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/stream-routes", Operation: "listStreamRoutes",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ReadQuery("limit", "cursor", "fleet", "search", "window"), Handle: read(s.listStreamRoutes),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/sites/{host}", Operation: "getSite",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery("window"), Handle: read(s.getSite),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/sites/{host}/probe", Operation: "probeSite",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.probeSite,
		},
	}
}
