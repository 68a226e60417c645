//go:build full

package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// inlineSites is the number of a fleet's first HTTPS sites, whose managers are not discovered.
const inlineSites = 32

// managersDrainSeconds lets requests finish when their site changes. Envoy counts the time that it
// takes to load the new listener as part of the drain, and that is several seconds on a busy machine.
const managersDrainSeconds = 10

// Gateway settings for siteFleet.documents.
const (
	firstSettings  = `ecp.internal/trusted-hops: "1"`
	secondSettings = `ecp.internal/trusted-hops: "2"`
)

// rejectedSettings make Envoy reject a manager. They differ for each n, because the nodes do not roll
// out a failed change again.
func rejectedSettings(n uint64) string {
	return fmt.Sprintf(`ecp.internal/access-log: stdout, ecp.internal/access-log-format: "%%CEL(%d +)%%"`, n)
}

// siteFleet is a Gateway with the HTTPS sites s00.test, s01.test and so on.
type siteFleet struct {
	port, backend, sites int
	// brokenFilter gives s00.test a raw filter that Envoy rejects.
	brokenFilter bool
}

func (f siteFleet) documents(settings string) string {
	var listeners []string
	for i := range f.sites {
		listeners = append(listeners, fmt.Sprintf(
			"{name: s%02d, hostname: s%02[1]d.test, protocol: HTTPS, port: %d, tls: {certificateRefs: [{name: sites}]}}", i, f.port))
	}
	inGateway := min(f.sites, 64)
	text := fmt.Sprintf(`
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: sites, annotations: {ecp.internal/bind: 127.0.0.1, %s}}
spec: {gatewayClassName: any, allowedListeners: {namespaces: {from: Same}}, listeners: [%s]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: sites}
spec: {endpoints: [{ip: {address: 127.0.0.1, port: %d}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: sites}
spec:
  parentRefs: [{name: sites}]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: sites}]}]
`, settings, strings.Join(listeners[:inGateway], ", "), f.backend)
	if f.sites > inGateway {
		text += fmt.Sprintf(`---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: more}
spec: {parentRef: {name: sites}, listeners: [%s]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: more}
spec:
  parentRefs: [{kind: ListenerSet, name: more}]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: sites}]}]
`, strings.Join(listeners[inGateway:], ", "))
	}
	if !f.brokenFilter {
		return text
	}
	return text + `---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: broken
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
  default_source_code: {filename: /nonexistent}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: broken}
spec:
  parentRefs: [{name: sites, sectionName: s00}]
  rules:
    - matches: [{path: {value: /broken}}]
      filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: broken}}]
`
}

func (f siteFleet) dial(site int) (*tls.Conn, error) {
	config := &tls.Config{ServerName: fmt.Sprintf("s%02d.test", site), InsecureSkipVerify: true}
	return tls.DialWithDialer(&net.Dialer{Timeout: testkit.Patience}, "tcp", launch.Loopback(f.port), config)
}

// ask sends a request with a method that Envoy does not know. It fails if the connection is draining.
func ask(conn *tls.Conn, mayDrain bool) error {
	host := conn.ConnectionState().ServerName
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "LIST / HTTP/1.1\r\nHost: %s\r\n\r\n", host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return fmt.Errorf("%s: %w", host, err)
	}
	defer resp.Body.Close()
	if _, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK || resp.Close && !mayDrain {
		return fmt.Errorf("%s: %s, closing: %t, %w", host, resp.Status, resp.Close, err)
	}
	return nil
}

// visit sends a request to a site on a new connection.
func (f siteFleet) visit(site int) error {
	conn, err := f.dial(site)
	if err != nil {
		return fmt.Errorf("site %d: %w", site, err)
	}
	defer conn.Close()
	return ask(conn, true)
}

func (f siteFleet) visitAll() (err error) {
	for site := range f.sites {
		err = errors.Join(err, f.visit(site))
	}
	return err
}

func sitesCertificate(t testing.TB) (cert, key string) {
	return certificate(t, "sites", func(x *x509.Certificate) { x.DNSNames = []string{"*.test"} })
}

// breaker is a TCP proxy for xDS that can fail just as Envoy asks for a manager.
type breaker struct {
	address string

	mu sync.Mutex
	// armed means that the next request for a manager sets broken, which closes all connections.
	armed, broken bool
}

func startBreaker(t *testing.T, target string) *breaker {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	b := &breaker{address: ln.Addr().String()}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return // closed at the end of the test
			}
			go b.forward(client, target)
		}
	}()
	return b
}

func (b *breaker) forward(client net.Conn, target string) {
	defer client.Close()
	node, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer node.Close()
	go func() {
		_, _ = io.Copy(client, node)
		_ = client.Close()
	}()
	for buffer := make([]byte, 64<<10); ; {
		n, err := client.Read(buffer)
		if err != nil || b.breaks(buffer[:n]) {
			return
		}
		_, _ = node.Write(buffer[:n])
	}
}

// breaks reports whether all connections must fail, now that Envoy has sent some bytes.
func (b *breaker) breaks(sent []byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.broken = b.broken || b.armed && bytes.Contains(sent, []byte("/manager@"))
	return b.broken
}

func (b *breaker) arm(armed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.armed, b.broken = armed, false
}

// managersTest is one Envoy whose fleet has discovered managers.
type managersTest struct {
	*cluster
	siteFleet

	t       *testing.T
	name    string
	envoy   *launch.Envoy
	detour  *detour
	breaker *breaker
}

// TestDiscoveredManagers covers the ways in which a site could lose its manager. The soak test runs all
// combinations of the oldest and newest Envoy with both protocols, and a long outage.
func TestDiscoveredManagers(t *testing.T) {
	// Only the subtests are parallel: their large writes must finish within the API's timeouts.
	c := startCluster(t, 2, "", "--secrets-key-file", secretsKey(t))
	cert, key := sitesCertificate(t)
	c.ecpctl(0, "", "secrets", "put", "sites", "--cert", cert, "--key", key)
	for i, binary := range oldestAndNewest(t) {
		for j, protocol := range []string{"sotw", "delta"} {
			if !short.Soaking() && i != j {
				continue
			}
			t.Run(binary.version+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				m := &managersTest{cluster: c.in(t), t: t, name: fmt.Sprint(protocol, i), detour: startDetour(t, c.nodes)}
				m.siteFleet = siteFleet{port: freePorts(t, 1)[0], backend: startUpstream(t, "sites"), sites: inlineSites}
				m.breaker = startBreaker(t, m.detour.address)
				options := bootstrap.Options{Proxy: m.name, Fleet: m.name, SotW: protocol == "sotw", XDS: []string{m.breaker.address}}
				m.apply(0, firstSettings)
				m.drainSeconds = managersDrainSeconds
				m.envoy = m.launch(t, binary.path, options, nil)
				m.awaitSync(wire.SyncSynced)

				m.addSites()
				stop := startVisits(t, func(*http.Client) error {
					time.Sleep(20 * time.Millisecond) // each visit costs a TLS handshake
					return m.visit(inlineSites)
				})
				m.rejectRepeatedly()
				m.failOverWhileRejecting()
				m.loseAllNodes()
				m.replaceWarmingManagers()
				if requests, failed := stop(); failed != nil {
					t.Fatalf("%d of %d requests failed, first %s", len(failed), requests, failed[0])
				}

				t.Log("A rejected filter takes no manager with it, in a change or at the start.")
				m.sites += 80 // enough for the node to handle their subscriptions in bursts
				m.brokenFilter = true
				m.apply(0, secondSettings, "--no-probe") // the fleet's strategy does not roll it back
				m.awaitSync(wire.SyncRejected)
				testkit.Eventually(t, "the new sites respond", m.visitAll)
				m.envoy.Kill()
				m.name += "-new" // a fleet without a revision to fall back on
				options.Proxy, options.Fleet = m.name, m.name
				m.apply(0, secondSettings, "--no-probe")
				m.launch(t, binary.path, options, nil)
				testkit.Eventually(t, "a new Envoy serves all sites", m.visitAll)
			})
		}
	}
}

func (m *managersTest) apply(code int, settings string, flags ...string) {
	m.t.Helper()
	m.ecpctl(code, m.documents(settings), append([]string{"apply", "-f", "-", "--fleet", m.name, "--wait=false"}, flags...)...)
}

func (m *managersTest) awaitSync(want string) {
	m.t.Helper()
	testkit.Eventually(m.t, "the proxy is "+want, func() error {
		var p wire.Proxy
		if err := get(m.urls[0]+"/api/v1/tenants/default/proxies/"+m.name, &p); err != nil || p.Sync != want {
			return fmt.Errorf("%+v, %w", p, err)
		}
		return nil
	})
}

func (m *managersTest) stat(name string) int {
	m.t.Helper()
	var all struct{ Stats []struct{ Value int } }
	if err := get("http://"+m.envoy.Admin+"/stats?format=json&filter=^"+name+"$", &all); err != nil || len(all.Stats) == 0 {
		m.t.Fatalf("no statistic %s: %v", name, err)
	}
	return all.Stats[0].Value
}

func (m *managersTest) awaitDrained() {
	m.t.Helper()
	testkit.Until(m.t, "nothing drains", func() bool { return m.stat("listener_manager.total_filter_chains_draining") == 0 })
}

func (m *managersTest) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *managersTest) addSites() {
	m.t.Log("The first discovered site, and the second, drain no other.")
	for range 2 {
		last := m.sites - 1
		testkit.Eventually(m.t, "the last site responds", func() error { return m.visit(last) })
		conn, err := m.dial(last)
		m.check(err)
		m.sites++
		m.apply(0, firstSettings, "--wait=2m")
		testkit.Eventually(m.t, "the new site responds", func() error { return m.visit(last + 1) })
		m.awaitDrained()
		m.check(errors.Join(ask(conn, false), conn.Close()))
	}
	outputHas(m.t, m.ecpctl(0, "", "explain", fmt.Sprintf("https://s%d.test:%d/", inlineSites, m.port), "--fleet", m.name), "HTTPRoute")
}

func (m *managersTest) rejectRepeatedly() {
	m.t.Log("Envoy rejects the listener each time, and the change is rolled back.")
	m.proven(m.name)
	rejections := short.Tiers{Full: 2, Soak: 8}
	for n := range rejections.Count(m.t) {
		rejected := m.stat("listener_manager.lds.update_rejected")
		m.apply(4, rejectedSettings(n+1), "--wait=2m")
		m.awaitSync(wire.SyncSynced)
		if m.stat("listener_manager.lds.update_rejected") == rejected {
			m.t.Fatal("Envoy has not rejected the listener")
		}
		m.check(m.visitAll())
	}

	m.t.Log("A change that Envoy accepts is reverted while its predecessor drains.")
	m.apply(0, secondSettings, "--strategy", "now")
	m.apply(0, firstSettings, "--strategy", "now", "--wait=2m")
	m.awaitDrained()
	m.check(m.visitAll())
}

func (m *managersTest) failOverWhileRejecting() {
	m.t.Log("The proxy moves to the other node, and back, while it rejects the listener.")
	const hold = `{"settings": {"strategy": {"steps": [{"percent": 100}], "on_failure": "hold"}}}`
	status, text, err := send(http.MethodPut, m.urls[0]+"/api/v1/tenants/default/fleets/"+m.name, hold)
	if err != nil || status != http.StatusOK {
		m.t.Fatalf("set the strategy: %d %s %v", status, text, err)
	}
	m.apply(0, rejectedSettings(0))
	m.awaitSync(wire.SyncRejected)
	for range 2 {
		attempts := m.stat("listener_manager.lds.update_failure")
		rejected := m.stat("listener_manager.lds.update_rejected")
		m.detour.turn()
		testkit.Until(m.t, "the stream ends", func() bool { return m.stat("listener_manager.lds.update_failure") > attempts })
		testkit.Until(m.t, "the next node sends the listener", func() bool { return m.stat("listener_manager.lds.update_rejected") > rejected })
		m.check(m.visitAll())
	}
	m.apply(0, firstSettings, "--strategy", "now", "--wait=2m")
	m.check(m.visitAll())
}

func (m *managersTest) loseAllNodes() {
	m.t.Log("All nodes are lost after Envoy has accepted a listener, and before it has the managers.")
	m.breaker.arm(true)
	m.apply(0, `ecp.internal/trusted-hops: "3"`, "--no-probe")
	testkit.Until(m.t, "the listener is warming without a node", func() bool {
		return m.breaker.breaks(nil) && m.stat("listener_manager.total_listeners_warming") == 1
	})
	if short.Soaking() {
		time.Sleep(20 * time.Second) // longer than Envoy's default timeout
	}
	m.check(m.visitAll())
	m.breaker.arm(false)
	testkit.Until(m.t, "the listener is active", func() bool { return m.stat("listener_manager.total_listeners_warming") == 0 })
	m.awaitDrained()
	m.check(m.visitAll())
}

func (m *managersTest) replaceWarmingManagers() {
	m.t.Log("A listener waits for managers that the next change has replaced, and a filter is rejected.")
	m.breaker.arm(true)
	m.brokenFilter = true
	m.apply(0, `ecp.internal/trusted-hops: "4"`, "--strategy", "now")
	testkit.Until(m.t, "the listener is warming without a node", func() bool {
		return m.breaker.breaks(nil) && m.stat("listener_manager.total_listeners_warming") == 1
	})
	m.apply(0, rejectedSettings(1000), "--strategy", "now") // so that no other listener takes over
	m.breaker.arm(false)
	testkit.Until(m.t, "the listener is active", func() bool { return m.stat("listener_manager.total_listeners_warming") == 0 })
	m.check(m.visitAll())

	m.brokenFilter = false
	m.apply(0, firstSettings, "--strategy", "now", "--prune")
	m.awaitSync(wire.SyncSynced)
	m.awaitDrained()
	m.check(m.visitAll())
}

// An agent's Envoy always uses the delta protocol, even with a merged bootstrap. The soak test adds the
// oldest Envoy.
func TestColdStartWithDiscoveredManagers(t *testing.T) {
	t.Parallel()
	t.Run("newest", func(t *testing.T) { coldStartWithManagers(t, false) })
	if short.Soaking() {
		t.Run("oldest", func(t *testing.T) { coldStartWithManagers(t, true) })
	}
}

func coldStartWithManagers(t *testing.T, oldest bool) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	cert, key := sitesCertificate(t)
	m.ecpctl("", "secrets", "put", "sites", "--cert", cert, "--key", key, "--fleets", "edge")
	f := siteFleet{port: 10444, backend: 10080, sites: inlineSites + 8}
	m.apply(f.documents(firstSettings))
	binary := m.newest
	if oldest {
		binary = m.oldest
	}
	m.join(binary)
	if cache, err := os.ReadFile(m.dir + "/data/private/snapshot"); err != nil || !bytes.Contains(cache, []byte("/manager@")) {
		t.Fatalf("the cache has no managers: %v", err)
	}

	m.node.Kill()
	envoy := m.rebootIntoCache("with discovered managers", func() {})
	if err := f.visitAll(); err != nil {
		t.Fatal(err)
	}

	t.Log("The node takes over without draining a site, and adds another.")
	conn, err := f.dial(inlineSites)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	m.startNode()
	m.awaitConnected()
	f.sites++
	m.apply(f.documents(firstSettings), "--wait")
	testkit.Eventually(t, "all sites respond", f.visitAll)
	if err := ask(conn, false); err != nil || envoy.stat(t, "update_rejected$") != 0 {
		t.Errorf("the handback has disturbed the site: %v", err)
	}
}
