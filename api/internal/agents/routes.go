package agents

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes for join tokens, agents and Envoy upgrades. A join token gives access to
// its fleet's secrets, so even listing tokens requires the admin role.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/join-tokens", Operation: "listTenantJoinTokens",
			Role: rest.Admin, Scope: rest.ScopeWithin, Query: rest.ListQuery(), Handle: read(listJoinTokens),
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/join-tokens", Operation: "listJoinTokens",
			Role: rest.Admin, Scope: rest.ScopeFleet, Query: rest.ListQuery(), Handle: read(listJoinTokens),
		},
		{
			Method: http.MethodPut, Pattern: rest.FleetPath + "/join-tokens/{token}", Operation: "putJoinToken",
			Role: rest.Admin, Scope: rest.ScopeFleet, Query: []string{"create"}, Handle: s.putJoinToken,
		},
		{
			Method: http.MethodDelete, Pattern: rest.FleetPath + "/join-tokens/{token}", Operation: "revokeJoinToken",
			Role: rest.Admin, Scope: rest.ScopeFleet, Handle: s.revokeJoinToken,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/agents", Operation: "listAgents",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ListQuery("fleet"), Handle: read(s.listAgents),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/agents/{proxy}", Operation: "getAgent",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(s.getAgent),
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/agents/{proxy}", Operation: "removeAgent",
			Role: rest.Admin, Scope: rest.ScopeWithin, Query: []string{"message"}, Handle: s.removeAgent,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/agents/{proxy}/drain", Operation: "drainAgent",
			Role: rest.Operator, Scope: rest.ScopeWithin, Query: []string{"message", "force"}, Handle: s.drainAgent,
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/agents/{proxy}/drain", Operation: "undrainAgent",
			Role: rest.Operator, Scope: rest.ScopeWithin, Handle: s.undrainAgent,
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/upgrade", Operation: "getUpgrade",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: rest.ReadQuery(), Handle: read(s.getUpgrade),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/upgrade", Operation: "startUpgrade",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.startUpgrade,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/upgrade/cancel", Operation: "cancelUpgrade",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.cancelUpgrade,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/upgrade/revert", Operation: "revertUpgrade",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.revertUpgrade,
		},
	}
}
