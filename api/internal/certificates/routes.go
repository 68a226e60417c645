package certificates

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
)

// Routes returns the routes for issuers, certificates and expiries. Anyone who can order a certificate
// can pass challenges for the domains of all fleets, so ordering requires a role for the whole tenant.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/expiries", Operation: "listExpiries",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ListQuery(), Handle: read(s.listExpiries),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/issuers", Operation: "listIssuers",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: rest.ListQuery(), Handle: read(listIssuers),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/issuers/{issuer}", Operation: "getIssuer",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: rest.ReadQuery(), Handle: read(getIssuer),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath + "/issuers/{issuer}", Operation: "putIssuer",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: seal.Require(s.deps.Sealer, s.putIssuer),
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/issuers/{issuer}", Operation: "deleteIssuer",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.deleteIssuer,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/issuers/rotate", Operation: "rotateIssuers",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"force", "issuer"}, Handle: seal.Require(s.deps.Sealer, s.rotateAccount),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/certificates", Operation: "listCertificates",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ListQuery("state"), Handle: read(listCertificates),
		},
		{
			Method: http.MethodGet, Pattern: rest.TenantPath + "/certificates/{certificate}", Operation: "getCertificate",
			Role: rest.Viewer, Scope: rest.ScopeWithin, Query: rest.ReadQuery(), Handle: read(getCertificate),
		},
		{
			Method: http.MethodPut, Pattern: rest.TenantPath + "/certificates/{certificate}", Operation: "putCertificate",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: seal.Require(s.deps.Sealer, s.putCertificate),
		},
		{
			Method: http.MethodDelete, Pattern: rest.TenantPath + "/certificates/{certificate}", Operation: "deleteCertificate",
			Role: rest.Operator, Scope: rest.ScopeFleet, Query: []string{"released_by"}, Handle: s.deleteCertificate,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/certificates/{certificate}/renew", Operation: "renewCertificate",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.renewCertificate,
		},
	}
}
