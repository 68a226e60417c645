package access

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Routes returns the routes that manage permissions. An administrator of a tenant or fleet manages
// the bindings and tokens within it.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/whoami", Operation: "getWhoami",
			Role: rest.NoRole, Scope: rest.ScopeAny, Query: rest.ReadQuery(), Handle: read(s.whoami),
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/bindings", Operation: "listBindings",
			Role: rest.Admin, Scope: rest.ScopeAny, Query: rest.ListQuery(), Handle: read(listBindings),
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/bindings/{binding}", Operation: "getBinding",
			Role: rest.Admin, Scope: rest.ScopeAny, Query: rest.ReadQuery(), Handle: read(getBinding),
		},
		{
			Method: http.MethodPut, Pattern: wire.Prefix + "/bindings/{binding}", Operation: "putBinding",
			Role: rest.Admin, Scope: rest.ScopeAny, Handle: s.putBinding,
		},
		{
			Method: http.MethodDelete, Pattern: wire.Prefix + "/bindings/{binding}", Operation: "deleteBinding",
			Role: rest.Admin, Scope: rest.ScopeAny, Handle: s.deleteBinding,
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/tokens", Operation: "listTokens",
			Role: rest.Admin, Scope: rest.ScopeAny, Query: rest.ListQuery(), Handle: read(listTokens),
		},
		{
			Method: http.MethodPut, Pattern: wire.Prefix + "/tokens/{token}", Operation: "putToken",
			Role: rest.Admin, Scope: rest.ScopeAny, Handle: s.putToken,
		},
		{
			Method: http.MethodDelete, Pattern: wire.Prefix + "/tokens/{token}", Operation: "revokeToken",
			Role: rest.Admin, Scope: rest.ScopeAny, Query: []string{"hash"}, Handle: s.revokeToken,
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/revoked-certificates", Operation: "listRevocations",
			Role: rest.Admin, Scope: rest.ScopeCluster, Query: rest.ListQuery(), Handle: read(listRevocations),
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/revoked-tokens", Operation: "listRevokedTokens",
			Role: rest.Admin, Scope: rest.ScopeCluster, Query: rest.ListQuery(), Handle: read(listRevokedTokens),
		},
		{
			Method: http.MethodPut, Pattern: wire.Prefix + "/revoked-tokens/{credential}", Operation: "revokeSignedToken",
			Role: rest.Admin, Scope: rest.ScopeCluster, Handle: s.revokeSigned,
		},
		{
			Method: http.MethodPut, Pattern: wire.Prefix + "/revoked-certificates/{fingerprint}", Operation: "revokeCertificate",
			Role: rest.Admin, Scope: rest.ScopeCluster, Handle: s.revokeCertificate,
		},
	}
}
