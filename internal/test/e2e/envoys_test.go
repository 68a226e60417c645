package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
)

// launch starts the Envoy binary bin. If change is not nil, it can edit the bootstrap. The
// Envoy stops at the end of the test at the latest.
func (c *cluster) launch(t testing.TB, bin string, o bootstrap.Options, change func(string) string) *launch.Envoy {
	t.Helper()
	if len(o.XDS) == 0 {
		for _, n := range c.nodes {
			o.XDS = append(o.XDS, n.XDS())
		}
	}
	text, err := bootstrap.Envoy(o)
	if err != nil {
		t.Fatal(err)
	}
	if change != nil {
		text = []byte(change(string(text)))
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{
		Bin: bin, Bootstrap: text, Dir: t.TempDir(), DrainSeconds: c.drainSeconds,
	})
	if err != nil {
		t.Fatal(err)
	}
	stopEnvoy(t, envoy, o.Proxy)
	return envoy
}

// in returns the same cluster for a subtest, so that failures count for the subtest.
func (c *cluster) in(t *testing.T) *cluster {
	sub := *c
	sub.t = t
	return &sub
}

const adsSource = "{ads: {}, resource_api_version: V3}"

// httpListener returns a listener that gets the route configuration "edge" from source. A
// filter is the name of its type, followed by the rest of its configuration.
func httpListener(name string, port int, source string, filters ...string) string {
	var out strings.Builder
	fmt.Fprintf(&out, `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: %s
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
  - filters:
      - name: hcm
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: edge
          rds: {route_config_name: edge, config_source: %s}
          http_filters:
`, name, port, source)
	for i, filter := range filters {
		fmt.Fprintf(&out, `            - {name: filter-%d, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.%s}}`+"\n", i, filter)
	}
	return out.String()
}

// ownSource returns a config source with its own stream to the control plane, outside ADS.
func ownSource(sotw bool) string {
	api := "DELTA_GRPC"
	if sotw {
		api = "GRPC"
	}
	return "{api_config_source: {api_type: " + api + ", transport_api_version: V3, " +
		"grpc_services: [{envoy_grpc: {cluster_name: envoy_control_plane}}]}, resource_api_version: V3}"
}
