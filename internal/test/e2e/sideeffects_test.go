//go:build full

package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestSideEffectsOfAChange compares what ecpctl says about a change with what Envoy does.
func TestSideEffectsOfAChange(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	t.Run("routes", func(t *testing.T) { lostRoutes(t, c.in(t)) })
	t.Run("drains", func(t *testing.T) { predictedDrains(t, c.in(t)) })
	t.Run("validate", func(t *testing.T) { sameFindingsOffline(t, c.in(t)) })
}

// sameFindingsOffline compares validate with a dry run.
func sameFindingsOffline(t *testing.T, c *cluster) {
	finding := regexp.MustCompile(`(?m)(?:^warning: |^notice: )?stdin:\d+: .*$`)
	suspicious := strings.NewReplacer(
		"cluster: web", "cluster: wbe", "cluster_name: web", "cluster_name: other", "name: web\ntype", "name: pay\ntype",
		"        # Retry", "        direct_response: {status: 200}\n      - match: {prefix: /api}\n        # Retry",
	).Replace(example(t, "quickstart/*.yaml"))
	for code, files := range []string{suspicious, example(t, "mistakes.yaml")} {
		want := finding.FindAllString(c.ecpctl(code, files, "apply", "-f", "-", "--fleet", "empty", "--dry-run"), -1)
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "envoy-control-plane"), "validate", "-f", "-", "--fleet", "empty")
		cmd.Stdin = strings.NewReader(files)
		out, _ := cmd.CombinedOutput()
		if got := finding.FindAllString(string(out), -1); len(got) != 3-code || !slices.Equal(got, want) || cmd.ProcessState.ExitCode() != code {
			t.Errorf("validate ended with %v:\n%s\nwant:\n%s", cmd.ProcessState, out, strings.Join(want, "\n"))
		}
	}
}

// lostRoutes loses a route twice: by applying it before its cluster, and behind a catch-all route.
func lostRoutes(t *testing.T, c *cluster) {
	port := freePorts(t, 1)[0]
	apply := func(code int, files string) string {
		t.Helper()
		return c.ecpctl(code, files, "apply", "-f", "-", "--fleet", "edge", "--wait=5m")
	}
	routes := func(first, second string) string {
		return fmt.Sprintf(`"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: edge
virtual_hosts:
- name: all
  domains: ["*"]
  routes:
  - %s
  - %s
`, first, second)
	}
	const toAPI, toWeb = "{match: {prefix: /api}, route: {cluster: api}}", "{match: {prefix: /}, route: {cluster: web}}"
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "web")), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	testkit.Eventually(t, "the site", func() error { return routed(port, "/", "web") })
	c.proven("edge")

	apply(4, routes(toAPI, toWeb))
	out := apply(0, fmt.Sprintf(`"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: api
load_assignment:
  cluster_name: api
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]
`, startUpstream(t, "backend")))
	_, command, _ := strings.Cut(out, "To restore the resource, run: ecpctl ")
	command, _, _ = strings.Cut(command, "\n")
	export, restore, piped := strings.Cut(command, " | ecpctl ")
	if !piped || !strings.Contains(out, `notice: stdin:1: route "edge" of revision 2 was rolled back`) {
		t.Fatalf("no notice about the rolled-back route:\n%s", out)
	}
	c.ecpctl(0, c.ecpctl(0, "", strings.Fields(export)...), strings.Fields(restore)...)
	testkit.Eventually(t, "the restored route", func() error { return routed(port, "/api", "backend") })

	out = c.ecpctl(0, routes(toWeb, toAPI), "apply", "-f", "-", "--fleet", "edge", "--strict")
	if !strings.Contains(out, `notice: stdin:8: virtual_hosts[0].routes[1]: routes[1] (prefix "/api") of virtual host "all" is unreachable`) {
		t.Errorf("no notice about the unreachable route:\n%s", out)
	}
	testkit.Eventually(t, "the catch-all route takes /api", func() error { return routed(port, "/api", "web") })
	if out := apply(0, strings.Replace(routes(toWeb, toAPI), "cluster: web", "cluster: web, timeout: 9s", 1)); hasNotice(out) {
		t.Errorf("a later change repeats the notice:\n%s", out)
	}
}

// predictedDrains holds a connection to each of several listeners while all of them are updated.
// Envoy must close exactly those that the dry run names.
func predictedDrains(t *testing.T, c *cluster) {
	chain := func(name, more string) string {
		return fmt.Sprintf(`{name: %s, %s filters: [{name: http, typed_config: {
  "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, stat_prefix: %[1]s,
  route_config: {}, http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]}}]}`, name, more)
	}
	chains := func(all ...string) string { return "filter_chains: [" + strings.Join(all, ", ") + "]" }
	fallback := func(name string) string { return ", default_filter_chain: " + chain(name, "") }
	matcher := func(name string) string {
		return fmt.Sprintf(`, filter_chain_matcher: {on_no_match: {action: {name: %s,
  typed_config: {"@type": type.googleapis.com/google.protobuf.StringValue, value: %[1]s}}}}`, name)
	}
	// The connections use the chain "used", or else the default chain.
	used, idle := chain("used", ""), chain("idle", "filter_chain_match: {destination_port: 1},")
	specific := chain("specific", "filter_chain_match: {source_type: SAME_IP_OR_LOOPBACK},")
	cases := []struct {
		name, before, after string
		drains              bool
	}{
		{"chain-added", chains(used), chains(idle, used), false},
		{"better-chain-added", chains(used), chains(used, specific), false},
		{"chains-reordered", chains(used, idle), chains(idle, used), false},
		{"default-added", chains(used), chains(used) + fallback("a"), false},
		{"chain-added-to-default", fallback("a")[2:], chains(idle) + fallback("a"), false},
		{"matcher-changed", chains(used, idle) + matcher("used"), chains(used, idle) + matcher("idle"), false},
		{"chain-changed", chains(used), chains(chain("renamed", "")), true},
		{"chain-removed", chains(used, idle), chains(idle), true},
		{"default-changed", chains(idle) + fallback("a"), chains(idle) + fallback("b"), true},
		{"listener-changed", chains(used), chains(used, idle) + ", per_connection_buffer_limit_bytes: 9999", true},
		{"metadata-changed", chains(used), chains(used) + ", metadata: {filter_metadata: {a: {b: c}}}", true},
		{"proxy-protocol", chains(used), chains(strings.Replace(idle, "idle,", "idle, use_proxy_proto: true,", 1), used), true},
	}
	ports := freePorts(t, len(cases))
	var before, after string
	for i, x := range cases {
		const listener = `---
{"@type": type.googleapis.com/envoy.config.listener.v3.Listener, name: %s, address: {socket_address: {address: 127.0.0.1, port_value: %d}}, %s}
`
		before += fmt.Sprintf(listener, x.name, ports[i], x.before)
		after += fmt.Sprintf(listener, x.name, ports[i], x.after)
	}
	c.ecpctl(0, before, "apply", "-f", "-", "--fleet", "drains")
	envoy := c.startEnvoy(bootstrap.Options{Proxy: "drains-1", Fleet: "drains"})
	conns := make([]net.Conn, len(cases))
	for i := range cases {
		testkit.Eventually(t, "a connection", func() (err error) {
			conns[i], err = net.Dial("tcp", fmt.Sprint("127.0.0.1:", ports[i]))
			return err
		})
		defer conns[i].Close()
		if err := roundTrip(conns[i]); err != nil {
			t.Fatalf("%s: %v", cases[i].name, err)
		}
	}

	var dry struct{ Change wire.Changed }
	if err := json.Unmarshal([]byte(c.ecpctl(0, after, "apply", "-f", "-", "--fleet", "drains", "--dry-run", "-o", "json")), &dry); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, after, "apply", "-f", "-", "--fleet", "drains", "--wait=5m")
	for i, x := range cases {
		if predicted := slices.Contains(dry.Change.Affected.Draining, x.name); predicted != x.drains {
			t.Errorf("%s: the dry run predicts a drain: %v, want %v", x.name, predicted, x.drains)
		}
		if x.drains {
			testkit.Until(t, x.name+" drains", func() bool { return roundTrip(conns[i]) != nil })
		}
	}
	testkit.Until(t, "all drains have ended", func() bool {
		const stats = "listener_manager.total_"
		return envoyStat(t, envoy.Admin, stats+"listeners_warming")+envoyStat(t, envoy.Admin, stats+"listeners_draining")+
			envoyStat(t, envoy.Admin, stats+"filter_chains_draining") == 0
	})
	for i, x := range cases {
		if err := roundTrip(conns[i]); !x.drains && err != nil {
			t.Errorf("%s: Envoy drained the connection: %v", x.name, err)
		}
	}
}

// roundTrip sends a request on a connection, and fails unless the connection stays open.
func roundTrip(conn net.Conn) error {
	if _, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.Close {
		return errors.New("the server is closing the connection")
	}
	return nil
}
