//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// report returns all rows of the metrics report for the last hour.
func (c *cluster) report(args ...string) []wire.ReportedMetric {
	c.t.Helper()
	var out wire.Report[wire.ReportedMetric]
	text := c.ecpctl(0, "", append([]string{"reports", "metrics", "--limit", "0", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		c.t.Fatalf("%v:\n%s", err, text)
	}
	return out.Items
}

// total returns the sum of the rows' values, for counters, and of their counts, for
// histograms.
func total(rows []wire.ReportedMetric) (value float64, count int64) {
	for _, r := range rows {
		value, count = value+r.Value, count+r.Count
	}
	return value, count
}

// Each version of Envoy sends its metrics to a node. The reports show the right number of
// requests, and how long each cluster took, although the names have dots.
func TestMetricsOfEnvoys(t *testing.T) {
	t.Parallel()
	database := local.TestDatabase(t)
	c := startCluster(t, 1, database, "--proxy-metrics-interval", "10s")
	upstream := startUpstream(t, "metrics")
	for i, envoy := range oldestAndNewest(t) {
		t.Run(envoy.version, func(t *testing.T) {
			c := c.in(t)
			port := freePorts(t, 1)[0]
			fleet := fmt.Sprintf("metrics-%d", i)
			dotted := strings.NewReplacer("type: EDS", "type: EDS\nalt_stat_name: web.example.com",
				"stat_prefix: web", "stat_prefix: all.paths")
			c.ecpctl(0, dotted.Replace(fleetYAML(t, port, upstream)), "apply", "-f", "-", "--fleet", fleet)
			c.launch(t, envoy.path, bootstrap.Options{Proxy: fleet, Fleet: fleet, MetricsInterval: time.Second}, nil)
			testkit.Eventually(t, "Envoy serves requests", func() error {
				status, _, err := request(port, "/")
				if err == nil && status != 200 {
					err = fmt.Errorf("status %d", status)
				}
				return err
			})
			testkit.Eventually(t, "Envoy sends metrics", func() error {
				if n := c.metric(0, "ecp_proxy_metrics_streams"); n != float64(1) {
					return fmt.Errorf("the node has %g metrics streams, want 1", n)
				}
				return nil
			})
			const requests = 50
			for range requests {
				if status, _, err := request(port, "/"); status != 200 {
					t.Fatal(status, err)
				}
			}
			testkit.Eventually(t, "all requests are reported", func() error {
				rows := c.report("http.downstream_rq_xx", "--fleet", fleet, "--labels", "envoy.http_conn_manager_prefix=edge,envoy.response_code_class=2")
				// Requests from before the first flush do not count.
				if up, _ := total(rows); up < requests || up > requests+20 {
					return fmt.Errorf("the report counts %g of %d requests: %+v", up, requests, rows)
				}
				return nil
			})
			// Envoy merges histograms before it reads counters, so the last request can be split
			// between two flushes.
			testkit.Eventually(t, "the response times and the site's history are reported", func() error {
				rows := c.report("cluster.upstream_rq_time", "--fleet", fleet, "--labels", "envoy.cluster_name=web.example.com")
				if _, n := total(rows); n < requests || rows[0].P99 == nil || *rows[0].P50 > *rows[0].P99 || rows[0].Kind != "histogram" {
					return fmt.Errorf("wrong report of response times for %d requests: %+v", n, rows)
				}
				rows = c.report("vhost.route.upstream_rq_xx", "--fleet", fleet, "--labels", "envoy.virtual_host=all,envoy.route=all.paths")
				if n, _ := total(rows); n < requests {
					return fmt.Errorf("the site's history counts %g of %d requests: %+v", n, requests, rows)
				}
				return nil
			})
			rows := c.report("server.live", "--proxy", fleet, "--group", "proxy")
			if len(rows) == 0 || rows[0].Value != 1 || rows[0].Kind != "gauge" || rows[0].Proxy != fleet {
				t.Errorf("wrong report of server.live: %+v", rows)
			}
			if rows := c.report("server.concurrency"); len(rows) != 0 { // not on the list of metrics to store
				t.Errorf("server.concurrency was stored: %+v", rows)
			}
		})
	}
	for _, reason := range []string{"too_large", "invalid", "series", "queue_full", "database"} {
		if n := c.metric(0, `ecp_proxy_metrics_dropped_total{reason="`+reason+`"}`); n != 0 {
			t.Errorf("the node dropped %g metrics, reason %s", n, reason)
		}
	}
}

// When a proxy moves to another node, only metrics since the last flush can be lost, and no
// request is counted twice.
func TestMetricsMoveBetweenNodes(t *testing.T) {
	t.Parallel()
	database := local.TestDatabase(t)
	c := startCluster(t, 3, database, "--proxy-metrics-interval", "10s")
	port, upstream := freePorts(t, 1)[0], startUpstream(t, "moves")
	c.ecpctl(0, fleetYAML(t, port, upstream), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p1", Fleet: "edge", MetricsInterval: time.Second})
	testkit.Eventually(t, "Envoy serves requests", func() error { _, _, err := request(port, "/"); return err })
	var served atomic.Int64
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
			}
			if status, _, err := request(port, "/"); err == nil && status == 200 {
				served.Add(1)
			}
		}
	}()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	written := func(nodes int) {
		t.Helper()
		testkit.Eventually(t, "the next node writes metrics", func() error {
			var n int
			err := conn.QueryRow(t.Context(), "SELECT count(DISTINCT node) FROM proxy_metrics WHERE proxy = 'p1'").Scan(&n)
			if err == nil && n < nodes {
				err = fmt.Errorf("%d nodes have written metrics, want %d", n, nodes)
			}
			return err
		})
	}
	for moves := 1; moves <= 2; moves++ {
		written(moves)
		for i, n := range c.nodes {
			if c.metric(i, "ecp_proxy_metrics_streams") > 0 {
				c.ecpctl(0, "", "cluster", "drain", n.ID)
				defer c.ecpctl(0, "", "cluster", "undrain", n.ID)
				break
			}
		}
	}
	written(3)
	close(stop)
	<-done
	time.Sleep(12 * time.Second) // one interval and one flush
	up, _ := total(c.report("http.downstream_rq_xx", "--fleet", "edge", "--labels", "envoy.http_conn_manager_prefix=edge,envoy.response_code_class=2"))
	all := float64(served.Load())
	t.Logf("the report counts %g of %g requests", up, all)
	if up > all+20 || up < all/2 {
		t.Errorf("the report counts %g requests, but there were %g", up, all)
	}
}
