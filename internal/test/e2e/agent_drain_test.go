//go:build full

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const healthURL = "http://127.0.0.1:8081/any/path"

// plainSite is a listener whose /healthz is a health_check filter, and whose other paths go to port 10082.
const plainSite = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: plain
address: {socket_address: {address: 127.0.0.1, port_value: 10090}}
filter_chains:
  - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: plain
          route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: plain, timeout: 0s}}]}]}
          http_filters:
            - name: envoy.filters.http.health_check
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.health_check.v3.HealthCheck
                pass_through_mode: false
                headers: [{name: ":path", string_match: {exact: /healthz}}]
            - name: envoy.filters.http.router
              typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: plain
load_assignment:
  cluster_name: plain
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 10082}}}}]}]
`

// haproxyConfig retries nothing, so a request that reaches a closed port fails. Port 8090 stands for the
// fleet's other machines.
const haproxyConfig = `
global
  nbthread 1
  maxconn 100
defaults
  mode http
  retries 0
  timeout connect 3m
  timeout client 3m
  timeout server 3m
listen edge
  bind 127.0.0.1:8000
  option httpchk
  server edge-1 127.0.0.1:10090 check port 8081 inter 200ms fall 2 rise 1
  server others 127.0.0.1:8090
`

// probe returns the status and body of a response on a new connection, or the error as text.
func probe(url string) string {
	resp, err := shopClient(false, false).Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, body)
}

func awaitProbe(t *testing.T, url, want string) {
	t.Helper()
	testkit.Eventually(t, url+" returns "+want, func() error {
		if got := probe(url); !strings.Contains(got, want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// keepProbing passes the responses of a URL to check, until the returned function is called.
func keepProbing(t *testing.T, url string, check func(response string)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var prober sync.WaitGroup
	prober.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			check(probe(url))
		}
	})
	t.Cleanup(prober.Wait)
	return func() {
		cancel()
		prober.Wait()
	}
}

func serveOn(t *testing.T, address string, handler http.HandlerFunc) {
	if _, err := launch.StartUpstream(address, handler); err != nil {
		t.Fatal(err)
	}
}

// joinWithHealthURL enrols the machine in a fleet, and starts its agent.
func (m *shopMachine) joinWithHealthURL(fleet, envoy, grace string) {
	m.t.Helper()
	token := strings.TrimSpace(m.ecpctl("", "join-tokens", "create", "edge", "--fleet", fleet))
	m.begin("join", token, "--id", "edge-1", "--envoy", envoy, "--envoy-arg=--concurrency=1",
		"--health-address", ":8081", "--health-grace", grace).wait(0, "Joined fleet "+fleet)
	m.startAgent()
}

// drain drains the fleet's only machine. The agent is restarted, so that it syncs immediately.
func (m *shopMachine) drain() {
	m.t.Helper()
	m.ecpctl("", "agents", "drain", "edge-1", "-m", "kernel update", "--force")
	m.crashAgent()
}

// shutDown runs the unit's ExecStop while systemd is in the given state.
func (m *shopMachine) shutDown(state string) {
	m.t.Helper()
	dir := m.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho "+state+"\nexit 1\n"), 0o700); err != nil {
		m.t.Fatal(err)
	}
	cmd := m.command("ecp-agent", "stop-at-shutdown", "--dir", m.dir)
	cmd.Env = append(os.Environ(), "PATH="+dir)
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "Stopped Envoy") != (state == "stopping") {
		m.t.Fatalf("%v: %s", err, out)
	}
}

func TestMaintenanceBehindLoadBalancer(t *testing.T) {
	t.Parallel()
	haproxy, err := local.FindDebian(t.Context(), "haproxy", "haproxy")
	if err != nil {
		t.Fatal(err)
	}
	m := newShopMachine(t)
	if m == nil {
		return
	}
	var throughEnvoy atomic.Int64
	serveOn(t, "127.0.0.1:10082", func(http.ResponseWriter, *http.Request) { throughEnvoy.Add(1) })
	serveOn(t, "127.0.0.1:8090", func(http.ResponseWriter, *http.Request) {})
	awaitTraffic := func() {
		t.Helper()
		before := throughEnvoy.Load()
		testkit.Until(t, "the machine gets traffic", func() bool { return throughEnvoy.Load() > before+5 })
	}
	m.apply(plainSite)
	m.joinWithHealthURL("edge", m.newest, "5s")
	awaitProbe(t, healthURL, "200 serving")
	m.await("the revision is cached", func(s shopStatus) bool { return s.Facts.Cache != nil })
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(haproxyConfig), 0o600); err != nil {
		t.Fatal(err)
	}
	balancer, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: haproxy, Args: []string{"-db", "-f", filepath.Join(dir, "haproxy.cfg")}, Dir: dir,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer balancer.Kill()
	awaitProbe(t, "http://127.0.0.1:8000/", "200 ")
	defer keepProbing(t, "http://127.0.0.1:8000/", func(response string) {
		if response != "200 " {
			t.Errorf("a request failed: %s", response)
		}
	})()
	awaitTraffic()

	t.Log("Stopping the unit leaves Envoy serving, but a reboot drains it and keeps its settings.")
	m.shutDown("running")
	m.addSetting("zone: east")
	m.shutDown("stopping")
	m.startAgent()
	awaitTraffic()
	m.begin("status").wait(0, "serving, at :8081", "The settings have changed")

	t.Log("A drained machine stays out of service across a reboot, even if no node is reachable.")
	m.drain()
	m.ecpctl("", "agents", "drain", "edge-1", "-m", "kernel update", "--wait")
	before := throughEnvoy.Load()
	m.node.Kill()
	m.shutDown("stopping")
	stop := keepProbing(t, "http://127.0.0.1:10090/healthz", func(response string) {
		if strings.HasPrefix(response, "200") {
			t.Error("the health_check filter of a drained machine succeeded")
		}
	})
	m.startAgent()
	awaitProbe(t, healthURL, "503 drained")
	m.startNode()
	if stop(); throughEnvoy.Load() != before {
		t.Error("the drained machine got traffic")
	}
	m.ecpctl("", "agents", "undrain", "edge-1", "--wait")
	awaitTraffic()

	t.Log("A restart with downtime, and a move to another fleet, fail no request either.")
	m.setMigration("0")
	m.begin("restart", "--allow-downtime", "--bake", "0").wait(0, "Failing the health URL", "is now active")
	awaitTraffic()
	m.ecpctl("", "create", "fleet", "internal")
	m.ecpctl(plainSite, "apply", "--fleet", "internal", "-f", "-")
	leave := m.begin("leave")
	testkit.Until(t, "the health URL fails", func() bool { return !strings.HasPrefix(probe(healthURL), "200") })
	_ = leave.cmd.Process.Signal(syscall.SIGHUP) // Closing the terminal cancels nothing.
	leave.wait(0, "Failing the health URL", "Removed edge-1")
	m.joinWithHealthURL("internal", m.newest, "5s")
	awaitTraffic()
}

func TestHealthURL(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	arrived, release := make(chan struct{}), make(chan struct{})
	serveOn(t, "127.0.0.1:10082", func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-release
		}
	})
	m.setMigration("1")
	m.apply(plainSite)
	m.joinWithHealthURL("edge", m.oldest, "0s")
	awaitProbe(t, healthURL, "200 serving")
	m.await("the revision is cached", func(s shopStatus) bool { return s.Facts.Cache != nil })

	t.Log("A check may start with a PROXY header.")
	check, err := net.Dial("tcp", "127.0.0.1:8081")
	if err != nil {
		t.Fatal(err)
	}
	defer check.Close()
	fmt.Fprint(check, "PROXY TCP4 192.0.2.1 192.0.2.2 1234 8081\r\nGET / HTTP/1.0\r\n\r\n")
	if status, err := bufio.NewReader(check).ReadString('\n'); !strings.Contains(status, " 200 ") {
		t.Errorf("got %q: %v", status, err)
	}

	t.Log("The URL stays good during an overlapping restart, and without an agent.")
	stop := keepProbing(t, healthURL, func(response string) {
		if response != "200 serving\n" {
			t.Errorf("a health check failed: %s", response)
		}
	})
	m.begin("restart", "--bake", "1s").wait(0, "is now active")
	m.crashAgent()
	envoy := m.await("one Envoy is left", shopStatus.live).envoy("active")
	stop()

	t.Log("After a crash, it is bad for as long as a listener's port is taken.")
	m.agent.Kill()
	envoy.signal(t, syscall.SIGKILL)
	var squatter net.Listener
	testkit.Eventually(t, "the port is free", func() (err error) {
		squatter, err = net.Listen("tcp", "127.0.0.1:10090")
		return err
	})
	m.startAgent()
	awaitProbe(t, healthURL, "503 starting: Envoy rejected a listener")
	squatter.Close()
	awaitProbe(t, healthURL, "200 serving")
	if got := probe("http://127.0.0.1:10090/"); got != "200 " {
		t.Fatalf("the health URL is good, but the site returns %s", got)
	}

	t.Log("A request keeps the machine draining. Health checks and an idle connection do not.")
	idle, err := net.Dial("tcp", "127.0.0.1:10090")
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	fmt.Fprint(idle, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	if _, err := bufio.NewReader(idle).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	slow := make(chan string, 1)
	go func() { slow <- probe("http://127.0.0.1:10090/slow") }()
	<-arrived
	m.drain()
	awaitProbe(t, "http://127.0.0.1:10090/healthz", "503")
	defer keepProbing(t, healthURL, func(string) {})()
	defer keepProbing(t, "http://127.0.0.1:10090/healthz", func(string) {})()
	m.await("the request is counted", func(s shopStatus) bool { return s.Facts.Health.State == "draining" && s.Facts.Health.InFlight == 1 })
	if close(release); <-slow != "200 " {
		t.Error("the slow request failed")
	}
	m.ecpctl("", "agents", "drain", "edge-1", "-m", "again", "--wait")
	if top := m.ecpctl("", "top", "--fleet", "edge", "-o", "json"); strings.Contains(top, "ecp_agent") {
		t.Errorf("live traffic shows the health URL: %s", top)
	}

	t.Log("A restart keeps the machine drained, and the idle connection does not hold up a stop.")
	stop = keepProbing(t, healthURL, func(response string) {
		if response != "503 drained\n" {
			t.Errorf("a drained machine returns %s", response)
		}
	})
	restart := m.begin("restart", "--bake", "0")
	m.await("the previous Envoy drains", func(s shopStatus) bool { return s.envoy("draining").PID != 0 })
	stop()
	_ = restart.cmd.Process.Kill() // It would wait for the idle connection.
	restart.wait(0)
	m.begin("stop", "--drain-time", "24h").wait(0, "Stopped Envoy")

	t.Log("A machine that was stopped cleanly needs no further report to be drained.")
	m.ecpctl("", "agents", "undrain", "edge-1")
	m.ecpctl("", "agents", "drain", "edge-1", "-m", "stopped", "--force", "--wait=1m")
}
