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
