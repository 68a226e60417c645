package endpoints

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes for endpoints and their sources. All fleets of a tenant share both.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/endpoints", Operation: "listEndpoints",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery("deleted", "used_by", "search"), Handle: read(s.listEndpoints),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/endpoints/{service}", Operation: "getEndpoints",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(s.getEndpoints),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath + "/endpoints/{service}", Operation: "putEndpoints",
			Role: rest.Operator, Scope: rest.ScopeWithin,
			Query: []string{"dry_run", "part", "probe", "force", "expect_version"}, Handle: s.putEndpoints,
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/endpoints/{service}", Operation: "deleteEndpoints",
			Role: rest.Operator, Scope: rest.ScopeWithin, Query: []string{"force"}, Handle: s.deleteEndpoints,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/endpoints/{service}/history", Operation: "listPastEndpoints",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery("n"), Handle: read(s.endpointsHistory),
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/endpoints/{service}/rollback", Operation: "rollbackEndpoints",
			Precondition: "expect_version",
			Role:         rest.Operator, Scope: rest.ScopeWithin, Query: []string{"dry_run", "part"}, Handle: s.rollbackEndpoints,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/sources", Operation: "listSources",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ListQuery(), Handle: read(s.listSources),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/sources/{source}", Operation: "getSource",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(s.getSource),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath + "/sources/{source}", Operation: "putSource",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: []string{"dry_run", "keep", "force"}, Handle: s.putSource,
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/sources/{source}", Operation: "deleteSource",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: []string{"keep", "force"}, Handle: s.deleteSource,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/sources/{source}/release", Operation: "releaseSource",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.releaseSource,
		},
	}
}
