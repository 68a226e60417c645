package resource_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// TestTextsThatEnvoyRefuses: the answer names the cause.
func TestTextsThatEnvoyRefuses(t *testing.T) {
	jwks := func(uri string) string {
		return listener(rds, fmt.Sprintf(`{"name": "jwt", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication",
			"providers": {"p": {"remote_jwks": {"http_uri": {"uri": %q, "cluster": "c", "timeout": "1s"}}}}}},`, uri))
	}
	authz := func(version string) string {
		return listener(rds, fmt.Sprintf(`{"name": "authz", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz",
			"transport_api_version": %q, "grpc_service": {"envoy_grpc": {"cluster_name": "c"}}}},`, version))
	}
	plain := listener(rds, "")
	for raw, want := range map[string]string{
		authz("V2"):                                         "typed_config.transport_api_version: Envoy no longer supports the v2 transport API: use V3",
		jwks("http://auth_server:80/keys"):                  `remote_jwks.http_uri.uri: Envoy does not allow "_" in this URI's host`,
		strings.Replace(plain, `80`, `"${PORT}"`, 1):        "address.socket_address.port_value: this is a template: fill in ${PORT} first (envsubst)",
		strings.Replace(plain, `80`, `"$PORT"`, 1):          "address.socket_address.port_value: this is a template: fill in ${PORT} first (envsubst)",
		strings.Replace(plain, `0.0.0.0`, `${HOST:-::}`, 1): "address.socket_address.address: this is a template: fill in ${HOST} first (envsubst)",
		strings.Replace(plain, `80`, `"{{ .port }}"`, 1):    "address.socket_address.port_value: this is a template: render it first (helm template)",
	} {
		r, problems := resource.New().Decode(t.Context(), "", []byte(raw))
		if r != nil || len(problems) != 1 || !strings.Contains(problems[0].Path+": "+problems[0].Detail, want) {
			t.Errorf("%s:\n%+v\nwant %s", raw, problems, want)
		}
	}
	decode(t, authz("AUTO"))
	decode(t, jwks("http://auth/my_keys"))
}
