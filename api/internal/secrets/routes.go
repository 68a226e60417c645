package secrets

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
)

// Routes returns the routes for secrets and their previous versions.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/secrets", Operation: "listSecrets",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ListQuery("used_by"), Handle: seal.Require(s.deps.Sealer, read(s.listSecrets)),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/secrets/{secret}", Operation: "getSecret",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ReadQuery(), Handle: seal.Require(s.deps.Sealer, read(s.getSecret)),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath + "/secrets/{secret}", Operation: "putSecret",
			Role: rest.Operator, Scope: rest.ScopeWithin,
			Query:  []string{"fleets", "dry_run", "force", "expect_version"},
			Handle: seal.Require(s.deps.Sealer, s.putSecret),
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/secrets/{secret}", Operation: "deleteSecret",
			Role: rest.Operator, Scope: rest.ScopeWithin,
			Query: []string{"force"}, Handle: seal.Require(s.deps.Sealer, s.deleteSecret),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/secrets/{secret}/history", Operation: "listPastSecrets",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: rest.ReadQuery("n"), Handle: seal.Require(s.deps.Sealer, read(s.secretHistory)),
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/secrets/{secret}/rollback", Operation: "rollbackSecret",
			Precondition: "expect_version",
			Role:         rest.Operator, Scope: rest.ScopeWithin,
			Query: []string{"dry_run"}, Handle: seal.Require(s.deps.Sealer, s.rollbackSecret),
		},
	}
}
