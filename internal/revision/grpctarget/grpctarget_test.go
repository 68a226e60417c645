package grpctarget

import (
	"fmt"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

const (
	managerType = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
	// forward leads to a cluster that needs no stored endpoints.
	forward = `{"match": {"prefix": ""}, "route": {"cluster": "dns"}}`
)

func virtualHost(domain string, routes ...string) string {
	return fmt.Sprintf(`{"domains": [%q], "routes": [%s]}`, domain, strings.Join(routes, ", "))
}

func managerWith(hosts ...string) string {
	return fmt.Sprintf(`{"@type": %q, "route_config": {"virtual_hosts": [%s]}}`, managerType, strings.Join(hosts, ", "))
}

func apiListener(hosts ...string) string {
	return `{"api_listener": {"api_listener": ` + managerWith(hosts...) + `}}`
}

// expectReason judges a listener. want is a part of the reason, or empty if calls succeed.
func expectReason(t *testing.T, library proxyless.Library, name, listener, want string) {
	t.Helper()
	encode := func(m proto.Message, text string) []byte {
		if err := protojson.Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		return encoded.Marshal(m)
	}
	revision := fsm.NewRevision(&fsmpb.Revision{}, []*fsmpb.Resource{
		{TypeUrl: fsm.TypeListener, Name: name, Body: encode(&listenerv3.Listener{}, listener)},
		{TypeUrl: fsm.TypeCluster, Name: "dns", Body: encode(&clusterv3.Cluster{}, `{"type": "LOGICAL_DNS"}`)},
	})
	got := ""
	for _, failure := range Of(revision, library).Failures(func(string) *fsmpb.Endpoints { return nil }) {
		got += failure.Reason
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: the reason is %q, want %q, for %s", name, got, want, listener)
	}
}

func TestListenerNameWithASlash(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"shop/greeter", "xdstp://edge/envoy.config.listener.v3.Listener/shop/greeter"} {
		// The first part is either that of the target, or that of the bootstrap's template.
		expectReason(t, proxyless.Go, name, apiListener(virtualHost("shop%2Fgreeter", forward)), "")
		expectReason(t, proxyless.Go, name, apiListener(virtualHost("greeter", forward)), "")
		expectReason(t, proxyless.Go, name, apiListener(virtualHost("shop", forward)), `no virtual host for "shop%2Fgreeter"`)
	}
}

func TestInvalidDomainInAnotherVirtualHost(t *testing.T) {
	t.Parallel()
	with := func(domain string) string {
		return apiListener(virtualHost("greeter", forward), virtualHost(domain, forward))
	}
	expectReason(t, proxyless.Go, "greeter", with("api.*.example.com"), `the domain "api.*.example.com"`)
	expectReason(t, proxyless.Go, "greeter", with(""), `the domain ""`)
	for _, valid := range []string{"*", "*.example.com", "api.*", "*.example.*"} {
		expectReason(t, proxyless.Go, "greeter", with(valid), "")
	}
	expectReason(t, proxyless.AnyLibrary, "greeter", with("api.*.example.com"), "")
}
