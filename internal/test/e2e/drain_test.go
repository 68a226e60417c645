//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestDrain drains a node while its Envoys serve requests. No request may fail, no
// resource may be sent again, and no Envoy may need more attempts to reconnect than there are nodes.
func TestDrain(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	ports, upstream := freePorts(t, 4), startUpstream(t, "demo")
	admins := map[string]string{}
	for i, port := range ports {
		fleet := fmt.Sprintf("fleet-%d", i)
		c.ecpctl(0, fleetYAML(t, port, upstream), "apply", "-f", "-", "--fleet", fleet)
		admins[fleet] = c.startEnvoy(bootstrap.Options{Proxy: fleet, Fleet: fleet, SotW: i%2 == 1}).Admin
	}
	testkit.Eventually(t, "routing", func() error { return c.route(ports, "demo") })
	testkit.Eventually(t, "all proxies are registered", func() error { return c.streams(4, "") })
	name := c.servedBy(t, "fleet-0")
	c.ecpctl(0, "", "cluster", "transfer", name)
	var leader int
	testkit.Until(t, name+" is the leader", func() bool {
		leader = c.leader()
		return c.nodes[leader].ID == name
	})

	pushed := func() (sum float64) {
		for i := range c.nodes {
			for _, typ := range []string{"cluster", "endpoints", "listener", "route"} {
				sum += c.metric(i, `ecp_xds_pushes_total{type="`+typ+`"}`)
			}
		}
		return sum
	}
	before := pushed()
	attempts := map[string]int{}
	for fleet, admin := range admins {
		attempts[fleet] = envoyStat(t, admin, xdsAttempts)
	}
	requests, stop := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	sending.Go(func() {
		for ; requests.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if err := c.route(ports, "demo"); err != nil {
				t.Errorf("a request failed: %v", err)
				return
			}
		}
	})
	out := c.ecpctl(0, "", "cluster", "drain", name, "--within", "1s", "--wait")
	if !strings.Contains(out, "has no streams") {
		t.Errorf("drain does not say that the node has no streams:\n%s", out)
	}
	testkit.Eventually(t, "the other nodes have all streams", func() error { return c.streams(4, name) })
	stop()
	for fleet, admin := range admins {
		if n := envoyStat(t, admin, xdsAttempts) - attempts[fleet]; n > len(c.nodes) || n == 0 && fleet == "fleet-0" {
			t.Errorf("%s made %d attempts to reconnect", fleet, n)
		}
	}
	if now := pushed(); now != before {
		t.Errorf("the nodes sent resources again: %v pushes before, %v after", before, now)
	}
	testkit.Until(t, "the drained node is no longer the leader", func() bool { return c.leader() != leader })
	resp, err := http.Get(c.urls[leader] + "/ready")
	if err != nil {
		t.Fatal(err)
	}
	text, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(text), "draining") {
		t.Errorf("/ready of the draining node: %s: %s", resp.Status, text)
	}
	c.says("draining", "cluster")
	c.ecpctl(0, "", "cluster", "undrain", name)
	testkit.Eventually(t, "the node is ready again", func() error { return get(c.urls[leader]+"/ready", &struct{}{}) })
}

// servedBy returns the node to which a proxy is connected.
func (c *cluster) servedBy(t testing.TB, id string) string {
	t.Helper()
	var row struct{ Streams []struct{ Node string } }
	if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/"+id, &row); err != nil || len(row.Streams) != 1 {
		t.Fatal(row, err)
	}
	return row.Streams[0].Node
}

// streams returns nil if all proxies are synced, want streams are open, and none of them
// is on the node without.
func (c *cluster) streams(want int, without string) error {
	var page struct {
		Items []struct {
			ID, Status, Sync string
			Streams          []struct{ Node string }
		}
	}
	if err := get(c.urls[0]+"/api/v1/tenants/default/proxies?search=envoy/", &page); err != nil {
		return err
	}
	n := 0
	for _, p := range page.Items {
		if p.Sync != "synced" {
			return fmt.Errorf("%s is %s", p.ID, p.Sync)
		}
		for _, s := range p.Streams {
			if s.Node == without {
				return errors.New(p.ID + " is still connected to " + without)
			}
			n++
		}
	}
	if n != want {
		return fmt.Errorf("%d streams, want %d", n, want)
	}
	return nil
}

// xdsAttempts counts the xDS streams that an Envoy has tried to open.
const xdsAttempts = "cluster.envoy_control_plane.upstream_rq_total"

// envoyStat returns the value of one of an Envoy's counters or gauges.
func envoyStat(t testing.TB, admin, name string) int {
	t.Helper()
	var page struct{ Stats []struct{ Value int } }
	if err := get("http://"+admin+"/stats?format=json&filter=^"+name+"$", &page); err != nil || len(page.Stats) == 0 {
		t.Fatalf("Envoy has no statistic %s: %v", name, err)
	}
	return page.Stats[0].Value
}

// BenchmarkReconnect measures the longest time for which an Envoy has no xDS stream after its node
// ends the stream, as it does when it drains or rebalances.
func BenchmarkReconnect(b *testing.B) {
	c := startCluster(b, 3, "")
	c.ecpctl(0, fleetYAML(b, freePorts(b, 1)[0], startUpstream(b, "demo")), "apply", "-f", "-", "--fleet", "edge")
	admin := c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"}).Admin
	var longest time.Duration
	for b.Loop() {
		testkit.Eventually(b, "the proxy is registered", func() error { return c.streams(1, "") })
		node, attempts := c.servedBy(b, "edge-1"), envoyStat(b, admin, xdsAttempts)
		c.ecpctl(0, "", "cluster", "drain", node, "--within", "1s")
		for connected := time.Now(); c.streams(1, node) != nil; time.Sleep(time.Millisecond) {
			if envoyStat(b, admin, "control_plane.connected_state") == 1 {
				connected = time.Now()
			}
			longest = max(longest, time.Since(connected))
		}
		if envoyStat(b, admin, xdsAttempts) == attempts {
			b.Fatal("the proxy did not reconnect")
		}
		c.ecpctl(0, "", "cluster", "undrain", node)
	}
	b.ReportMetric(float64(longest.Milliseconds()), "max-gap-ms")
}
