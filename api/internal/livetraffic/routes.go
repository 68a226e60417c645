package livetraffic

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes that serve live traffic from the nodes' memory.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/requests", Operation: "listRequests",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ListQuery("host", "status", "path", "client", "request_id", "since"),
			Handle: read(s.listRequests),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/traffic", Operation: "getFleetTraffic",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query: rest.ReadQuery("window", "limit", "search", "cluster"), Handle: read(s.getFleetTraffic),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/traffic", Operation: "listTraffic",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery("fleets", "unhealthy"), Handle: read(s.listTraffic),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/traffic/timeline", Operation: "getTrafficTimeline",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery("fleet"), Handle: read(s.getTimeline),
		},
	}
}
