//go:build full

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/deploy/bootstrap"
	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

// zoneBackend responds with the name of its zone, whose first two letters are the region.
type zoneBackend struct {
	zone   string
	port   int
	server *http.Server
	// aborted counts the requests for /abort, which get no response.
	aborted *atomic.Int32
}

func (b *zoneBackend) start(t *testing.T) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", local.Loopback(b.port))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{ReadHeaderTimeout: testkit.Patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/abort" {
			b.aborted.Add(1)
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, b.zone)
	})}
	b.server = server
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
}

// zones is a fleet with one Envoy and one backend in each of three zones. All Envoys have the same
// listener, so each has a fleet of its own, named after its zone.
type zones struct {
	*cluster

	backends map[string]*zoneBackend
	ports    map[string]int
	aborted  atomic.Int32
}

func zoneNames() []string { return []string{"eu-1", "eu-2", "us-1"} }

func startZones(t *testing.T) *zones {
	t.Helper()
	z := &zones{cluster: startCluster(t, 1, ""), backends: map[string]*zoneBackend{}, ports: map[string]int{}}
	ports, binaries := freePorts(t, 6), oldestAndNewest(t)
	for i, zone := range zoneNames() {
		z.backends[zone] = &zoneBackend{zone: zone, port: ports[i], aborted: &z.aborted}
		z.backends[zone].start(t)
		z.ports[zone] = ports[3+i]
	}
	z.ecpctl(0, z.assignment(1), "endpoints", "put", "-f", "-")
	for i, zone := range zoneNames() {
		z.expose(zone, "shop.test", "--prefer", "zone")
		z.expose(zone, "regional.test", "--prefer", "region")
		z.expose(zone, "plain.test")
		options := bootstrap.Options{Proxy: zone, Fleet: zone, Region: zone[:2], Zone: zone, SotW: i == 2}
		z.launch(t, binaries[i%2].path, options, nil)
	}
	return z
}

func (z *zones) assignment(weight int) string {
	text := "\"@type\": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment\ncluster_name: shop\nendpoints:\n"
	for _, zone := range zoneNames() {
		text += fmt.Sprintf("- locality: {region: %s, zone: %s}\n  lb_endpoints: [{load_balancing_weight: %d, "+
			"endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]\n", zone[:2], zone, weight, z.backends[zone].port)
	}
	return text
}

func (z *zones) expose(fleet, host string, args ...string) {
	z.t.Helper()
	z.ecpctl(0, "", append([]string{
		"expose", host, "shop", "--no-tls", "--fleet", fleet, "--bind", "127.0.0.1", "--http-port", strconv.Itoa(z.ports[fleet]),
	}, args...)...)
}

func (z *zones) send(method, from, host, path string) (int, string, error) {
	req, err := http.NewRequestWithContext(z.t.Context(), method, "http://"+local.Loopback(z.ports[from])+path, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	req.Host = host
	return do(req)
}

// reached returns the sorted zones that serve some requests to a proxy, or the first failure.
func (z *zones) reached(from, host string) (string, error) {
	var reached []string
	for range 30 {
		status, zone, err := z.send(http.MethodGet, from, host, "/")
		if err != nil || status != http.StatusOK {
			return "", fmt.Errorf("a GET of %s in %s got %d %q: %w", host, from, status, zone, err)
		}
		reached = append(reached, zone)
	}
	slices.Sort(reached)
	return strings.Join(slices.Compact(reached), " "), nil
}

// want checks the zones that the proxies reach now, in the order of zoneNames.
func (z *zones) want(host string, want ...string) {
	z.t.Helper()
	for i, from := range zoneNames() {
		if got, err := z.reached(from, host); err != nil || got != want[i] {
			z.t.Fatalf("the proxy in %s reaches %q for %s, want %q: %v", from, got, host, want[i], err)
		}
	}
}

// await is like want, but waits. If failures are not allowed, the first one ends the test.
func (z *zones) await(allowFailures bool, host string, want ...string) {
	z.t.Helper()
	for i, from := range zoneNames() {
		testkit.Until(z.t, fmt.Sprintf("the proxy in %s reaches %s for %s", from, want[i], host), func() bool {
			got, err := z.reached(from, host)
			if err != nil && !allowFailures {
				z.t.Fatal(err)
			}
			return got == want[i]
		})
	}
}

// keepWriting changes the weights of the service's endpoints until the returned function is called, which
// returns the number of acknowledged writes. Writes fail while the node is down.
func (z *zones) keepWriting() func() int {
	ctx, cancel := context.WithCancel(z.t.Context())
	var group sync.WaitGroup
	written := 0
	group.Go(func() {
		for weight := 2; ctx.Err() == nil; weight++ {
			put := exec.CommandContext(ctx, filepath.Join(bin, "ecpctl"), "--server", z.servers(), "endpoints", "put", "-f", "-", "--no-probe")
			put.Stdin = strings.NewReader(z.assignment(weight))
			if put.Run() == nil {
				written++
			}
			time.Sleep(300 * time.Millisecond) // paces the load
		}
	})
	stop := func() int {
		cancel()
		group.Wait()
		return written
	}
	z.t.Cleanup(func() { stop() })
	return stop
}

func TestRequestsStayNearTheirProxy(t *testing.T) {
	t.Parallel()
	const everywhere = "eu-1 eu-2 us-1"
	z := startZones(t)
	z.await(true, "plain.test", everywhere, everywhere, everywhere)
	z.await(true, "regional.test", "eu-1 eu-2", "eu-1 eu-2", "us-1")
	z.await(true, "shop.test", "eu-1", "eu-2", "us-1")
	stopWriting := z.keepWriting()
	z.want("shop.test", "eu-1", "eu-2", "us-1")

	// The first request after the loss must succeed, and must stay as near as it can.
	_ = z.backends["eu-1"].server.Close()
	z.await(false, "shop.test", "eu-2", "eu-2", "us-1")
	_ = z.backends["eu-2"].server.Close()
	z.await(false, "shop.test", "us-1", "us-1", "us-1")
	z.await(false, "regional.test", "us-1", "us-1", "us-1")

	if err := z.nodes[0].Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	z.want("shop.test", "us-1", "us-1", "us-1")
	z.start()
	z.backends["eu-1"].start(t)
	z.backends["eu-2"].start(t)
	z.await(false, "shop.test", "eu-1", "eu-2", "us-1")
	if stopWriting() == 0 {
		t.Error("no endpoints were written meanwhile")
	}

	for _, from := range zoneNames() {
		before := z.aborted.Load()
		if status, _, err := z.send(http.MethodPost, from, "shop.test", "/abort"); err != nil || status == http.StatusOK {
			t.Errorf("the aborted POST in %s got %d, %v", from, status, err)
		}
		if sent := z.aborted.Load() - before; sent != 1 {
			t.Errorf("the proxy in %s sent a POST %d times", from, sent)
		}
	}

	testkit.Eventually(t, "the proxy's configuration shows the ranking", func() error {
		var config any
		err := get(z.urls[0]+"/api/v1/tenants/default/proxies/eu-2/config", &config)
		if text := fmt.Sprint(config); err != nil || !strings.Contains(text, "priority:2") {
			return fmt.Errorf("%.2000s: %w", text, err)
		}
		return nil
	})
	z.ecpctl(0, "", "expose", "shop.test", "--fleet", "eu-1", "--without", "prefer", "--wait")
	z.await(false, "shop.test", everywhere, "eu-2", "us-1")
	z.ecpctl(0, "", "rollback", "--fleet", "eu-1", "--to", "3", "--wait")
	z.await(false, "shop.test", "eu-1", "eu-2", "us-1")
}
