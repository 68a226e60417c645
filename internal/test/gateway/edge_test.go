package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestEdgeDefaults(t *testing.T) { run(t, edgeScenarios()) }

const publicAndAdmin = `
--- HTTPRoute app
rules: [{to: a}, {matches: [{path: {value: /admin}}], to: b}]
`

func edgeScenarios() []scenario {
	const proxyHeader = "PROXY TCP4 192.0.2.7 192.0.2.1 40000 80\r\n"
	return []scenario{{
		name: "requests are normalized", documents: webGateway + publicAndAdmin,
		calls: []call{
			{url: "http://x.test/public/../admin/./x", want: "b", saw: seen{URI: "/admin/x"}},
			{url: "http://x.test/public/%2e%2e/%61dmin", want: "b", saw: seen{URI: "/admin"}},
			{url: "http://x.test//admin///x?a=//", want: "b", saw: seen{URI: "/admin/x?a=//"}},
			redirect("http://x.test/admin%2Fx", "307", "/admin/x"),
			{url: "http://x.test/", header: headers{"X_User: root"}, want: "400"},
			{
				url: "http://x.test/", want: "a",
				header:    headers{"X-Forwarded-For: 192.0.2.7", "X-Forwarded-Proto: https", "X-Forwarded-Client-Cert: By=x"},
				sawHeader: headers{"X-Envoy-External-Address: 127.0.0.1", "X-Forwarded-Proto: http", "X-Forwarded-Client-Cert"},
			},
			// Clients cannot control Envoy's retries.
			{url: "http://x.test/", header: headers{"X-Envoy-Retry-On: 5xx", "Test-Fail: 500 1"}, want: "500"},
		},
	}, {
		name: "protocols", documents: webGateway + publicAndAdmin,
		calls: []call{
			{url: "ws://x.test/", want: "a"},
			{url: "wss://x.test/", want: "a"},
			{url: "http://x.test/", http2: true, want: "a"},
			{url: "https://x.test/", http2: true, method: "POST", body: 4 << 20, want: "a"},
			{url: "http://x.test/", method: "POST", body: 4 << 20, want: "a"},
			// Common Java clients offer these upgrades by default, and expect a server to ignore them.
			{url: "http://x.test/", header: headers{"Connection: Upgrade", "Upgrade: TLS/1.2"}, want: "a"},
			{url: "http://x.test/", header: headers{"Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AA"}, want: "a"},
		},
		then: func(t *testing.T, f *fleet) {
			checkStreaming(t, f, call{url: "http://x.test/"}, func() {})
			checkStreaming(t, f, call{url: "https://x.test/", http2: true}, func() {})
			checkTLSVersions(t, f)
			checkHTTP2Settings(t, f)
		},
	}, {
		name: "any method and many headers",
		documents: webGateway + `
--- Service h2
metadata: {annotations: {ecp.internal/endpoints: 80=b}}
ports: [{port: 80, appProtocol: kubernetes.io/h2c}]
--- HTTPRoute app
rules: [{to: a}, {matches: [{path: {value: /h2}}], to: h2}]`,
		then: func(t *testing.T, f *fleet) {
			many := func(n int, format string) (lines headers) {
				for i := range n {
					lines = append(lines, fmt.Sprintf(format, i))
				}
				return lines
			}
			for url, want := range map[string]string{"http://x.test/": "a", "https://x.test/h2": "b"} {
				for _, http2 := range []bool{false, true} {
					f.check(t,
						call{url: url, http2: http2, method: "LIST", want: want, saw: seen{Method: "LIST"}},
						call{url: url, http2: http2, header: many(240, "Cookie: c%d=1"), want: want},
						call{url: url, http2: http2, header: many(240, "Test-Respond: X-%d: 1"), want: want, gotHeader: headers{"X-239: 1"}},
					)
				}
			}
			f.check(t, call{url: "http://x.test/", header: many(257, "X-%d: 1"), want: "431"})
			f.configured(t, "dynamic_active_clusters", `"initial_stream_window_size": 4194304`, `"initial_connection_window_size": 1073741824`)
		},
	}, {
		name: "limits", documents: webGateway + publicAndAdmin,
		then: func(t *testing.T, f *fleet) {
			f.configured(t, "dynamic_listeners", `"per_connection_buffer_limit_bytes": 32768`, `"idle_timeout": "3600s"`,
				`"stream_idle_timeout": "300s"`, `"request_headers_timeout": "10s"`, `"transport_socket_connect_timeout": "10s"`)
			f.configured(t, "dynamic_active_clusters", `"per_connection_buffer_limit_bytes": 32768`)
			f.configured(t, "dynamic_route_configs", `"timeout": "0s"`)
		},
	}, {
		name:      "an endpoint refuses connections",
		documents: httpGateway + "--- HTTPRoute app\nrules: [{to: half-down}]",
		then: func(t *testing.T, f *fleet) {
			for range 4 {
				f.check(t, call{url: "http://x.test/", method: "POST", body: 512 << 10, want: "a"})
			}
			f.check(t, call{url: "ws://x.test/", want: "a"}, call{url: "http://x.test/", shares: map[string]int{"a": 100}})
			testkit.Until(t, "the endpoint is ejected", func() bool {
				f.check(t, call{url: "http://x.test/", want: "a"})
				return strings.Contains(f.admin(t, "/clusters"), "failed_outlier_check")
			})
		},
	}, {
		name: "application errors eject no endpoint",
		documents: httpGateway + `
--- Service pair
metadata: {annotations: {ecp.internal/addresses: "127.0.0.1:<port of a>,127.0.0.1:<port of b>"}}
--- HTTPRoute app
rules: [{to: pair}]`,
		then: func(t *testing.T, f *fleet) {
			for range 20 {
				f.check(t, call{url: "http://x.test/", header: headers{"Test-Fail: 503 1"}, want: "503"})
			}
			if clusters := f.admin(t, "/clusters"); strings.Contains(clusters, "failed_outlier_check") {
				t.Error("an endpoint was ejected")
			}
		},
	}, {
		name: "annotations",
		documents: `
--- Gateway edge
metadata: {annotations: {ecp.internal/allow: "escaped-slashes,repeated-slashes,underscores", ecp.internal/access-log: stdout}}
listeners: [{name: http, port: 80, protocol: HTTP}]
--- Gateway balanced
metadata: {annotations: {ecp.internal/trusted-hops: "1", ecp.internal/allow: underscores}}
listeners: [{name: http, port: 81, protocol: HTTP}]
--- Gateway proxied
metadata: {annotations: {ecp.internal/proxy-protocol: "true"}}
listeners:
- {name: http, port: 82, protocol: HTTP}
- {name: https, port: 443, protocol: HTTPS, hostname: shop.test, tls: {certificateRefs: [{name: site}]}}
- {name: tcp, port: 83, protocol: TCP}
- {name: udp, port: 53, protocol: UDP}
--- HTTPRoute app
parentRefs: [{name: edge}, {name: balanced}, {name: proxied}]
rules: [{to: a}]
--- TCPRoute app
parentRefs: [{name: proxied}]
rules: [{to: a}]
--- UDPRoute app
parentRefs: [{name: proxied}]
rules: [{to: a}]`,
		calls: []call{
			{url: "http://x.test/logged%2Fx//y", header: headers{"X_User: me"}, want: "a", saw: seen{URI: "/logged%2Fx//y"}},
			{url: "http://x.test:81/a//b", header: headers{"X_User: me"}, want: "a", saw: seen{URI: "/a/b"}},
			{
				url: "http://x.test:81/", header: headers{"X-Forwarded-For: 192.0.2.9, 192.0.2.7", "X-Forwarded-Proto: https"}, want: "a",
				sawHeader: headers{"X-Envoy-External-Address: 192.0.2.7", "X-Forwarded-Proto: https"},
			},
			{url: "http://x.test:82/", preamble: proxyHeader, want: "a", sawHeader: headers{"X-Forwarded-For: 192.0.2.7"}},
			{url: "https://shop.test/", preamble: proxyHeader, want: "a", sawHeader: headers{"X-Forwarded-For: 192.0.2.7"}},
			{url: "http://x.test:83/", preamble: proxyHeader, want: "a"},
			{url: "http://x.test:82/", want: "refused"},
		},
		then: func(t *testing.T, f *fleet) {
			f.checkUDP(t, 53, "a")
			testkit.Until(t, "the request is logged", func() bool {
				return strings.Contains(string(must(os.ReadFile(f.envoy.LogFile()))), "/logged%2Fx")
			})
		},
	}}
}

// TestBindAddress uses a fleet without a proxy, because tests listen only on loopback.
func TestBindAddress(t *testing.T) {
	f := newFleet(t, "bind", nil)
	f.ip = ""
	f.change(t, f.update(httpGateway+`
--- Gateway dual
metadata: {annotations: {ecp.internal/bind: "::"}}
listeners: [{name: dns, port: 53, protocol: UDP}]
--- UDPRoute dns
parentRefs: [{name: dual}]
rules: [{to: a}]`))
	listeners := f.generated(t, "listener")
	for name, fragments := range map[string][]string{
		"listener gateway/tcp-80": {`"address":"0.0.0.0"`, `"port_value":80`},
		"listener gateway/udp-53": {`"address":"::"`, `"ipv4_compat":true`},
	} {
		for _, fragment := range fragments {
			if !strings.Contains(listeners[name], fragment) {
				t.Errorf("%s lacks %s: %v", name, fragment, listeners)
			}
		}
	}
}

// checkStreaming checks that neither body is buffered. It calls pause between two exchanges.
func checkStreaming(t *testing.T, f *fleet, c call, pause func()) {
	t.Helper()
	body, send := io.Pipe()
	defer send.Close()
	request := must(http.NewRequestWithContext(t.Context(), http.MethodPost, c.url, body))
	request.Header.Set("Test-Echo", "true")
	go func() { _, _ = io.WriteString(send, "1") }()
	response, err := f.transport(c).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	got := make([]byte, 2)
	_, _ = io.ReadFull(response.Body, got[:1])
	pause()
	_, _ = io.WriteString(send, "2")
	if _, err := io.ReadFull(response.Body, got[1:]); string(got) != "12" {
		t.Errorf("%s streamed %q, %v", c.url, got, err)
	}
}

func checkTLSVersions(t *testing.T, f *fleet) {
	t.Helper()
	for version, want := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		config := &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version}
		if err := tls.Client(f.connect(t, "tcp", 443), config).HandshakeContext(t.Context()); (err == nil) != want {
			t.Errorf("handshake with %s: %v", tls.VersionName(version), err)
		}
	}
}

func checkHTTP2Settings(t *testing.T, f *fleet) {
	t.Helper()
	conn := f.connect(t, "tcp", 80)
	must(io.WriteString(conn, http2.ClientPreface))
	framer := http2.NewFramer(conn, conn)
	if err := framer.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	for {
		switch frame := must(framer.ReadFrame()).(type) {
		case *http2.SettingsFrame:
			streams, _ := frame.Value(http2.SettingMaxConcurrentStreams)
			window, _ := frame.Value(http2.SettingInitialWindowSize)
			if !frame.IsAck() && (streams != 100 || window != 1<<20) {
				t.Errorf("HTTP/2 allows %d streams with windows of %d bytes", streams, window)
			}
		case *http2.WindowUpdateFrame:
			if window := frame.Increment + 65535; window != 16<<20 {
				t.Errorf("the HTTP/2 connection window is %d bytes", window)
			}
			return
		}
	}
}
