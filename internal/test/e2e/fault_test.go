package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// send sends a JSON request and returns the status and the body of the response.
func send(method, url, body string) (int, string, error) {
	req, err := http.NewRequest(method, url, io.NopCloser(strings.NewReader(body)))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	return do(req)
}

func put(t *testing.T, url, body string) {
	t.Helper()
	status, answer, err := send(http.MethodPut, url, body)
	if err != nil || status/100 != 2 {
		t.Fatalf("PUT %s: %d %s %v", url, status, answer, err)
	}
}

// metric returns the value of one of a node's metrics, 0 if it does not exist.
func (c *cluster) metric(node int, name string) float64 {
	c.t.Helper()
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", c.nodes[node].Ports.Metrics))
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			if err != nil {
				c.t.Fatal(err)
			}
			return v
		}
	}
	return 0
}

// writer writes increasing numbers to a label of a fleet, and remembers the last number
// that was acknowledged.
type writer struct {
	c    *cluster
	last atomic.Int64
}

// write sends the next number to one node, without a retry.
func (w *writer) write(node int) error {
	n := w.last.Load() + 1
	status, answer, err := send(http.MethodPut, w.c.urls[node]+"/api/v1/tenants/default/fleets/edge",
		fmt.Sprintf(`{"labels": {"n": "%d"}}`, n))
	if err != nil {
		return err
	}
	if status/100 != 2 {
		return fmt.Errorf("%d: %s", status, answer)
	}
	w.last.Store(n)
	return nil
}

// check returns nil if every node has the last acknowledged number, or the next one, whose
// write may have succeeded without an answer.
func (w *writer) check() error {
	for i, n := range w.c.nodes {
		var fleet struct{ Labels map[string]string }
		if err := get(w.c.urls[i]+"/api/v1/tenants/default/fleets/edge", &fleet); err != nil {
			return err
		}
		got, _ := strconv.ParseInt(fleet.Labels["n"], 10, 64)
		if last := w.last.Load(); got != last && got != last+1 {
			return fmt.Errorf("%s has number %d, but %d was acknowledged", n.ID, got, last)
		}
	}
	return nil
}

func TestNodesAreKilled(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, local.TestDatabase(t))
	port := freePorts(t, 1)[0]
	c.ecpctl(0, fleetYAML(t, port, startUpstream(t, "demo")), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "edge"})
	testkit.Eventually(t, "routing", func() error { return routed(port, "/", "demo") })
	w := &writer{c: c}
	for i := range 30 {
		if err := w.write(i % 3); err != nil {
			t.Fatal(err)
		}
	}

	// Envoy must answer every request while the leader is killed and started again.
	ctx, cancel := context.WithCancel(t.Context())
	var served, failed atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := routed(port, "/", "demo"); err != nil {
				t.Errorf("a request failed: %v", err)
				failed.Add(1)
			}
			served.Add(1)
			time.Sleep(5 * time.Millisecond)
		}
	}()
	leader := c.leader()
	start := time.Now()
	c.nodes[leader].Kill()
	other := (leader + 1) % 3
	testkit.Eventually(t, "a write after the leader's death", func() error { return w.write(other) })
	t.Logf("the next write was acknowledged %s after the leader's death", time.Since(start))
	c.start()
	testkit.Eventually(t, "the killed node catches up", w.check)
	cancel()
	<-done
	t.Logf("%d requests through Envoy, %d failed", served.Load(), failed.Load())

	// All nodes are killed at once. After the restart they must have all acknowledged writes.
	for i := range 20 {
		if err := w.write(i % 3); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, n := range c.nodes {
		<-n.Done()
	}
	c.start()
	testkit.Eventually(t, "all nodes have the last write", w.check)
	testkit.Eventually(t, "a write after the restart", func() error { return w.write(0) })
	c.archivedOnce()
}

// archivedOnce waits until Postgres has every event exactly once.
func (c *cluster) archivedOnce() {
	c.t.Helper()
	testkit.Eventually(c.t, "all events are archived", func() error {
		return local.ArchivedOnce(c.t.Context(), c.urls[0], c.database)
	})
}

func TestSingleNodeWithoutDatabase(t *testing.T) {
	t.Parallel()
	start := time.Now()
	c := startCluster(t, 1, "")
	t.Logf("ready after %s, %.1f MB resident", time.Since(start), c.metric(0, "process_resident_memory_bytes")/1e6)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", `{}`)
	var page struct {
		Source string
		Items  []struct{ Kind string }
	}
	if err := get(c.urls[0]+"/api/v1/tenants/default/history", &page); err != nil {
		t.Fatal(err)
	}
	if page.Source != "memory" || len(page.Items) != 1 || page.Items[0].Kind != "fleet_put" {
		t.Fatalf("history %+v", page)
	}
}
