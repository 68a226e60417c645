package sites

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Routes returns the routes that change and export the sites of `ecpctl expose`. The handlers check
// the tenant's role for certificates.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodPatch, Pattern: rest.FleetPath + "/sites/{host}", Operation: "patchSite",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query:  []string{"probe", "dry_run", "force", "content", "create", "keep_certificate", "expect_version"},
			Handle: s.patchSite,
		},
		{
			Method: http.MethodDelete, Pattern: rest.FleetPath + "/sites/{host}", Operation: "deleteSite",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query:  []string{"dry_run", "force", "content", "create", "keep_certificate", "expect_version"},
			Handle: s.deleteSite,
		},
		{
			Method: http.MethodGet, Pattern: rest.FleetPath + "/sites", Operation: "exportSites",
			Role: rest.Viewer, Scope: rest.ScopeFleet, Query: append(rest.ReadQuery(), "only"), Handle: read(s.exportSites),
		},
		{
			Method: http.MethodPut, Pattern: rest.FleetPath + "/sites", Operation: "putSites",
			Precondition: "expect_version",
			Role:         rest.Operator, Scope: rest.ScopeFleet,
			Query:  []string{"probe", "prune", "dry_run", "force", "content", "create", "keep_certificate"},
			Handle: s.putSites,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/sites-diff", Operation: "diffSites",
			Role: rest.Viewer, Scope: rest.ScopeFleet,
			Query: []string{"force", "content", "create", "prune"}, Handle: s.diffSites,
		},
	}
}
