//go:build full

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// incidentBackend misbehaves as each request's path says.
func incidentBackend(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/cart":
		w.WriteHeader(http.StatusInternalServerError)
	case "/slow":
		time.Sleep(1100 * time.Millisecond)
	case "/stream":
		_ = http.NewResponseController(w).Flush()
		time.Sleep(1100 * time.Millisecond)
	case "/cut":
		_ = http.NewResponseController(w).Flush()
		time.Sleep(200 * time.Millisecond)
		panic(http.ErrAbortHandler)
	case "/shop.Cart/Add":
		w.Header().Set("Content-Type", "application/grpc")
		_ = http.NewResponseController(w).Flush()
		w.Header().Set(http.TrailerPrefix+"grpc-status", "14")
	}
}

// startExpiredBackend returns the address of a TLS server, and its expired certificate.
func startExpiredBackend(t *testing.T) (address string, certificate []byte) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "backend"}, DNSNames: []string{"backend"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// incidentDocuments give two exposed sites an HTTP/2 and a TLS backend, and deny 127.0.0.2 a path of a third.
const incidentDocuments = `
{apiVersion: v1, kind: Service, metadata: {name: grpc.test, annotations: {ecp.internal/addresses: %q}},
 spec: {ports: [{name: http, port: 80, appProtocol: kubernetes.io/h2c}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: ca}, data: {ca.crt: %q}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: BackendTLSPolicy, metadata: {name: tls}, spec: {
 targetRefs: [{group: "", kind: Service, name: expired.test}],
 validation: {hostname: backend, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}
---
{"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig, name: deny, typed_config: {
 "@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC, rules: {action: DENY, policies: {one: {
 permissions: [{any: true}], principals: [{direct_remote_ip: {address_prefix: 127.0.0.2, prefix_len: 32}}]}}}}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: account}, spec: {
 parentRefs: [{kind: ListenerSet, name: shop.test}], rules: [{matches: [{path: {value: /account}}],
 filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: deny}}],
 backendRefs: [{name: shop.test, port: 80}]}]}}
`

// visit sends a request on a new connection, so that it reaches either Envoy, and returns its request ID.
func visit(t *testing.T, port int, host, path, from string) string {
	transport := &http.Transport{DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext}
	defer transport.CloseIdleConnections()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), http.NoBody)
	if req.Host = host; host == "grpc.test" {
		req.Method, transport.Protocols = http.MethodPost, new(http.Protocols)
		req.Header.Set("Content-Type", "application/grpc")
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Errorf("%s%s: %v", host, path, err)
		return ""
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // it may be cut off
	return resp.Header.Get("X-Request-Id")
}

func (c *cluster) logs(args ...string) (out wire.RequestLog) {
	c.t.Helper()
	text := c.ecpctl(0, "", append([]string{"logs", "-o", "json"}, args...)...)
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&out); err != nil { // notes may follow
		c.t.Fatalf("%v:\n%s", err, text)
	}
	return out
}

// awaitLogs waits until "ecpctl logs" prints a text. A single call omits any node that takes more
// than a second to respond.
func (c *cluster) awaitLogs(want string, args ...string) {
	c.t.Helper()
	c.says(want, append([]string{"logs"}, args...)...)
}

// Three nodes without Postgres explain the requests of the oldest and the newest Envoy, which share
// their ports and report to different nodes.
func TestRequestLog(t *testing.T) {
	t.Parallel()
	c, ports := startCluster(t, 3, ""), freePorts(t, 3)
	front, raw, dead := ports[0], ports[1], ports[2]
	backend := httptest.NewUnstartedServer(http.HandlerFunc(incidentBackend))
	backend.Config.Protocols = new(http.Protocols)
	backend.Config.Protocols.SetHTTP1(true)
	backend.Config.Protocols.SetUnencryptedHTTP2(true)
	backend.Start()
	t.Cleanup(backend.Close)
	working := backend.Listener.Addr().String()
	expired, certificate := startExpiredBackend(t)
	for host, target := range map[string]string{
		"shop.test": working, "slow.test": working, "grpc.test": working, "expired.test": expired, "dead.test": fmt.Sprint("127.0.0.1:", dead),
	} {
		c.ecpctl(0, "", "expose", host, target, "--no-tls", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(front))
	}
	manual, err := os.ReadFile("../../../docs/operate/logs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, recipe, _ := strings.Cut(string(manual), "```yaml\n")
	recipe, _, _ = strings.Cut(strings.Replace(recipe, "10095", strconv.Itoa(raw), 1), "```")
	c.ecpctl(0, recipe+"---"+fmt.Sprintf(incidentDocuments, working, certificate), "apply", "-f", "-", "--fleet", "edge")
	for i, envoy := range oldestAndNewest(t) {
		proxy := fmt.Sprint("edge-", i)
		c.launch(t, envoy.path, bootstrap.Options{Proxy: proxy, Fleet: "edge", XDS: []string{c.nodes[1+i].XDS()}}, nil)
		testkit.Eventually(t, proxy+" is synced", func() error { return c.synced(proxy, 6) })
	}
	c.awaitLogs("xDS cluster envoy_control_plane")

	incidents := []struct {
		port                                   int
		host, path, from, flags, cause, reason string
	}{
		{front, "dead.test", "/", "", "dead.test", wire.CauseConnectFailed, "the backend refused the connection"},
		{front, "slow.test", "/slow", "", "slow.test", wire.CauseSlow, "more than a second"},
		{front, "grpc.test", "/shop.Cart/Add", "", "grpc.test", wire.CauseGRPCError, "UNAVAILABLE"},
		{front, "expired.test", "/", "", "expired.test", wire.CauseBackendCertificate, "certificate has expired"},
		{front, "shop.test", "/cart?token=secret", "", "shop.test --status 5xx", wire.CauseBackendStatus, "responded with 500"},
		{front, "shop.test", "/account", "127.0.0.2", "--client 127.0.0.2", wire.CauseDenied, "denied the request"},
		{front, "shop.test", "/cut", "", "--path /cut", wire.CauseBackendReset, "broke off"},
		{front, "invented.test", "/", "", "invented.test", wire.CauseNoRoute, "no route"},
		{raw, "app.example.com", "/", "", "app.example.com", wire.CauseNoRoute, "no route"},
	}
	testkit.Eventually(t, "both Envoys report each incident", func() error {
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { visit(t, front, "shop.test", "/stream", "") })
			for _, x := range incidents {
				wg.Go(func() { visit(t, x.port, x.host, x.path, x.from) })
			}
		}
		wg.Wait()
		for _, x := range incidents {
			items := c.logs(strings.Fields(x.flags)...).Items
			for _, proxy := range []string{"edge-0", "edge-1"} {
				if !slices.ContainsFunc(items, func(r wire.LoggedRequest) bool { return r.Proxy == proxy && r.Cause == x.cause }) {
					return fmt.Errorf("logs %s has no %s from %s: %+v", x.flags, x.cause, proxy, items)
				}
			}
		}
		return nil
	})
	for _, x := range incidents {
		c.awaitLogs(x.reason, strings.Fields(x.flags)...)
	}
	var all wire.RequestLog
	testkit.Until(t, "all nodes respond", func() bool {
		all = c.logs("--limit", "1000")
		return len(all.Missing) == 0
	})
	for _, r := range all.Items {
		// On a busy machine, a stream's headers may be slow too.
		streamed := r.Path == "/stream" && (r.Cause != wire.CauseSlow || r.DurationMs < 2000)
		vague := r.Cause == wire.CauseBackendCertificate && r.Proxy == "edge-1" && r.Reason != "the backend's certificate has expired"
		if streamed || vague || strings.Contains(r.Path, "secret") || (r.Site == "") != (r.Host == "invented.test") {
			t.Errorf("%+v", r)
		}
	}
	if all.ReportingProxies != 2 || all.ConnectedProxies != 2 || all.Incomplete {
		t.Errorf("%d of %d proxies report; incomplete %t", all.ReportingProxies, all.ConnectedProxies, all.Incomplete)
	}

	id := visit(t, front, "shop.test", "/account", "127.0.0.2")
	testkit.Eventually(t, "the request ID leads to the 403", func() error { return says("denied")(c.ecpctl(0, "", "logs", "--request-id", id)) })
	var next wire.RequestLog
	testkit.Until(t, "all nodes respond to the cursor", func() bool {
		next = wire.RequestLog{}
		err = get(c.urls[2]+"/api/v1/tenants/default/fleets/edge/requests?limit=1000&cursor="+all.Cursor, &next)
		return len(next.Missing) == 0
	})
	repeated := func(r wire.LoggedRequest) bool { return slices.Contains(all.Items, r) }
	// The other Envoy may flush earlier requests after this one.
	found := slices.ContainsFunc(next.Items, func(r wire.LoggedRequest) bool { return r.RequestID == id })
	if err != nil || !found || slices.ContainsFunc(next.Items, repeated) {
		t.Errorf("another node continues from the cursor with %+v, %v", next, err)
	}

	c.nodes[2].Kill()
	c.awaitLogs("partial: the proxies that report to node node-2")
}
