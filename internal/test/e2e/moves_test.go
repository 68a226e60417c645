//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// moves returns how often each case moves its route, and how long its delivery may take with
// stable streams. `make soak` sets a higher count and allows only a second.
func moves(t *testing.T) (count int, slowest time.Duration) {
	text := os.Getenv("ECP_SOAK_MOVES")
	if text == "" {
		return 20, 10 * time.Second
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("ECP_SOAK_MOVES=%s is not a positive number", text)
	}
	return n, time.Second
}

// TestNoRequestFailsWhileRoutesMove sends requests while change sets move a route to a new
// cluster and delete the old one, again and again. It runs with stable xDS streams and with
// streams that are cut at random.
func TestNoRequestFailsWhileRoutesMove(t *testing.T) {
	c := startCluster(t, 3, "")
	count, slowest := moves(t)
	upstreams := [2]int{startUpstream(t, "even"), startUpstream(t, "odd")}
	for _, protocol := range []string{"delta", "sotw"} {
		for _, streams := range []string{"whole", "cut"} {
			t.Run(protocol+"-"+streams, func(t *testing.T) {
				t.Parallel()
				m := &mover{cluster: c.in(t), fleet: "move-" + protocol + "-" + streams, port: freePorts(t, 1)[0], upstreams: upstreams}
				o := bootstrap.Options{Proxy: m.fleet, Fleet: m.fleet, SotW: protocol == "sotw"}
				var cuts func() int64
				if streams == "cut" {
					address, total := startCutter(t, c.nodes)
					o.XDS, cuts = []string{address}, total
				}
				m.move(0)
				m.launch(t, "", o, nil)
				testkit.Eventually(t, "routing", func() error { return routed(m.port, "/", "even") })
				load := startLoad(t, m.port)
				worst := time.Duration(0)
				for step := 1; step <= count; step++ {
					worst = max(worst, m.move(step))
					if err := routed(m.port, "/", []string{"even", "odd"}[step%2]); err != nil {
						t.Fatalf("step %d: %v", step, err)
					}
				}
				if streams == "whole" && worst > slowest {
					t.Errorf("the delivery of a change took %s, want at most %s", worst, slowest)
				}
				requests, failed := load()
				if len(failed) > 0 {
					t.Errorf("%d of %d requests failed, the first one with: %s", len(failed), requests, failed[0])
				}
				t.Logf("%d requests, %d changes, the slowest took %s", requests, count, worst)
				if cuts != nil {
					t.Logf("%d streams were cut", cuts())
					if cuts() == 0 {
						t.Error("no stream was cut")
					}
				}
			})
		}
	}
}

// mover moves the only route of a fleet from cluster to cluster.
type mover struct {
	*cluster
	fleet     string
	port      int
	upstreams [2]int
}

// move creates the cluster of a step with its endpoints, moves the route to it and deletes
// the cluster before. Except in step 0 it waits until the proxy has the change, and returns the
// length of that wait, which excludes the writes.
func (m *mover) move(step int) time.Duration {
	m.t.Helper()
	ctx := m.t.Context()
	node := m.urls[step%len(m.urls)]
	// The client repeats a write that an election has interrupted.
	api, err := client.New(client.Options{Servers: []string{node}, RetryFor: testkit.Patience})
	m.check(err)
	defer api.Close()
	name := func(step int) string { return fmt.Sprintf("%s-%d", m.fleet, step) }
	_, err = api.PutEndpoints(ctx, name(step), fmt.Appendf(nil,
		`{"cluster_name": %q, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"socket_address": {"address": "127.0.0.1", "port_value": %d}}}}]}]}`,
		name(step), m.upstreams[step%2]))
	m.check(err)
	gone := ""
	if step == 0 {
		m.ecpctl(0, httpListener("edge", m.port, adsSource, "router.v3.Router"), "apply", "-f", "-", "--fleet", m.fleet)
	} else {
		gone = fmt.Sprintf(`{"type": "cluster", "name": %q}`, name(step-1))
	}
	var change wire.ChangeSet
	m.check(json.Unmarshal(fmt.Appendf(nil, movedRoute, name(step), gone), &change))
	made, err := api.Change(ctx, m.fleet, change, client.ChangeOptions{})
	m.check(err)
	if step == 0 {
		return 0
	}
	written := time.Now()
	testkit.Eventually(m.t, "the proxy has the change", func() error {
		var status struct{ Proxies struct{ Synced int } }
		err := get(fmt.Sprintf("%s/api/v1/tenants/default/fleets/%s/status?revision=%d", node, m.fleet, made.Revision), &status)
		if err == nil && status.Proxies.Synced != 1 {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
	delivery := time.Since(written)
	_, err = api.DeleteEndpoints(ctx, name(step-1), true) // forced, because the stable revision still names them
	m.check(err)
	return delivery
}

func (m *mover) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

const movedRoute = `{"upsert": [
  {"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "%[1]s", "type": "EDS", "connect_timeout": "5s",
   "eds_cluster_config": {"eds_config": {"ads": {}, "resource_api_version": "V3"}}},
  {"@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration", "name": "edge",
   "virtual_hosts": [{"name": "all", "domains": ["*"], "routes": [{"match": {"prefix": "/"}, "route": {"cluster": "%[1]s"}}]}]}
 ], "delete": [%[2]s]}`

// startLoad sends requests until the returned function is called. That function returns the
// number of requests and the errors.
func startLoad(t *testing.T, port int) func() (int64, []string) {
	return startVisits(t, func(client *http.Client) error { return loaded(client, port) })
}

// startVisits is like startLoad, with a function that sends the requests and checks the responses.
func startVisits(t *testing.T, visit func(*http.Client) error) func() (int64, []string) {
	var (
		group    sync.WaitGroup
		requests atomic.Int64
		mu       sync.Mutex
		failed   []string
	)
	done := make(chan struct{})
	stop := sync.OnceFunc(func() { close(done); group.Wait() })
	t.Cleanup(stop)
	for range 2 {
		group.Go(func() {
			client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{}}
			defer client.CloseIdleConnections()
			for {
				select {
				case <-done:
					return
				case <-time.After(2 * time.Millisecond):
				}
				requests.Add(1)
				if err := visit(client); err != nil {
					mu.Lock()
					failed = append(failed, time.Now().Format("15:04:05.000 ")+err.Error())
					mu.Unlock()
				}
			}
		})
	}
	return func() (int64, []string) {
		stop()
		return requests.Load(), failed
	}
}

func loaded(client *http.Client, port int) error {
	resp, err := client.Get("http://127.0.0.1:" + strconv.Itoa(port) + "/load")
	if err != nil {
		return err
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%d %s", resp.StatusCode, body)
	}
	return err
}
