package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// ownListener is a listener of a bootstrap that gets its routes from the nodes.
const ownListener = `static_resources:
  listeners:
  - name: own
    address: {socket_address: {address: 127.0.0.1, port_value: %d}}
    filter_chains:
    - filters:
      - name: hcm
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: own
          rds: {route_config_name: own, config_source: {ads: {}, resource_api_version: V3}}
          http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
`

const ownLayer = `
layered_runtime:
  layers: [{name: numbers, rtds_layer: {name: numbers, rtds_config: {ads: {}, resource_api_version: V3}}}]
`

// TestUnused: a resource that no proxy asks for is named wherever somebody looks; one that only a bootstrap names
// is in use.
func TestUnused(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "")
	ports := freePorts(t, 2)
	routes := func(name string) string {
		return fmt.Sprintf(`
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: %s
virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200, body: {inline_string: "from %[1]s"}}}]}]
`, name)
	}
	layer := func(name string) string {
		return "\n\"@type\": type.googleapis.com/envoy.service.runtime.v3.Runtime\nname: " + name + "\nlayer: {a: 1}\n"
	}
	apply := func(want int, in string, more ...string) string {
		t.Helper()
		return c.ecpctl(want, in, append([]string{"apply", "-f", "-", "--fleet", "edge"}, more...)...)
	}
	fleet := fleetYAML(t, ports[0], startUpstream(t, "demo"))
	if out := apply(0, fleet+"\n---"+layer("numbers"), "--strict"); strings.Contains(out, "warning") {
		t.Errorf("warnings before the first proxy:\n%s", out)
	}
	c.launch(t, "", bootstrap.Options{Proxy: "p", Fleet: "edge"}, func(text string) string {
		return strings.Replace(text, "static_resources:\n", fmt.Sprintf(ownListener, ports[1]), 1) + ownLayer
	})
	testkit.Eventually(t, "the question for its own routes", func() error { // it does not serve before it has them
		var config json.RawMessage
		if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/p/config", &config); err != nil {
			return err
		}
		if !strings.Contains(string(config), `"own"`) {
			return fmt.Errorf("it is not in %s", config)
		}
		return nil
	})
	apply(0, routes("own")+"---"+layer("numbers"), "--strict", "--wait")
	testkit.Eventually(t, "the listener of the bootstrap", func() error { return routed(ports[1], "/", "from own") })

	for in, want := range map[string]string{
		routes("onw"):    `route "onw": not referenced by any listener. Did you mean "own"?`,
		layer("numbres"): `runtime "numbres": no connected proxy has a runtime layer with this name. Did you mean "numbers"?`,
		strings.Replace(fleet, "config_source: {ads: {}", "config_source: {path_config_source: {path: /rds.yaml}", 1):                    `route "edge": listener "edge" loads this resource from the file "/rds.yaml", not from the control plane`,
		"\n\"@type\": type.googleapis.com/envoy.config.route.v3.Route\nname: part\nmatch: {prefix: /}\ndirect_response: {status: 200}\n": `Envoy never requests a Route as a separate resource`,
	} {
		if out := apply(1, in, "--strict"); !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	namesRoute := func(out string) error {
		if !strings.Contains(out, "no proxy asks for route ") || !strings.Contains(out, "onw") {
			return fmt.Errorf("the unused route is not named:\n%s", out)
		}
		return nil
	}
	if err := namesRoute(apply(0, routes("onw"), "--wait")); err != nil {
		t.Error(err)
	}
	testkit.Eventually(t, "the rollout's status", func() error { // a single read omits a slow node
		return namesRoute(c.ecpctl(0, "", "rollout", "status", "--fleet", "edge"))
	})
}
