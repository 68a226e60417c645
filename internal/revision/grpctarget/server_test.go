package grpctarget

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

func TestServerListener(t *testing.T) {
	t.Parallel()
	const (
		name      = "grpc/server?listening_address=0.0.0.0:50051"
		serve     = `{"match": {"prefix": ""}, "non_forwarding_action": {}}`
		denyAdmin = `{"match": {"prefix": "/Admin/"}, "direct_response": {"status": 403}}`
		noRoute   = "non_forwarding_action"
	)
	chain := func(manager string) string { return `{"filters": [{"typed_config": ` + manager + `}]}` }
	listener := func(chains ...string) string { return `{"filter_chains": [` + strings.Join(chains, ", ") + `]}` }
	working := chain(managerWith(virtualHost("*", denyAdmin, serve)))
	failing := chain(managerWith(virtualHost("*", forward, serve)))
	missingTable := chain(fmt.Sprintf(`{"@type": %q, "rds": {"route_config_name": "inbound"}}`, managerType))
	for text, want := range map[string]string{
		listener(working):          "",
		listener(failing, working): "",
		listener():                 "", // gRPC rejects it.
		`{"filter_chains": [` + failing + `], "default_filter_chain": ` + working + `}`: "",

		listener(chain(managerWith(virtualHost("*", forward), virtualHost("shop", serve)))): "",
		listener(chain(managerWith(virtualHost("*", serve), virtualHost("a.*.b", serve)))):  `the domain "a.*.b"`,

		listener(failing):                           noRoute,
		listener(chain(managerWith())):              noRoute,
		`{"default_filter_chain": ` + failing + `}`: noRoute,
		listener(missingTable):                      `route "inbound", which does not exist`,
	} {
		expectReason(t, proxyless.Go, name, text, want)
	}
	expectReason(t, proxyless.Go, "for-envoy", listener(failing), "")
}

func TestServerAddress(t *testing.T) {
	t.Parallel()
	const differs = "requires the one in its name"
	manager := managerWith(virtualHost("*", `{"match": {"prefix": ""}, "non_forwarding_action": {}}`))
	for _, c := range []struct {
		library       proxyless.Library
		name, address string
		port          int
		want          string
	}{
		{proxyless.Go, "[::]:80", "::", 80, ""},
		{proxyless.Go, "[::]:80", "::", 0, ""},
		{proxyless.Go, "[::]:80", "::", 81, differs},
		{proxyless.Go, "[::]:80", "0.0.0.0", 80, differs},
		{proxyless.Go, "[::]:80", "::0", 80, differs},
		{proxyless.CCore, "[::]:80", "::", 0, ""},
		{proxyless.CCore, "[::]:80", "::0", 80, ""},
		{proxyless.CCore, "0.0.0.0:80", "127.0.0.1", 80, differs},
		{proxyless.CCore, "localhost:80", "127.0.0.1", 80, ""},
		{proxyless.AnyLibrary, "0.0.0.0:80", "127.0.0.1", 80, ""},
	} {
		listener := fmt.Sprintf(`{"address": {"socket_address": {"address": %q, "port_value": %d}},
			"filter_chains": [{"filters": [{"typed_config": %s}]}]}`, c.address, c.port, manager)
		expectReason(t, c.library, "grpc/server?listening_address="+c.name, listener, c.want)
	}
}

func TestPathsOfCalls(t *testing.T) {
	t.Parallel()
	for match, works := range map[string]bool{
		`"prefix": "/"`: true, `"prefix": "/api"`: true, `"prefix": "/api/"`: true, `"prefix": "/api/v1"`: true,
		`"path": "/a.B/C"`: true, `"safe_regex": {"regex": ".*"}`: true,

		`"prefix": "/api/v1/"`: false, `"prefix": "//"`: false, `"prefix": "api"`: false, `"path": ""`: false,
		`"path": "/healthz"`: false, `"path": "/a.B/"`: false, `"path": "//C"`: false, `"path": "/a/b/c"`: false,
	} {
		want := "has no reachable route"
		if works {
			want = ""
		}
		manager := managerWith(virtualHost("*", `{"match": {`+match+`}, "non_forwarding_action": {}}`))
		listener := `{"filter_chains": [{"filters": [{"typed_config": ` + manager + `}]}]}`
		expectReason(t, proxyless.Go, "grpc/server?listening_address=0.0.0.0:80", listener, want)
	}
}
