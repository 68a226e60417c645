//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// outages is a fleet with one Envoy, whose sites are named NAME.test.
type outages struct {
	*cluster

	port int
}

func (o outages) expose(name string, args ...string) {
	o.t.Helper()
	o.ecpctl(0, "", append([]string{
		"expose", name + ".test", "--no-tls", "--fleet", "edge", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(o.port), "--wait=false",
	}, args...)...)
}

func (o outages) visit(name, path string) int {
	req, _ := http.NewRequestWithContext(o.t.Context(), http.MethodGet, "http://"+launch.Loopback(o.port)+path, http.NoBody)
	req.Host = name + ".test"
	status, _, _ := do(req)
	return status
}

func (o outages) site(node int, name string) (s wire.Site) {
	o.t.Helper()
	testkit.Eventually(o.t, "site "+name, func() error {
		return get(o.urls[node]+"/api/v1/tenants/default/fleets/edge/sites/"+name+".test", &s)
	})
	return s
}

// row compares a site's health and reason with a pattern.
func (o outages) row(node int, name, pattern string) error {
	x := o.site(node, name).Traffic
	if text := x.Health + ": " + x.Reason; !regexp.MustCompile(pattern).MatchString(text) {
		return fmt.Errorf("node %d shows %s as %q", node, name, text)
	}
	return nil
}

func (o outages) awaitRow(node int, name, pattern string) {
	o.t.Helper()
	testkit.Eventually(o.t, pattern, func() error { return o.row(node, name, pattern) })
}

func (o outages) awaitDown(want int) {
	o.t.Helper()
	began := time.Now()
	testkit.Until(o.t, fmt.Sprint(want, " sites are down"), func() bool {
		return o.metric(o.leader(), `ecp_fleet_failing_sites{fleet="edge",tenant="default"}`) == float64(want)
	})
	o.t.Logf("%d sites are down after %s", want, time.Since(began))
}

// None of these outages has the ten errors after a success that raise an alarm without a probe.
func TestOutagesWithoutAChange(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	ports := freePorts(t, 2)
	o := outages{startCluster(t, 3, "", "--proxy-grace", "1s"), ports[0]}
	var repaired atomic.Bool
	var needless atomic.Int32
	application := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/wp-admin":
			w.WriteHeader(http.StatusNotFound)
		case r.Host == "scanned.test", r.Host == "closed.test", r.Host == "idle.test":
			needless.Add(1)
		case repaired.Load():
		case r.Host == "hanging.test":
			<-r.Context().Done()
		case r.Host == "quiet.test", r.Host == "provoked.test" && (r.URL.Path != "/" || r.Method == http.MethodHead):
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	server := httptest.NewServer(application)
	t.Cleanup(server.Close)
	backend, dead := server.Listener.Addr().String(), launch.Loopback(ports[1])
	page := filepath.Join(t.TempDir(), "page.html")
	if err := os.WriteFile(page, []byte("Back soon"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"hanging", "quiet", "scanned", "provoked", "idle"} {
		o.expose(name, backend)
	}
	o.expose("rebooted", dead)
	o.expose("shop", backend, "--path", "/api="+dead)
	o.expose("moved", backend, "--path", "/a=127.0.0.1:1", "--path", "/b="+backend)
	o.expose("closed", backend, "--maintenance", page)
	options := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second}
	envoy := o.startEnvoy(options)
	testkit.Until(t, "Envoy serves", func() bool { return o.visit("closed", "/") == http.StatusServiceUnavailable })
	o.awaitRow(0, "idle", "^idle")

	for range 3 { // fewer could be impatient visitors of a slow page
		go o.visit("hanging", "/")
	}
	o.visit("rebooted", "/")
	o.visit("quiet", "/")
	o.visit("provoked", "/crash")
	o.visit("moved", "/a")
	for range 3 {
		for _, path := range []string{"/", "/", "/", "/api"} {
			o.visit("shop", path)
			o.visit("scanned", "/wp-admin")
			o.visit("closed", path)
		}
	}
	causes := map[string]string{
		"hanging":  "did not respond in time",
		"rebooted": "^failing.*" + dead + " refused the connection",
		"quiet":    "^failing.*responds with 500",
		"shop":     "/api.*" + dead + " refused the connection",
	}
	o.awaitDown(len(causes) + 1)
	for node := range o.nodes {
		for name, cause := range causes {
			o.awaitRow(node, name, cause)
		}
	}

	// The next path takes the position of a removed one, but neither its figures nor its problem.
	o.expose("moved", "--without", "path=/a", "--wait")
	o.awaitDown(len(causes))
	for _, r := range o.site(o.leader(), "moved").Rules {
		if r.Traffic.Requests+r.Traffic.LoggedFailures > 0 {
			t.Errorf("%s has had no request, but shows %+v", r.Match, r.Traffic)
		}
	}
	testkit.Until(t, "the path's own requests count", func() bool {
		o.visit("moved", "/b")
		return o.row(0, "moved", "^healthy") == nil
	})

	o.nodes[o.leader()].Kill()
	o.start()
	o.awaitDown(len(causes))
	for node := range o.nodes {
		for name, cause := range causes {
			// The metrics can be lost with the leader, but the cause must remain.
			cause = strings.Replace(cause, "^failing", "^(failing|no_data)", 1)
			if err := o.row(node, name, cause); err != nil {
				t.Errorf("after the election, %v", err)
			}
		}
	}

	repaired.Store(true)
	restarted := &httptest.Server{Listener: occupy(t, dead), Config: &http.Server{Handler: application}}
	restarted.Start()
	t.Cleanup(restarted.Close)
	o.awaitDown(0)
	if n := needless.Load(); n > 0 {
		t.Errorf("sites without failures got %d probes", n)
	}

	if err := envoy.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.awaitRow(0, "idle", "^no_data: no proxy is connected: all of the fleet's proxies are gone")
	defer occupy(t, launch.Loopback(o.port)).Close()
	o.startEnvoy(options)
	o.awaitRow(0, "idle", "^failing: the only proxy rejects listener .*cannot bind")
}
