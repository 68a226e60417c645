//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// outage is a fleet of real Envoys that share one port, and a stream of requests through them.
type outage struct {
	*cluster
	port, upstream int
	good           string
	proxies        []*supervised
	failed, sent   atomic.Int64
}

// supervised is an Envoy that is started again when it ends, as an init system does it.
type supervised struct {
	id  string
	mu  sync.Mutex
	now *launch.Envoy
}

func (s *supervised) envoy() *launch.Envoy {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

// supervise starts an Envoy and restarts it until the test ends.
func (o *outage) supervise(id, bin string) *supervised {
	o.t.Helper()
	var nodes []string
	for _, n := range o.nodes {
		nodes = append(nodes, n.XDS())
	}
	text, err := bootstrap.Envoy(bootstrap.Options{Proxy: id, Fleet: "edge", XDS: nodes, MetricsInterval: time.Second})
	if err != nil {
		o.t.Fatal(err)
	}
	return o.superviseWith(id, launch.EnvoyOptions{Bin: bin, Bootstrap: text, Dir: o.t.TempDir()})
}

// superviseWith is like supervise for any bootstrap.
func (o *outage) superviseWith(id string, options launch.EnvoyOptions) *supervised {
	o.t.Helper()
	s := &supervised{id: id}
	var err error
	if s.now, err = launch.StartEnvoy(o.t.Context(), options); err != nil {
		o.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-ctx.Done():
				_ = s.envoy().Stop(context.Background())
				return
			case <-s.envoy().Done():
			}
			again, err := launch.StartEnvoy(ctx, options)
			if err != nil {
				// The test has ended, or Envoy has crashed again before its admin interface responded.
				time.Sleep(100 * time.Millisecond) // paces the restarts
				continue
			}
			s.mu.Lock()
			s.now = again
			s.mu.Unlock()
		}
	}()
	o.t.Cleanup(func() {
		cancel()
		<-done
	})
	o.proxies = append(o.proxies, s)
	return s
}

// startOutage starts a cluster with a fleet of real and simulated proxies, and keeps sending requests to the real ones.
func startOutage(t *testing.T, proxies, simulated int) *outage {
	// After a drain, rebalancing reconnects hundreds of proxies. On a busy machine, more of them
	// would be pending at any moment than a rollout tolerates.
	c := startCluster(t, 3, "", "--xds-balance", "off")
	o := &outage{cluster: c, port: freePorts(t, 1)[0], upstream: startUpstream(t, "demo")}
	o.good = fleetYAML(t, o.port, o.upstream)
	o.ecpctl(0, o.good, "apply", "-f", "-", "--fleet", "edge")
	o.simulate(simulated)
	for n := range proxies {
		o.supervise(fmt.Sprintf("edge-%02d", n), "")
	}
	o.serves(proxies)
	testkit.Eventually(t, "the first revision is stable", func() error { return o.state("Healthy") })
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(5 * time.Millisecond):
			}
			o.sent.Add(1)
			if err := o.request(); err != nil {
				o.failed.Add(1)
				t.Logf("a request: %v", err)
			}
		}
	}()
	t.Cleanup(func() {
		close(stop)
		<-done
	})
	return o
}

// simulate adds proxies to the fleet that accept everything, and waits until they are connected.
func (o *outage) simulate(proxies int) {
	o.t.Helper()
	var live atomic.Int64
	var running sync.WaitGroup
	o.t.Cleanup(running.Wait)
	for i := range proxies {
		h := &hopper{node: &corev3.Node{Id: fmt.Sprintf("simulated-%04d", i), Cluster: "edge"}, has: map[string]string{}}
		for n := range o.nodes {
			h.nodes = append(h.nodes, o.nodes[(n+i)%len(o.nodes)].XDS())
		}
		running.Go(func() { h.run(o.t.Context(), &live) })
	}
	testkit.Until(o.t, "the simulated proxies are connected", func() bool { return int(live.Load()) == proxies })
}

// request sends a request over a new connection, so that each proxy has its share.
func (o *outage) request() error {
	req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", o.port), http.NoBody)
	if err != nil {
		return err
	}
	req.Close = true
	status, body, err := do(req)
	if err == nil && (status != http.StatusOK || !strings.Contains(body, "demo")) {
		err = fmt.Errorf("%d: %s", status, body)
	}
	return err
}

func (o *outage) revision() (n int) {
	o.t.Helper()
	var f struct{ Revision int }
	if err := get(o.urls[0]+"/api/v1/tenants/default/fleets/edge", &f); err != nil {
		o.t.Fatal(err)
	}
	return f.Revision
}

// serves waits until so many Envoys have the fleet's listener, and the cluster says that they are synced.
func (o *outage) serves(proxies int) {
	o.t.Helper()
	testkit.Eventually(o.t, fmt.Sprint(proxies, " proxies serve"), func() error {
		for _, p := range o.proxies {
			if text := p.admin("/listeners"); !strings.Contains(text, strconv.Itoa(o.port)) {
				return fmt.Errorf("%s has the listeners %q", p.id, text)
			}
		}
		return o.streams(proxies, "")
	})
}

// admin returns what the admin interface of the Envoy answers, empty if it does not.
func (s *supervised) admin(path string) string {
	web := http.Client{Timeout: 5 * time.Second}
	resp, err := web.Get("http://" + s.envoy().Admin + path)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

// proxiesWith returns the number of Envoys on which a counter is not zero.
func (o *outage) proxiesWith(counter string) (n int) {
	o.t.Helper()
	for _, p := range o.proxies {
		var line string
		testkit.Until(o.t, p.id+" reports "+counter, func() bool {
			line = p.admin("/stats?filter=^" + counter + "$")
			return line != ""
		})
		if !strings.Contains(line, ": 0") {
			o.t.Logf("%s: %s", p.id, line)
			n++
		}
	}
	return n
}

// TestRejectedChangeStopsAtTheFirstProxy is like Stripe's outage and Envoy Gateway's #9198: a listener
// that Envoy rejects. One proxy of each build tries it, no request fails, and a new proxy serves.
func TestRejectedChangeStopsAtTheFirstProxy(t *testing.T) {
	t.Parallel()
	o := startOutage(t, 6, 2000)
	old := o.supervise("old", envoys(t)[0].path)
	o.serves(7)
	bad := httpListener("bad", freePorts(t, 1)[0], adsSource, "cors.v3.Cors")
	if out := o.ecpctl(4, bad, "apply", "-f", "-", "--fleet", "edge", "--wait=5m"); !strings.Contains(out, "terminal filter") {
		t.Errorf("apply does not say why:\n%s", out)
	}
	// One proxy can send several NACKs, because its node resends the listener until the rollback.
	if n := o.proxiesWith("listener_manager.lds.update_rejected"); n < 1 || n > 2 {
		t.Errorf("%v proxies of two builds have rejected it", n)
	}
	if old.envoy() == nil || o.revision() != 3 {
		t.Errorf("the fleet is at revision %d", o.revision())
	}
	o.supervise("new", "")
	o.serves(8)
	if out := o.ecpctl(4, bad, "apply", "-f", "-", "--fleet", "edge", "--wait=5m"); !strings.Contains(out, "terminal filter") {
		t.Errorf("the same change again:\n%s", out)
	}
	if o.revision() != 3 {
		t.Error("the same change was tried again")
	}
	if o.failed.Load() > 0 || o.sent.Load() == 0 {
		t.Errorf("%d of %d requests failed", o.failed.Load(), o.sent.Load())
	}
}

// TestFailingRouteStopsInTheFirstStep is like Google Cloud's outage: a route that is valid, and answers 503.
// The metrics of the only proxy that has it stop the rollout.
func TestFailingRouteStopsInTheFirstStep(t *testing.T) {
	t.Parallel()
	o := startOutage(t, 4, 0)
	broken := strings.Replace(o.good, "route: {cluster: web, timeout: 15s, retry_policy: {retry_on: connect-failure, num_retries: 3}}", "direct_response: {status: 503}", 1)
	if out := o.ecpctl(4, broken, "apply", "-f", "-", "--fleet", "edge", "--strategy", "canary", "--wait=5m"); !strings.Contains(out, "requests failed") {
		t.Errorf("apply does not say why:\n%s", out)
	}
	if had := o.proxiesWith("http.edge.downstream_rq_5xx"); had != 1 {
		t.Errorf("%d proxies answered 503", had)
	}
	testkit.Eventually(t, "the fleet has gone back", func() error {
		for range 50 {
			if err := o.request(); err != nil {
				return err
			}
		}
		return nil
	})
}

// TestCrashingChangeIsTakenBack is like the outage of Azure Front Door: proxies accept a change, and crash
// when they have had it for a while. The fleet goes back by itself, and they serve again.
func TestCrashingChangeIsTakenBack(t *testing.T) {
	t.Parallel()
	o := startOutage(t, 10, 2000)
	// Neither change may become stable before the restarts that follow it, which can take minutes.
	put(t, o.urls[0]+"/api/v1/tenants/default/fleets/edge",
		`{"settings": {"strategy": {"steps": [{"proxies": 1, "per": "build"}, {"percent": 100}], "bake": "1h"}}}`)
	// One restart and a drained node are no trouble.
	marked := strings.Replace(o.good, "name: edge\nvirtual_hosts", "name: edge\nresponse_headers_to_add: [{header: {key: x-good, value: 'yes'}}]\nvirtual_hosts", 1)
	o.ecpctl(0, marked, "apply", "-f", "-", "--fleet", "edge", "--wait=5m")
	o.proxies[0].envoy().Kill()
	o.ecpctl(0, "", "cluster", "drain", o.nodes[1].ID, "--within", "1s", "--wait")
	o.ecpctl(0, "", "cluster", "undrain", o.nodes[1].ID)
	o.serves(10)
	if n := o.revision(); n != 2 {
		t.Fatalf("the fleet is at revision %d", n)
	}

	crashing := strings.Replace(marked, "x-good", "x-crash", 1)
	o.ecpctl(0, crashing, "apply", "-f", "-", "--fleet", "edge", "--wait=5m")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watching sync.WaitGroup
	for _, p := range o.proxies {
		watching.Go(func() { crashAfter(ctx, p, "x-crash", 5*time.Second) })
	}
	// The simulated proxies run the change steadily, so the leader first tries the others without it.
	api, err := client.New(client.Options{Servers: o.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	isJudged := func(p wire.Proxy) bool { return roleOf(p) != "" || o.state("Degraded") == nil }
	for _, p := range o.proxies {
		awaitProxy(t, api, p.id, "has a role", isJudged)
	}
	skipHalfOfHold()
	testkit.Eventually(t, "the fleet goes back", func() error { return o.state("Degraded") })
	o.serves(10)
	testkit.Eventually(t, "all have the configuration from before", func() error {
		for _, p := range o.proxies {
			if dump := p.admin("/config_dump"); dump == "" || strings.Contains(dump, "x-crash") {
				return errors.New(p.id + " has the change still")
			}
		}
		return nil
	})
	cancel()
	watching.Wait()
	if err := routed(o.port, "/", "demo"); err != nil {
		t.Error(err)
	}
}

// crashAfter kills an Envoy whenever it has had a configuration with a text for a time.
func crashAfter(ctx context.Context, p *supervised, text string, after time.Duration) {
	var since time.Time
	for ctx.Err() == nil {
		switch has := strings.Contains(p.admin("/config_dump?resource=dynamic_route_configs"), text); {
		case !has:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > after:
			p.envoy().Kill()
			since = time.Time{}
		}
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// TestBusyFleet changes a fleet all the time. Each change reaches all proxies, and the stable revision follows.
func TestBusyFleet(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	o := startOutage(t, 4, 2000)
	for n := range 30 {
		next := strings.Replace(o.good, "name: edge\nvirtual_hosts", fmt.Sprintf("name: edge\nresponse_headers_to_add: [{header: {key: x-n, value: '%d'}}]\nvirtual_hosts", n), 1)
		o.ecpctl(0, next, "apply", "-f", "-", "--fleet", "edge", "--wait=5m")
	}
	if o.failed.Load() > 0 {
		t.Errorf("%d of %d requests failed", o.failed.Load(), o.sent.Load())
	}
	if n := o.revision(); n != 31 {
		t.Errorf("the fleet is at revision %d", n)
	}
}
