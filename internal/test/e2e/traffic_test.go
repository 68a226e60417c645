//go:build full

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// trafficFleet has an HTTP listener with the route /NAME for each cluster, and a TCP listener.
func trafficFleet(httpPort, tcpPort int, clusters map[string]string) string {
	const types = "type.googleapis.com/envoy."
	var out, routes strings.Builder
	for name, fields := range clusters {
		fmt.Fprintf(&out, "---\n{'@type': %sconfig.cluster.v3.Cluster, name: %q, %s}\n", types, name, fields)
		if name != "db" {
			fmt.Fprintf(&routes, "{match: {path: '/%s'}, route: {cluster: %q, retry_policy: {retry_on: 5xx}}}, ", name, name)
		}
	}
	listener := func(name string, port int, filter string) {
		fmt.Fprintf(&out, "---\n{'@type': %sconfig.listener.v3.Listener, name: %s, address: {socket_address: {address: 127.0.0.1, "+
			"port_value: %d}}, filter_chains: [{filters: [{name: f, typed_config: {'@type': %sextensions.filters.network.%s}}]}]}\n",
			types, name, port, types, filter)
	}
	listener("sql", tcpPort, "tcp_proxy.v3.TcpProxy, stat_prefix: TCPRoute/a.b/0, cluster: db")
	listener("front", httpPort, "http_connection_manager.v3.HttpConnectionManager, stat_prefix: 'in.gress:1', "+
		"route_config: {virtual_hosts: [{name: all, domains: ['*'], routes: ["+strings.TrimSuffix(routes.String(), ", ")+"]}]}, "+
		"http_filters: [{name: router, typed_config: {'@type': "+types+"extensions.filters.http.router.v3.Router}}]")
	return out.String()
}

// top returns the traffic of fleet edge, and its clusters by name.
func (c *cluster) top(args ...string) (x wire.FleetTraffic, clusters map[string]wire.ClusterTraffic) {
	c.t.Helper()
	text := c.ecpctl(0, "", append([]string{"top", "--fleet", "edge", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(text), &x); err != nil {
		c.t.Fatalf("%v:\n%s", err, text)
	}
	clusters = map[string]wire.ClusterTraffic{}
	for _, row := range x.Clusters {
		clusters[row.Name] = row
	}
	return x, clusters
}

// awaitTop waits until the traffic of fleet edge meets a condition.
func (c *cluster) awaitTop(what string, holds func(wire.FleetTraffic, map[string]wire.ClusterTraffic) bool, args ...string) {
	c.t.Helper()
	testkit.Eventually(c.t, what, func() error {
		if x, clusters := c.top(args...); !holds(x, clusters) {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("%+v", x)
		}
		return nil
	})
}

// requestAnyEnvoy uses a new connection, because the Envoys share their ports.
// It reports whether there was a response.
func requestAnyEnvoy(port int, path string) bool {
	req, _ := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), http.NoBody)
	req.Close = true
	_, _, err := do(req)
	return err == nil
}

// Three nodes without Postgres each receive the metrics of one Envoy. The Envoys differ in version,
// interval and the form of their metrics.
func TestLiveTraffic(t *testing.T) {
	t.Parallel()
	type rows = map[string]wire.ClusterTraffic
	c := startCluster(t, 3, "")
	ports, shared := freePorts(t, 3), startUpstream(t, "shared")
	front, sql, backend := ports[0], ports[1], ports[2]
	startBackend := func() *launch.Process {
		p, err := launch.StartUpstreamProcess(filepath.Join(bin, "envoy-control-plane"), fmt.Sprintf("127.0.0.1:%d", backend),
			"web", filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Kill)
		return p
	}
	process := startBackend()
	at := func(port int) string {
		return fmt.Sprintf("load_assignment: {cluster_name: x, endpoints: [{lb_endpoints: [{endpoint: "+
			"{address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]}", port)
	}
	clusters := map[string]string{
		"web": at(backend), "db": at(backend), "no.hosts": "load_assignment: {cluster_name: x}",
		"api.v1/a:80": at(shared), "svc.internal": at(shared), "a.grpc.b.c.d": at(shared), "x.grpc.b": at(shared),
		"renamed": "alt_stat_name: 'other.name:1', " + at(shared),
	}
	c.ecpctl(0, trafficFleet(front, sql, clusters), "apply", "-f", "-", "--fleet", "edge")
	if out := c.ecpctl(0, "", "top", "--fleet", "edge"); !strings.Contains(out, "no data") || !strings.Contains(out, "--metrics-interval") {
		t.Errorf("without proxies:\n%s", out)
	}
	versions := oldestAndNewest(t)
	for i, form := range []string{"emit_tags_as_labels: true", "report_counters_as_deltas: true", "emit_tags_as_labels: true"} {
		c.launch(t, versions[i/2].path, bootstrap.Options{
			Proxy: fmt.Sprint("p", i), Fleet: "edge", XDS: []string{c.nodes[i].XDS()}, MetricsInterval: time.Duration(4+i) * 100 * time.Millisecond,
		}, func(text string) string { return strings.Replace(text, "emit_tags_as_labels: true", form, 1) })
	}
	for i := range c.nodes {
		testkit.Until(t, "the Envoy has its configuration", func() bool {
			var p wire.Proxy
			return get(fmt.Sprintf("%s/api/v1/tenants/default/proxies/p%d", c.urls[i], i), &p) == nil && p.Sync == wire.SyncSynced
		})
	}
	c.awaitTop("all proxies report", func(x wire.FleetTraffic, all rows) bool {
		return x.ReportingProxies == 3 && x.Health == wire.TrafficIdle && len(all) >= len(clusters)-1 // no.hosts has no statistics yet
	})

	// Every request counts exactly once, under the name in the configuration.
	const each = 30
	delete(clusters, "db")
	for range each {
		for name := range clusters {
			testkit.Until(t, "a response", func() bool { return requestAnyEnvoy(front, "/"+name) })
		}
		testkit.Until(t, "a response", func() bool { return requestAnyEnvoy(front, "/unrouted") })
	}
	c.awaitTop("the counts are exact", func(x wire.FleetTraffic, all rows) bool {
		counted := func(rate float64, want int) bool { return math.Abs(rate*x.WindowSeconds-float64(want)) < .5 }
		for name := range clusters {
			if !counted(all[name].RequestsPerSecond, each) || (all[name].P99Ms == nil) != (name == "no.hosts") {
				return false
			}
		}
		l := x.Listeners[0]
		return len(all) == len(clusters)+1 && all["no.hosts"].ErrorPercent == 100 && counted(all["no.hosts"].NoHealthyUpstreamPerSecond, each) &&
			fmt.Sprint(l.Listeners) == "[front]" && counted(l.NoRoutePerSecond, each) && counted(l.RequestsPerSecond, each*(len(clusters)+1))
	}, "--window", "5m")

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			requestAnyEnvoy(front, "/web")
			requestAnyEnvoy(front, "/renamed")
			requestAnyEnvoy(sql, "/")
		}
	})
	healthy := func(x wire.FleetTraffic, all rows) bool {
		return x.Health == wire.TrafficHealthy && all["web"].Health == wire.TrafficHealthy && all["db"].Health == wire.TrafficHealthy
	}
	c.awaitTop("the traffic is healthy", healthy)
	process.Kill()
	c.awaitTop("the killed backend shows", func(x wire.FleetTraffic, all rows) bool {
		return x.Health == wire.TrafficFailing && x.Reason == "cluster web: 100% 5xx: cannot connect" &&
			all["web"].ConnectFailuresPerSecond > 0 && all["db"].Health == wire.TrafficFailing && all["renamed"].Health == wire.TrafficHealthy &&
			slices.ContainsFunc(x.Listeners, func(l wire.ListenerTraffic) bool {
				return l.Protocol == "tcp" && l.Health == wire.TrafficFailing
			})
	})
	for _, args := range [][]string{{"top"}, {"top", "--fleet", "edge"}, {"explain", fmt.Sprintf("http://localhost:%d/web", front)}} {
		testkit.Eventually(t, args[0]+" names the cause", func() error {
			out := c.ecpctl(0, "", args...)
			if !strings.Contains(out, "failing") || !strings.Contains(out, "cannot connect") {
				return fmt.Errorf("%s", out)
			}
			t.Log("\n" + out)
			return nil
		})
	}
	startBackend()
	c.awaitTop("the failure clears", healthy)

	hung := (c.leader() + 1) % 3
	if err := c.nodes[hung].Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer c.nodes[hung].Signal(syscall.SIGCONT) //nolint:errcheck // it has accepted a signal before
	c.awaitTop("the hung node is named", func(x wire.FleetTraffic, _ rows) bool {
		return len(x.Missing) == 1 && x.Missing[0].Node == c.nodes[hung].ID && x.ReportingProxies == 2
	}, "--server", c.urls[(hung+1)%3])
}
