package proxies

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes for proxies and for a fleet's status.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/status", Operation: "getFleetStatus",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Kind: rest.KindWait,
			Query: rest.ReadQuery("revision", "wait"), Handle: read(s.fleetStatus),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/proxies", Operation: "listProxies",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery(filterParameters()...), Handle: read(s.listProxies),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/proxy-groups", Operation: "listProxyGroups",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery(append(filterParameters(), "by")...), Handle: read(s.listProxyGroups),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/rejections", Operation: "listRejections",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ListQuery("fleet"), Handle: read(s.listRejections),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/proxies/{proxy}", Operation: "getProxy",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(s.getProxy),
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/proxies/{proxy}", Operation: "deleteProxy",
			Role: rest.Operator, Scope: rest.ScopeWithin, Handle: s.deleteProxy,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/proxies/{proxy}/config", Operation: "getProxyConfig",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery("content"), Handle: read(s.proxyConfig),
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/proxies/{proxy}/retry", Operation: "retryProxy",
			Role: rest.Operator, Scope: rest.ScopeWithin, Query: []string{"type"}, Handle: read(s.retryProxy),
		},
	}
}
