//go:build full

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEveryEnvoy tests every pinned Envoy version with both protocols, over ADS and with
// one stream per service.
func TestEveryEnvoy(t *testing.T) {
	c := startCluster(t, 3, "")
	upstreams := [2]int{startUpstream(t, "one"), startUpstream(t, "two")}
	together := make(chan struct{}, 4) // limits how many Envoys run at the same time
	for _, envoy := range envoys(t) {
		for _, sotw := range []bool{false, true} {
			for _, services := range []bool{false, true} {
				name := envoy.version + map[bool]string{false: "-delta", true: "-sotw"}[sotw] + map[bool]string{false: "-ads", true: "-services"}[services]
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					together <- struct{}{}
					defer func() { <-together }()
					l := &life{cluster: c.in(t), fleet: "of-" + name, source: adsSource, ports: freePorts(t, 3), upstreams: upstreams}
					if services {
						l.source = ownSource(sotw)
					}
					l.live(envoy.path, bootstrap.Options{Proxy: l.fleet, Fleet: l.fleet, SotW: sotw, Services: services})
				})
			}
		}
	}
}

// life tests one proxy from its first configuration on.
type life struct {
	*cluster
	fleet, source string
	ports         []int // of its main listener, of one that is deleted, of one that it rejects
	upstreams     [2]int
}

func (l *life) live(bin string, o bootstrap.Options) {
	t, say := l.t, func(path, body string) string {
		return fmt.Sprintf("{match: {prefix: %s}, direct_response: {status: 200, body: {inline_string: %s}}},", path, body)
	}
	apply := func(want int, parts ...string) string {
		t.Helper()
		return l.ecpctl(want, strings.Join(parts, ""), "apply", "-f", "-", "--fleet", l.fleet, "--prune", "--wait=3m")
	}
	routes := func(port int, path, want string) {
		t.Helper()
		testkit.Eventually(t, path, func() error { return routed(port, path, want) })
	}
	good := httpListener("edge", l.ports[0], l.source, "router.v3.Router")
	side := httpListener("side", l.ports[1], l.source, "router.v3.Router")
	clusters := l.clusters()

	detour := startDetour(t, l.nodes)
	o.XDS = []string{detour.address}
	envoy := l.launch(t, bin, o, nil)
	apply(0, good, side, l.routes(""), clusters, l.endpoints(0))
	routes(l.ports[0], "/", "one")
	routes(l.ports[1], "/", "one")
	l.proven(l.fleet)

	apply(0, good, side, l.routes(say("/v2", "second")), clusters)
	routes(l.ports[0], "/v2", "second")
	apply(0, l.endpoints(1), good, side, l.routes(say("/v2", "second")), clusters)
	routes(l.ports[0], "/", "two")

	// Envoy rejects the listener without a terminal filter, and the fleet goes back.
	out := apply(4, good, side, httpListener("bad", l.ports[2], l.source, "cors.v3.Cors"), l.routes(say("/v3", "third")), clusters)
	if !strings.Contains(out, "terminal filter") {
		t.Errorf("the output does not contain Envoy's error:\n%s", out)
	}
	routes(l.ports[0], "/v2", "second")
	routes(l.ports[1], "/", "two")
	apply(0, good, side, l.routes(say("/v3", "third")), clusters)
	routes(l.ports[0], "/v3", "third")
	l.recovered()

	l.moves(envoy, detour)
	routes(l.ports[0], "/v3", "third")

	apply(0, good, l.routes(say("/v3", "third")), clusters)
	testkit.Eventually(t, "Envoy removes the second listener", func() error {
		if _, _, err := request(l.ports[1], "/"); err == nil {
			return errors.New("the listener still answers")
		}
		return nil
	})
	routes(l.ports[0], "/", "two")
}

// recovered waits until all nodes know that the proxy no longer rejects anything. A node that
// does not know it yet may send everything again.
func (l *life) recovered() {
	l.t.Helper()
	testkit.Eventually(l.t, "every node knows that the proxy has recovered", func() error {
		for _, url := range l.urls {
			resp, err := http.Get(url + "/api/v1/tenants/default/events?since=0&follow=false&kind=proxy_recovered&fleet=" + l.fleet)
			if err != nil {
				return err
			}
			events, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil {
				return err
			}
			if !strings.Contains(string(events), "proxy_recovered") {
				return fmt.Errorf("%s has no such event: %s", url, events)
			}
		}
		return nil
	})
}

// moves cuts the proxy's connection to its node. All its streams must move to another node,
// and no resource may be sent again.
func (l *life) moves(envoy *launch.Envoy, d *detour) {
	t := l.t
	streams := func() (map[string]int, int, error) {
		var row struct {
			Sync    string
			Streams []struct{ Node string }
		}
		if err := get(l.urls[0]+"/api/v1/tenants/default/proxies/"+l.fleet, &row); err != nil {
			return nil, 0, err
		}
		nodes := map[string]int{}
		for _, s := range row.Streams {
			nodes[s.Node]++
		}
		if row.Sync != "synced" {
			return nil, 0, fmt.Errorf("the proxy is %s", row.Sync)
		}
		return nodes, len(row.Streams), nil
	}
	var before map[string]int
	var count int
	testkit.Eventually(t, "the proxy is synced", func() (err error) {
		before, count, err = streams()
		return err
	})
	updates := l.updates(envoy)
	d.turn()
	testkit.Eventually(t, "all streams are on another node", func() error {
		after, n, err := streams()
		if err != nil {
			return err
		}
		for node := range after {
			if before[node] > 0 {
				return fmt.Errorf("streams per node: %v before, %v now", before, after)
			}
		}
		if n < count { // more is possible: the first count may have missed new streams
			return fmt.Errorf("the proxy has %d streams, before it had %d", n, count)
		}
		return nil
	})
	if now := l.updates(envoy); !maps.Equal(now, updates) {
		t.Errorf("Envoy got resources again: updates %v before, %v after", updates, now)
	}
}

// updates returns Envoy's counters of accepted and rejected responses.
func (l *life) updates(envoy *launch.Envoy) map[string]int {
	l.t.Helper()
	resp, err := http.Get("http://" + envoy.Admin + "/stats?format=json&filter=update_(success|rejected)$")
	if err != nil {
		l.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		l.t.Fatal(err)
	}
	var stats struct {
		Stats []struct {
			Name  string
			Value int
		}
	}
	if err := json.Unmarshal(body, &stats); err != nil {
		l.t.Fatal(err)
	}
	out := map[string]int{}
	for _, s := range stats.Stats {
		out[s.Name] = s.Value
	}
	if out["listener_manager.lds.update_success"] == 0 {
		l.t.Errorf("Envoy's counters show no update of listeners: %s", body)
	}
	return out
}

func (l *life) routes(first string) string {
	return fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: edge
virtual_hosts:
  - {name: all, domains: ["*"], routes: [%s {match: {prefix: /}, route: {cluster: "%s"}}]}
`, first, l.fleet)
}

func (l *life) clusters() string {
	return fmt.Sprintf(`---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: %s
type: EDS
eds_cluster_config: {eds_config: %s}
`, l.fleet, l.source)
}

func (l *life) endpoints(upstream int) string {
	return grpcEndpoints(l.fleet, strconv.Itoa(l.upstreams[upstream]))
}
