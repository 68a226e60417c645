//go:build full

package faults

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/load"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Real Envoys leave a node that is cut off or has a full disk. With ECP_FAULTS_FOR, they must do so
// within 30 seconds, and the test also covers a lost quorum and a proxy that knows only one node.
func TestFaultsLeaveNoProxyStale(t *testing.T) {
	_, length, dir := settings(t)
	steps := history.NewTrace()
	t.Cleanup(func() { keep(t, steps, dir, 0) })
	f := &fleet{cluster: startCluster(t, dir, steps), soak: length > 0}
	f.change(0)
	balanced := []string{f.roundRobin()}
	f.start(bootstrap.Options{Proxy: "delta", XDS: balanced})
	f.start(bootstrap.Options{Proxy: "sotw", XDS: balanced, SotW: true})
	f.start(bootstrap.Options{Proxy: "third", XDS: balanced})
	f.start(bootstrap.Options{Proxy: "direct", XDS: []string{f.xds(0), f.xds(1), f.xds(2)}})
	f.change(0, "--wait")
	f.awaitStreams(0, 1, 2)

	sick := f.busiest()
	f.must(f.net.cut(func(a, b int) bool { return a == sick || b == sick }))
	f.leaves(sick, "cut off")
	f.must(errors.Join(f.net.heal(), f.steady()))

	sick = f.busiest()
	f.must(f.fill(sick))
	f.useUpReserve(sick)
	f.leaves(sick, "full disk")
	f.must(f.empty(sick))
	if f.soak {
		f.must(f.steady())
		f.survivesLostQuorum()
		f.waitsForOrphan()
	}
}

// fleet is a cluster with Envoys, which share one port.
type fleet struct {
	*cluster
	soak    bool
	envoys  []*launch.Envoy
	changes int
}

// leaves checks that the proxies get a change, and report their traffic, although a node does not.
func (f *fleet) leaves(sick int, fault string) {
	began, a, b := time.Now(), (sick+1)%size, (sick+2)%size
	if f.soak {
		f.change(a, "--wait")
	} else {
		f.change(a) // on a busy machine, the rollout may pause and resume
	}
	for _, e := range f.envoys {
		f.awaitChange(e)
	}
	stale := time.Since(began)
	f.t.Logf("%s: all proxies had the change after %s", fault, stale.Round(time.Second/10))
	if f.soak && stale > 30*time.Second {
		f.t.Errorf("%s: that is too late", fault)
	}
	f.awaitStreams(a, b)
	f.must(f.nodes[sick].WaitReady(f.t.Context()))
	out := f.change(a, "--wait")
	if !strings.Contains(out, "4 connected proxies, all synced") || !strings.Contains(out, "warning: node "+nodeID(sick)) {
		f.t.Errorf("%s: --wait printed:\n%s", fault, out)
	}
}

// useUpReserve writes until a node with a full disk can store nothing more.
func (f *fleet) useUpReserve(sick int) {
	const body = `{"endpoints": [{"lb_endpoints": [{"endpoint": {"hostname": %q,
		"address": {"socket_address": {"address": "127.0.0.1", "port_value": 1}}}}]}]}`
	// After the first failed append, the node may still catch up, so the writes continue for a while.
	const reportsNeeded = 4
	reports := 0
	f.must(within(patience, "the log's reserve is used up", func() error {
		if strings.Contains(fetch(f.url(sick)+"/ready"), "used up") {
			reports++
		}
		if reports == reportsNeeded {
			return nil
		}
		key := fmt.Sprint("ballast-", time.Now().UnixNano())
		a, err := f.http.Send(f.t.Context(), http.MethodPut, f.url((sick+1)%size)+load.TenantPath+"/endpoints/"+key, key,
			fmt.Appendf(nil, body, strings.Repeat("x", 400<<10)))
		if err != nil {
			return err
		}
		return fmt.Errorf("the last write got %d: %.200s", a.Status, a.Body)
	}))
}

func (f *fleet) survivesLostQuorum() {
	f.must(f.net.cut(func(int, int) bool { return true }))
	time.Sleep(15 * time.Second)
	f.start(bootstrap.Options{Proxy: "late", XDS: []string{f.xds(0), f.xds(1)}})
	time.Sleep(15 * time.Second) // the new proxy is sent away too
	testkit.Until(f.t, "all proxies are served", func() bool { return f.sum("ecp_xds_streams{", 0, 1, 2) == len(f.envoys) })
	for range 100 {
		time.Sleep(200 * time.Millisecond)
		if n := f.sum("ecp_xds_streams{", 0, 1, 2); n != len(f.envoys) {
			f.t.Fatalf("without a quorum, only %d proxies stay connected", n)
		}
	}
	for _, n := range f.nodes {
		f.must(n.WaitReady(f.t.Context()))
	}
	f.must(errors.Join(f.net.heal(), f.steady()))
}

func (f *fleet) waitsForOrphan() {
	f.start(bootstrap.Options{Proxy: "pinned", XDS: []string{f.xds(2)}})
	f.change(0, "--wait")
	f.must(f.net.cut(func(a, b int) bool { return a == 2 || b == 2 }))
	began := time.Now()
	if out := f.change(0, "--wait"); !strings.Contains(out, "older revision: pinned") || time.Since(began) < 55*time.Second {
		f.t.Errorf("after %s, --wait printed:\n%s", time.Since(began), out)
	}
	f.must(f.net.heal())
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) xds(i int) string { return f.net.ip(i) + ":18000" }
func (f *fleet) allowed() string  { return fmt.Sprintf("10.1.%d.0", f.changes) }

// change gives the site a new allow list through node i.
func (f *fleet) change(i int, args ...string) string {
	f.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		f.changes++
		cmd := exec.CommandContext(f.t.Context(), filepath.Join(os.Getenv(binEnv), "ecpctl"), append([]string{
			"--server", f.url(i), "expose", "localhost", "127.0.0.1:1", "--no-tls", "--http-port", "10000",
			"--fleet", "edge", "--allow", f.allowed() + "/24", "--wait=false",
		}, args...)...)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return string(out)
		}
		// Exit code 3 is a timeout, which a busy machine can cause.
		if f.soak || cmd.ProcessState.ExitCode() != 3 || time.Since(began) > patience {
			f.t.Fatalf("ecpctl: %v\n%s", err, out)
		}
	}
}

func (f *fleet) start(o bootstrap.Options) {
	o.Fleet, o.MetricsInterval = "edge", time.Second
	config, err := bootstrap.Envoy(o)
	f.must(err)
	e, err := launch.StartEnvoy(f.t.Context(), launch.EnvoyOptions{Bootstrap: config, Dir: f.t.TempDir()})
	f.must(err)
	f.t.Cleanup(e.Kill)
	f.envoys = append(f.envoys, e)
	f.awaitChange(e)
}

func (f *fleet) awaitChange(e *launch.Envoy) {
	f.t.Helper()
	testkit.Until(f.t, "the proxy has the allow list", func() bool {
		return strings.Contains(fetch("http://"+e.Admin+"/config_dump?resource=dynamic_route_configs"), f.allowed())
	})
}

// awaitStreams waits until these nodes have the xDS, metrics and log streams of all proxies.
func (f *fleet) awaitStreams(nodes ...int) {
	f.t.Helper()
	for _, metric := range []string{"ecp_xds_streams{", "ecp_proxy_metrics_streams ", "ecp_request_log_streams "} {
		f.must(within(2*patience, metric, func() error {
			fetch("http://127.0.0.1:10000/") // has no route, so it is logged
			if n := f.sum(metric, nodes...); n < len(f.envoys) {
				return fmt.Errorf("nodes %v have %d streams", nodes, n)
			}
			return nil
		}))
	}
}

// sum adds up the nodes' metrics whose lines have a prefix.
func (f *fleet) sum(prefix string, nodes ...int) (sum int) {
	for _, i := range nodes {
		address := net.JoinHostPort(f.net.ip(i), strconv.Itoa(f.nodes[i].Ports.Metrics))
		for line := range strings.Lines(fetch("http://" + address + "/metrics")) {
			if strings.HasPrefix(line, prefix) {
				n, err := strconv.Atoi(strings.Fields(line)[1])
				f.must(err)
				sum += n
			}
		}
	}
	return sum
}

func (f *fleet) busiest() (node int) {
	for i := range size {
		if f.sum("ecp_xds_streams{", i) > f.sum("ecp_xds_streams{", node) {
			node = i
		}
	}
	return node
}

// roundRobin returns the address of a TCP load balancer without health checks.
func (f *fleet) roundRobin() string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	f.t.Cleanup(func() { ln.Close() })
	go func() {
		for i := 0; ; i++ {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			if node, err := net.Dial("tcp", f.xds(i%size)); err == nil {
				local.Pipe(client, node)
			} else {
				client.Close()
			}
		}
	}()
	return ln.Addr().String()
}

// fetch returns the body of a response on a new connection, or the text of an error.
func fetch(url string) string {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}
