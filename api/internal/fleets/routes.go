package fleets

import (
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Routes returns the routes for tenants and fleets, and those that read revisions and rollouts.
func (s *Service) Routes() []rest.Route { return slices.Concat(s.fleetRoutes(), s.revisionRoutes()) }

func (s *Service) fleetRoutes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/tenants", Operation: "listTenants",
			Role: rest.Viewer, Scope: rest.ScopeAny, Query: rest.ListQuery(), Handle: read(listTenants),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath, Operation: "getTenant",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(getTenant),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath, Operation: "putTenant",
			Role: rest.Admin, Scope: rest.ScopeCluster, Handle: s.putTenant,
		},
		{
			Method: http.MethodPatch, Pattern: rest.TenantPath, Operation: "patchTenant",
			Role: rest.Admin, Scope: rest.ScopeCluster, Handle: s.patchTenant,
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath, Operation: "deleteTenant",
			Role: rest.Admin, Scope: rest.ScopeCluster, Handle: s.deleteTenant,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/fleets", Operation: "listFleets",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery("search", "order", "endpoints", "secret"), Handle: read(s.listFleets),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath, Operation: "getFleet",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery(), Handle: read(s.getFleet),
		},
		{
			Method: http.MethodPut, Pattern: rest.FleetPath, Operation: "putFleet",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.putFleet,
		},
		{
			Method: http.MethodPatch, Pattern: rest.FleetPath, Operation: "patchFleet",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.patchFleet,
		},
		{
			Method: http.MethodDelete, Pattern: rest.FleetPath, Operation: "deleteFleet",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: []string{"force"}, Handle: s.deleteFleet,
		},
	}
}

func (s *Service) revisionRoutes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/resources", Operation: "listResources",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query: rest.ListQuery("type", "revision"), Handle: read(s.listResources),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/resources/{type}/{name}", Operation: "getResource",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery("revision"), Handle: read(s.getResource),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/documents", Operation: "listDocuments",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ListQuery("revision"), Handle: read(s.listDocuments),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/documents/{id}", Operation: "getDocument",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery("revision"), Handle: read(s.getDocument),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/explain", Operation: "explainRequest",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery(), Handle: s.explainRequest,
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/revisions", Operation: "listRevisions",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ListQuery("outcomes"), Handle: read(listRevisions),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/revisions/{revision}", Operation: "getRevision",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery(), Handle: read(s.getRevision),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/revisions/{revision}/diff", Operation: "diffRevisions",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query: rest.ReadQuery("from", "content", "impact", "probe"), Handle: read(s.diffRevisions),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/rollouts", Operation: "listRollouts",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ListQuery(), Handle: read(s.listRollouts),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/rollout", Operation: "getRollout",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery("revision"), Handle: read(s.getRollout),
		},
	}
}
