package history

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Routes returns the routes for events, the audit log, reports and the archive.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/history", Operation: "listHistory",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query: rest.ListQuery("fleet", "kind", "by", "proxy", "since", "until"), Handle: read(s.listHistory),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/events", Operation: "streamEvents",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Kind: rest.KindStream,
			Query: []string{"fleet", "since", "since_index", "kind", "follow"}, Handle: s.tenantEvents,
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/ws", Operation: "openEventSocket",
			Role: rest.Viewer, Scope: rest.ScopeAny, Kind: rest.KindStream,
			Query: []string{"fleet", "tenant", "since", "since_index", "kind", "follow"}, Handle: s.eventSocket,
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/changes", Operation: "reportChanges",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("kind", "by", "limit", "cursor", "fleet", "since", "until"),
			Handle: reporting(s, "changes", Archive.Changes),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/convergence", Operation: "reportConvergence",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("limit", "cursor", "fleet", "since", "until"),
			Handle: reporting(s, "convergence", Archive.Convergence),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/rejections", Operation: "reportRejections",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("limit", "cursor", "fleet", "since", "until"),
			Handle: reporting(s, "rejections", Archive.Rejections),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/proxies", Operation: "reportProxies",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("interval", "limit", "cursor", "fleet", "since", "until"),
			Handle: reporting(s, "proxies", Archive.Proxies),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/availability", Operation: "reportAvailability",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("interval", "limit", "cursor", "fleet", "since", "until"),
			Handle: reporting(s, "availability", Archive.Availability),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/reports/metrics", Operation: "reportMetrics",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query:  rest.ReadQuery("name", "proxy", "labels", "group", "interval", "limit", "cursor", "fleet", "since", "until"),
			Handle: s.reportMetrics,
		},
		{
			Method: http.MethodGet, Pattern: rest.ClusterPath + "/events", Operation: "streamClusterEvents",
			Role: rest.Admin, Scope: rest.ScopeCluster, Kind: rest.KindStream,
			Query: []string{"since", "since_index", "kind", "follow"}, Handle: s.clusterEvents,
		},
		{
			Method: http.MethodGet, Pattern: rest.ClusterPath + "/archive", Operation: "getArchive",
			Role: rest.Viewer, Scope: rest.ScopeAny, Query: rest.ReadQuery(), Handle: read(s.getArchive),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/audit", Operation: "auditTenant",
			Role: rest.Admin, Scope: rest.ScopeFleet,
			Query: rest.ReadQuery("limit", "cursor", "fleet", "by", "outcome", "since", "until"), Handle: read(s.audit),
		},
		{
			Method: http.MethodGet, Pattern: rest.ClusterPath + "/audit", Operation: "auditCluster",
			Role: rest.Admin, Scope: rest.ScopeCluster,
			Query: rest.ReadQuery("limit", "cursor", "fleet", "by", "outcome", "since", "until"), Handle: read(s.audit),
		},
	}
}
