//go:build full

package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	balancerAddress = "127.0.0.8"
	trustsBalancer  = `ecp.internal/trusted-proxies: "` + balancerAddress + `, 10.0.0.0/8"`
)

func (policies) SiteProxyOptions() []scenario {
	gateway := httpGateway + "\nallowedListeners: {namespaces: {from: Same}}\n"
	annotated := func(annotations string) string { return gateway + "metadata: {annotations: {" + annotations + "}}\n" }
	forwarded := headers{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: forged", "X-Real-IP: forged"}
	const route = `
--- HTTPRoute app
metadata: {annotations: {expose.ecp.internal/proxy-headers: set}}
rules:
- to: a
- {matches: [{path: {value: /host}}], to: a, filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}]}
- matches: [{path: {value: /own}}]
  to: a
  filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Real-IP, value: own}]}}]`
	return []scenario{{
		name:      "proxy headers",
		documents: gateway + route,
		then: func(t *testing.T, f *fleet) {
			f.check(t,
				call{url: "http://x.test/", header: forwarded, want: "a", sawHeader: headers{"X-Real-IP: 127.0.0.1", "X-Forwarded-Host: x.test"}},
				call{
					url: "http://x.test/host", host: "x.test:8080", header: headers{"X-Envoy-Original-Host: forged"}, want: "a",
					saw: seen{Host: "inner.test"}, sawHeader: headers{"X-Forwarded-Host: x.test:8080"},
				},
				call{url: "http://x.test/own", header: forwarded, want: "a", sawHeader: headers{"X-Real-IP: own"}},
			)
			f.explains(t, "http://x.test/", nil, "HTTPRoute/default/app")
			f.change(t, f.update(annotated(`ecp.internal/trusted-hops: "1"`)))
			f.eventually(t, call{url: "http://x.test/", header: forwarded, want: "a", sawHeader: headers{"X-Real-IP: forged"}})
		},
		thenOnOldest: true,
	}, {
		name: "trusted proxies, and the policies of listeners",
		documents: clientPorts(httpsProtocol, trustsBalancer,
			"http2: {maxConcurrentStreams: 5}", "clientIPDetection: {xForwardedFor: {numTrustedHops: 0}}") + onlyOffice,
		calls: []call{
			{url: "https://x.test:81/", from: balancerAddress, header: forwarded, want: "a"},
			{url: "https://x.test:81/", header: forwarded, want: "403"},
			{url: "https://x.test:82/", from: balancerAddress, header: forwarded, want: "403"},
		},
		refused: []refusal{
			{annotated(trustsBalancer + `, ecp.internal/trusted-hops: "1"`), "cannot be combined"},
			{annotated("ecp.internal/trusted-proxies: lb.test"), "must be an IP address"},
		},
	}, {
		name: "trusted proxies of a Gateway that serves Ingresses",
		documents: webGateway + `
allowedListeners: {namespaces: {from: All}}
metadata: {annotations: {ecp.internal/ingress-classes: nginx, ` + trustsBalancer + `}}
--- HTTPRoute app
rules: [{to: a}]`,
		calls: []call{
			{url: "http://x.test/", from: balancerAddress, header: forwarded, want: "a", sawHeader: headers{"X-Real-IP: 192.0.2.1", "X-Scheme: https"}},
			{url: "http://x.test/", header: forwarded, want: "a", sawHeader: headers{"X-Real-IP: 127.0.0.1", "X-Scheme: http", "X-Forwarded-Host: x.test"}},
		},
	}, {
		name: "every client as a trusted proxy", documents: annotated(`ecp.internal/trusted-proxies: "0.0.0.0/0"`),
		warnings: []string{"trusts every client"},
	}, {
		name: "sites behind a trusted proxy", documents: annotated(trustsBalancer + `, ecp.internal/request-log: "true"`),
		then: testTrustedProxies, thenOnOldest: true,
	}, {
		name: "tunnels", documents: gateway, then: testTunnels, thenOnOldest: true,
	}, {
		// This policy shortens the defaults of five minutes and one hour.
		name: "idle timeout", documents: gateway + "--- ClientTrafficPolicy short\ntimeout: {http: {streamIdleTimeout: 5s, idleTimeout: 5s}}",
		then: testIdleTimeout,
	}}
}

// putSite creates or changes a site without TLS, which is deleted after the test.
func (f *fleet) putSite(t *testing.T, host string, spec wire.SiteSpec) {
	t.Helper()
	spec.TLS = &wire.SiteTLS{Mode: wire.TLSNone}
	patch := wire.SitePatch{SiteSpec: spec}
	patch.Strategy = &wire.Strategy{Preset: "now"}
	changed, err := api.PatchSite(t.Context(), f.name, host, patch, client.SiteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if _, err := api.DeleteSite(ctx, f.name, host, patch.SiteChangeOptions, client.SiteOptions{}); err != nil {
			t.Error(err)
		}
	})
	f.awaitRevision(t, changed.Change.Revision)
}

func testTrustedProxies(t *testing.T, f *fleet) {
	// The server's refusal shows what it has received.
	login := f.serve(t, "login", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Test-Seen", string(must(json.Marshal(seen{Header: r.Header}))))
		w.WriteHeader(http.StatusUnauthorized)
	}))
	f.putSite(t, "open.test", wire.SiteSpec{Service: "a", Path: []string{"/api=b"}})
	f.putSite(t, "allow.test", wire.SiteSpec{Service: "a", Allow: []string{"192.0.2.0/24", balancerAddress}})
	f.putSite(t, "limit.test", wire.SiteSpec{Service: "a", RateLimit: "1/h"})
	f.putSite(t, "url.test", wire.SiteSpec{Service: "a", AuthURL: "http://" + login + "/check"})
	f.putSite(t, "auth.test", wire.SiteSpec{Service: "a", ForwardAuth: "http://" + login + "/check"})

	const stranger = "127.0.0.9"
	get := func(url, peer, forwardedFor, want string, saw ...string) call {
		header := headers{
			"X-Forwarded-For: " + forwardedFor, "X-Forwarded-Proto: https",
			"X-Real-IP: forged", "X-Forwarded-Host: forged", "X-Envoy-External-Address: forged",
		}
		return call{url: "http://" + url, from: peer, header: header, want: want, sawHeader: saw}
	}
	f.eventually(t, get("allow.test", balancerAddress, "192.0.2.1", "a"), get("auth.test", stranger, "192.0.2.1", "401"))
	f.check(t,
		get("open.test/api", balancerAddress, "198.51.100.1, 192.0.2.1, 10.0.0.1", "b",
			"X-Real-IP: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: open.test", "X-Envoy-External-Address",
			"X-Forwarded-For: 198.51.100.1, 192.0.2.1, 10.0.0.1,"+balancerAddress),
		get("open.test", stranger, "192.0.2.1, 10.0.0.1", "a",
			"X-Real-IP: "+stranger, "X-Forwarded-Proto: http", "X-Forwarded-Host: open.test", "X-Envoy-External-Address",
			"X-Forwarded-For: "+stranger),
		call{
			url: "http://open.test", from: balancerAddress, header: headers{"X-Forwarded-Proto: https"}, want: "a",
			sawHeader: headers{"X-Real-IP: " + balancerAddress, "X-Forwarded-Proto: https"},
		},

		get("allow.test/trusted", balancerAddress, "192.0.2.1, 198.51.100.1", "403"),
		get("allow.test/untrusted", stranger, "192.0.2.1", "403"),
		get("allow.test", balancerAddress, "unknown", "403"),

		get("limit.test", balancerAddress, "192.0.2.1", "a"),
		get("limit.test", balancerAddress, "192.0.2.1", "429"),
		get("limit.test", balancerAddress, "192.0.2.2", "a"),
		get("limit.test", stranger, "192.0.2.3", "a"),
		get("limit.test", stranger, "192.0.2.4", "429"),

		get("url.test", balancerAddress, "192.0.2.1", "401", "X-Real-IP: 192.0.2.1", "X-Forwarded-Proto: https", "X-Forwarded-Host: url.test"),
		get("url.test", stranger, "192.0.2.1", "401", "X-Real-IP: "+stranger, "X-Forwarded-Proto: http", "X-Forwarded-Host: url.test"),
		get("auth.test", stranger, "192.0.2.1", "401", "X-Real-IP", "X-Forwarded-Host", "X-Forwarded-Proto: http", "X-Forwarded-For: "+stranger),
	)
	f.explains(t, "http://open.test/", nil, "HTTPRoute/default/open.test")
	for path, want := range map[string]string{"/trusted": "198.51.100.1", "/untrusted": stranger} {
		testkit.Eventually(t, "the request log has "+path, func() error {
			items := must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{Host: "allow.test", Path: path})).Items
			if len(items) == 0 || items[0].Client != want {
				return fmt.Errorf("%+v", items)
			}
			return nil
		})
	}

	f.putSite(t, "open.test", wire.SiteSpec{RequestHeader: []string{"X-Real-IP: own", "/api X-Forwarded-Host:"}})
	f.eventually(t,
		get("open.test", stranger, "192.0.2.1", "a", "X-Real-IP: own", "X-Forwarded-Host: open.test"),
		get("open.test/api", stranger, "192.0.2.1", "b", "X-Real-IP: own", "X-Forwarded-Host"),
	)
	f.putSite(t, "allow.test", wire.SiteSpec{ProxyHeaders: wire.ProxyHeadersRemove})
	f.eventually(t, get("allow.test", balancerAddress, "192.0.2.1", "a", "X-Real-IP", "X-Forwarded-Host"))
}

// rawStream is a connection on which a request has been sent.
type rawStream struct {
	net.Conn

	reader *bufio.Reader
}

// open sends a request line, headers and a body on a new connection.
func (f *fleet) open(t *testing.T, host, line, body string, header ...string) rawStream {
	t.Helper()
	conn := must(f.dial(t.Context(), call{url: "http://" + host}))
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\n%s\r\n\r\n%s", line, host, strings.Join(header, "\r\n"), body)
	return rawStream{conn, bufio.NewReader(conn)}
}

// expect reads the response's headers.
func (s rawStream) expect(t *testing.T, status int) rawStream {
	t.Helper()
	response, err := http.ReadResponse(s.reader, nil) //nolint:bodyclose // The stream continues.
	if err != nil || response.StatusCode != status {
		t.Fatalf("got %+v and the error %v, want %d", response, err, status)
	}
	return s
}

// echoes checks that a tunnel returns a number of bytes.
func (s rawStream) echoes(t *testing.T, size int) {
	t.Helper()
	data := make([]byte, size)
	_, _ = s.Write(data) // reading reports the failure
	if _, err := io.ReadFull(s.reader, data); err != nil {
		t.Errorf("the tunnel is cut: %v", err)
	}
}

func testTunnels(t *testing.T, f *fleet) {
	const upgrade = "Connection: Upgrade\r\nUpgrade: "
	received := make(chan int64, 1)
	f.serve(t, "upgrading", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/upload" {
			upgradingBackend(w, r)
			return
		}
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		size, _ := io.Copy(io.Discard, r.Body) // nothing must arrive
		received <- size
	}))
	protocols := []string{"tailscale-control-protocol", "DERP", "SPDY/3.1"}
	f.putSite(t, "open.test", wire.SiteSpec{Service: "upgrading", Upgrade: protocols})
	f.putSite(t, "small.test", wire.SiteSpec{Service: "upgrading", Upgrade: protocols, MaxBody: "1KB"})
	f.putSite(t, "large.test", wire.SiteSpec{Service: "upgrading", Upgrade: protocols, MaxBody: "17MiB"})
	f.eventually(t, call{url: "http://small.test/", want: "200"}, call{url: "http://large.test/", want: "200"})
	for _, host := range []string{"open.test", "small.test"} {
		for _, protocol := range protocols {
			f.open(t, host, "POST /switch", "", upgrade+protocol, "Content-Length: 0").expect(t, 101).echoes(t, 10_000)
		}
		f.open(t, host, "GET /switch", "", upgrade+"DERP").expect(t, 101).echoes(t, 10_000)
		f.open(t, host, "GET /switch", "", upgrade+"websocket").expect(t, 101).echoes(t, 10_000)
		f.open(t, host, "GET /switch", "", upgrade+"other").expect(t, 403)
	}

	// The backend treats these as ordinary requests.
	chunks := "800\r\n" + strings.Repeat("x", 0x800) + "\r\n0\r\n\r\n"
	for _, protocol := range []string{"DERP", "websocket"} {
		f.open(t, "small.test", "POST /upload", strings.Repeat("x", 1001), upgrade+protocol, "Content-Length: 1001").expect(t, 413)
		f.open(t, "small.test", "POST /upload", chunks, upgrade+protocol, "Transfer-Encoding: chunked").expect(t, 413)
	}
	if f.lacks(t, "1.40", trafficTo("a", "new", bodyLimit("1")), "buffers request bodies") {
		return
	}
	// No buffer holds this body, and nothing counts it, so Envoy must not forward it.
	for _, protocol := range []string{"DERP", "websocket"} {
		f.open(t, "large.test", "POST /upload", chunks, upgrade+protocol, "Transfer-Encoding: chunked").expect(t, 200)
		if size := <-received; size > 0 {
			t.Errorf("the backend has received %d bytes without an upgrade to %s", size, protocol)
		}
	}
}

func testIdleTimeout(t *testing.T, f *fleet) {
	resume := make(chan struct{})
	f.serve(t, "silent", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/events" {
			upgradingBackend(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-resume:
			fmt.Fprint(w, "data: late\n\n")
		case <-r.Context().Done():
		}
	}))
	f.putSite(t, "long.test", wire.SiteSpec{Service: "silent", IdleTimeout: "1d"})
	f.putSite(t, "short.test", wire.SiteSpec{Service: "silent"})
	f.eventually(t, call{url: "http://short.test/", want: "200"})
	openBoth := func(host string) (socket, events rawStream) {
		socket = f.open(t, host, "GET /switch", "", "Connection: Upgrade", "Upgrade: websocket").expect(t, 101)
		return socket, f.open(t, host, "GET /events", "", "Connection: close").expect(t, 200)
	}
	socket, events := openBoth("long.test")
	pastBackendIdleTimeout := time.After(7500 * time.Millisecond)
	shortSocket, shortEvents := openBoth("short.test")
	for _, s := range []rawStream{shortSocket, shortEvents} {
		if _, err := io.ReadAll(s.reader); os.IsTimeout(err) {
			t.Errorf("the default has not ended the stream: %v", err)
		}
	}
	<-pastBackendIdleTimeout
	close(resume)
	socket.echoes(t, 1)
	if rest, err := io.ReadAll(events.reader); !strings.Contains(string(rest), "data: late") {
		t.Errorf("the event stream ends with %q and the error %v", rest, err)
	}
}
