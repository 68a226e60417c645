//go:build full

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// oldFiles are files that an Envoy of today does not take, and what import says about them.
var oldFiles = map[string][2]string{
	"of the v2 API": {"translated: hosts is now load_assignment", `
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: envoy.http_connection_manager
        config:
          codec_type: auto
          stat_prefix: ingress_http
          tracing: {operation_name: ingress}
          route_config:
            virtual_hosts:
            - name: web
              domains: ["*"]
              cors: {allow_origin: ["*"]}
              routes:
              - {match: {regex: "/.*"}, route: {cluster: web, host_rewrite: web.example.com}}
          http_filters: [{name: envoy.cors}, {name: envoy.router}]
  clusters:
  - name: web
    connect_timeout: 0.25s
    type: strict_dns
    hosts: [{socket_address: {address: 127.0.0.1, port_value: 10080}}]
`},
	"whose extensions have no type": {"envoy.filters.http.router had no @type", `
static_resources:
  listeners:
  - name: web
    address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    listener_filters: [{name: envoy.filters.listener.http_inspector}]
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: web
          access_log: [{name: envoy.access_loggers.stdout}]
          route_config: {virtual_hosts: [{name: web, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: web}}]}]}
          http_filters: [{name: envoy.filters.http.cors, typed_config: {}}, {name: envoy.filters.http.router}]
  clusters:
  - name: web
    connect_timeout: 1s
    transport_socket: {name: envoy.transport_sockets.raw_buffer}
    load_assignment: {cluster_name: web, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 10080}}}}]}]}
`},
}

// TestImportOldFiles: an Envoy serves requests with what import has made of old files.
func TestImportOldFiles(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	upstream := strconv.Itoa(startUpstream(t, "web"))
	for name, old := range oldFiles {
		port := freePorts(t, 1)[0]
		file := strings.NewReplacer("10000", strconv.Itoa(port), "10080", upstream).Replace(old[1])
		fleet := strings.ToLower(strings.ReplaceAll(name, " ", "-"))
		if out := c.ecpctl(0, file, "import", "-f", "-", "--fleet", fleet); !strings.Contains(out, old[0]) {
			t.Errorf("%s: %s", name, out)
		}
		c.startEnvoy(bootstrap.Options{Proxy: fleet, Fleet: fleet})
		testkit.Eventually(t, "an answer through the Envoy with a file "+name, func() error { return routed(port, "/a", "web") })
	}
}

// TestTwoCommands: after import --bootstrap and a start, an Envoy has what it had: its listener, its admin port and its
// statistics server.
func TestTwoCommands(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, "")
	authorities := c.certify()
	c.start()
	ports := freePorts(t, 3)
	statistics, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: ports[2]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = statistics.Close() })
	file := strings.NewReplacer("10000", strconv.Itoa(ports[0]), "10080", strconv.Itoa(startUpstream(t, "web"))).Replace(oldFiles["whose extensions have no type"][1]) +
		fmt.Sprintf(`  - name: statistics
    connect_timeout: 1s
    load_assignment: {cluster_name: statistics, endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]}
node: {id: edge-1, cluster: old}
admin: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}
stats_flush_interval: 1s
stats_sinks:
- name: envoy.stat_sinks.statsd
  typed_config: {"@type": type.googleapis.com/envoy.config.metrics.v3.StatsdSink, tcp_cluster_name: statistics}
`, ports[2], ports[1])
	out := filepath.Join(t.TempDir(), "next.yaml")
	if said := c.ecpctl(0, file, "import", "-", "--fleet", "edge", "--bootstrap", out, "--pki", authorities); !strings.Contains(said, "envoy -c "+out) {
		t.Error(said)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	stopEnvoy(t, envoy, "edge-1")
	testkit.Eventually(t, "an answer through the Envoy", func() error { return routed(ports[0], "/a", "web") })
	testkit.Eventually(t, "the proxy is registered", func() error { return c.synced("edge-1", 1) })
	if !strings.HasSuffix(envoy.Admin, ":"+strconv.Itoa(ports[1])) {
		t.Errorf("the admin interface is at %s, not at port %d", envoy.Admin, ports[1])
	}
	if err := statistics.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
		t.Fatal(err)
	}
	conn, err := statistics.Accept()
	if err != nil {
		t.Fatalf("no statistics: %v", err)
	}
	_ = conn.Close()
}
