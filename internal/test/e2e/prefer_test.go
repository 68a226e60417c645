//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// zoneBackend responds with the name of its zone, whose first two letters are the region.
type zoneBackend struct {
	zone   string
	port   int
	server *http.Server
	// aborted counts the requests for /abort, which get no response.
	aborted *atomic.Int32
}

func (b *zoneBackend) start(t testing.TB) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", launch.Loopback(b.port))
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
	// regionIsLost is set while both zones in eu are down.
	regionIsLost bool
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
	req, err := http.NewRequestWithContext(z.t.Context(), method, "http://"+launch.Loopback(z.ports[from])+path, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	req.Host = host
	return do(req)
}

// get returns the zone that serves a request to a proxy.
func (z *zones) get(from, host string) (string, error) {
	status, body, err := z.send(http.MethodGet, from, host, "/")
	switch {
	case err != nil:
		return "", fmt.Errorf("a GET of %s in %s failed: %w", host, from, err)
	case status == http.StatusServiceUnavailable && body == errAllEjected.Error():
		return "", fmt.Errorf("a GET of %s in %s got %d: %w", host, from, status, errAllEjected)
	case status != http.StatusOK:
		return "", fmt.Errorf("a GET of %s in %s got %d %q", host, from, status, body)
	}
	return body, nil
}

// errAllEjected is Envoy's response if the priority of an attempt has no endpoint left.
var errAllEjected = errors.New("no healthy upstream")

// mayMeetEjection reports whether requests make two attempts at a second priority that is down.
// Envoy fails a request if it ejects that priority between them, as the manual says.
func (z *zones) mayMeetEjection(from, host string) bool {
	hasTwoDeadPriorities := z.regionIsLost && from != "us-1"
	return hasTwoDeadPriorities && host == "shop.test"
}

// reached returns the sorted zones that serve some requests to a proxy, or the first failure.
func (z *zones) reached(from, host string) (string, error) {
	var reached []string
	start, repeated := time.Now(), 0
	for range 30 {
		zone, err := z.get(from, host)
		// An ejection lasts several seconds, and can fail only the one request that is in flight.
		mayRepeat := z.mayMeetEjection(from, host) && repeated <= int(time.Since(start).Seconds())
		if errors.Is(err, errAllEjected) && mayRepeat {
			repeated++
			zone, err = z.get(from, host)
		}
		if err != nil {
			return "", err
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

// localityAt returns an item of an assignment's endpoints, with the ports on loopback.
func localityAt(fields string, ports ...int) string {
	var items []string
	for _, port := range ports {
		items = append(items, fmt.Sprintf("{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}", port))
	}
	return fmt.Sprintf("{%s, lb_endpoints: [%s]}", fields, strings.Join(items, ", "))
}

// assignmentOf returns the document for a service's endpoints.
func assignmentOf(service string, localities ...string) string {
	return fmt.Sprintf("---\n\"@type\": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment\n"+
		"cluster_name: %s\nendpoints: [%s]\n", service, strings.Join(localities, ", "))
}

// exposeNear adds the site SERVICE.test to the proxy in eu-1.
func (z *zones) exposeNear(service string, localities ...string) {
	z.t.Helper()
	z.ecpctl(0, assignmentOf(service, localities...), "endpoints", "put", "-f", "-", "--no-probe")
	z.ecpctl(0, "", "expose", service+".test", service, "--no-tls", "--fleet", "eu-1", "--bind", "127.0.0.1",
		"--http-port", strconv.Itoa(z.ports["eu-1"]), "--prefer", "zone", "--no-probe", "--wait")
}

// retriesNeighbours checks that no request reaches the standby while one of four primaries is down.
func (z *zones) retriesNeighbours() {
	primaries := freePorts(z.t, 3)
	for _, port := range primaries {
		(&zoneBackend{zone: "primary", port: port}).start(z.t)
	}
	z.exposeNear("cart",
		localityAt("locality: {region: eu, zone: eu-1}", append(primaries, 1)...),
		localityAt("locality: {region: us, zone: us-1}, priority: 1", z.backends["us-1"].port))
	for i := range 40 {
		if status, from, err := z.send(http.MethodPost, "eu-1", "cart.test", "/"); err != nil || from != "primary" {
			z.t.Fatalf("POST %d got %d from %q: %v", i, status, from, err)
		}
	}
}

// siteWithOwnRetry is like shop.test, but makes one attempt at each priority.
const siteWithOwnRetry = `apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: retry}
spec:
  parentRefs: [{name: expose}]
  hostnames: [retry.test]
  rules: [{backendRefs: [{name: shop, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: retry, annotations: {ecp.internal/settings: '{"prefer": "zone"}'}}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: retry}]
  retry: {numRetries: 2}
`

// losesRegion stops the second zone in eu, and checks that every proxy fails over to us-1.
func (z *zones) losesRegion() {
	_ = z.backends["eu-2"].server.Close()
	z.regionIsLost = true

	// The first request causes too few failures to eject the second priority, so it must succeed.
	for _, from := range zoneNames() {
		if zone, err := z.get(from, "shop.test"); err != nil || zone != "us-1" {
			z.t.Fatalf("the first request in %s reached %q: %v", from, zone, err)
		}
	}
	for _, host := range []string{"shop.test", "regional.test", "retry.test"} {
		z.await(false, host, "us-1", "us-1", "us-1")
	}
}

func TestRequestsStayNearTheirProxy(t *testing.T) {
	t.Parallel()
	const everywhere = "eu-1 eu-2 us-1"
	z := startZones(t)
	for _, fleet := range zoneNames() {
		z.ecpctl(0, siteWithOwnRetry, "apply", "-f", "-", "--fleet", fleet, "--no-probe")
	}
	z.await(true, "retry.test", "eu-1", "eu-2", "us-1")
	z.await(true, "plain.test", everywhere, everywhere, everywhere)
	z.await(true, "regional.test", "eu-1 eu-2", "eu-1 eu-2", "us-1")
	z.await(true, "shop.test", "eu-1", "eu-2", "us-1")
	z.retriesNeighbours()
	stopWriting := z.keepWriting()
	z.want("shop.test", "eu-1", "eu-2", "us-1")

	// The first request after the loss must succeed, and must stay as near as it can.
	_ = z.backends["eu-1"].server.Close()
	z.await(false, "shop.test", "eu-2", "eu-2", "us-1")
	z.losesRegion()

	if err := z.nodes[0].Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	z.want("shop.test", "us-1", "us-1", "us-1")
	z.start()
	z.backends["eu-1"].start(t)
	z.backends["eu-2"].start(t)
	z.regionIsLost = false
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

// gRPC ignores a locality without a weight, and rejects the endpoints if that leaves a priority empty.
func TestGRPCPrefersLocalitiesWithAWeight(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	names := namesOfGreeter()["plain"]
	ports := map[string]int{}
	for _, name := range []string{"ignored", "near", "far", "standby"} {
		ports[name] = int(netip.MustParseAddrPort(startGreeter(t)).Port())
	}
	const preference = "type: EDS\nmetadata: {filter_metadata: {ecp.internal/nearest: {prefer: zone}}}\n"
	route, _ := strings.CutSuffix(names.routeTo("a", "127.0.0.1:1"), grpcEndpoints("a", "1"))
	endpoints := assignmentOf("a",
		localityAt("locality: {region: eu, zone: eu-1}", ports["ignored"]),
		localityAt("locality: {region: eu, zone: eu-2}, load_balancing_weight: 1", ports["near"]),
		localityAt("locality: {region: us, zone: us-1}, load_balancing_weight: 1", ports["far"]),
		localityAt("locality: {region: eu, zone: eu-1}, load_balancing_weight: 1, priority: 1", ports["standby"]))
	documents := names.withFilter(faultFilter) + strings.Replace(route, "type: EDS\n", preference, 1) + endpoints
	c.ecpctl(0, documents, "apply", "-f", "-", "--fleet", "mesh")

	options := c.ecpctl(0, "", "bootstrap", "app", "--fleet", "mesh", "--grpc", "--region", "eu", "--zone", "eu-1")
	conn := dialXDS(t, names.target, []byte(options))
	near := launch.Loopback(ports["near"])
	testkit.Eventually(t, "the nearest locality with a weight gets a call", func() error { return greets(conn, near) })
	for range 20 {
		if err := greets(conn, near); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Eventually(t, "the client's configuration shows its ranking", func() error {
		var config any
		err := get(c.urls[0]+"/api/v1/tenants/default/proxies/app/config", &config)
		if text := fmt.Sprint(config); err != nil || !strings.Contains(text, "priority:2") || strings.Contains(text, "priority:3") {
			return fmt.Errorf("%.2000s: %w", text, err)
		}
		return nil
	})
}

// droppingPort returns a port that ignores new connections, because its listen queue is full.
func droppingPort(t *testing.T) int {
	t.Helper()
	port := freePorts(t, 1)[0]
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(socket) })
	address := &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}
	if err := errors.Join(syscall.Bind(socket, address), syscall.Listen(socket, 0)); err != nil {
		t.Fatal(err)
	}
	queued, err := new(net.Dialer).DialContext(t.Context(), "tcp", launch.Loopback(port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = queued.Close() })
	return port
}

// TestFailoverFromDroppedPackets logs how long a request waits for a zone, or for a region with two zones,
// whose endpoints have not been ejected yet. For HTTP/1.1, the cluster's idle timeout ends each attempt
// before its connect timeout does.
func TestFailoverFromDroppedPackets(t *testing.T) {
	short.Soak(t)
	t.Parallel()
	z := startZones(t)
	z.await(true, "shop.test", "eu-1", "eu-2", "us-1")
	for lost, neighbour := range map[string]int{"zone": z.backends["eu-2"].port, "region": droppingPort(t)} {
		z.exposeNear(lost,
			localityAt("locality: {region: eu, zone: eu-1}", droppingPort(t), droppingPort(t)),
			localityAt("locality: {region: eu, zone: eu-2}", neighbour),
			localityAt("locality: {region: us, zone: us-1}", z.backends["us-1"].port))
		start := time.Now()
		status, from, err := z.send(http.MethodPost, "eu-1", lost+".test", "/")
		if err != nil || status != http.StatusOK {
			t.Fatalf("without its %s, a POST got %d %q: %v", lost, status, from, err)
		}
		t.Logf("without its %s, a POST reached %s after %v", lost, from, time.Since(start))
	}
}
