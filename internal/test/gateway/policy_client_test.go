//go:build full

package gateway

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// clientPorts returns a Gateway with a listener for each spec, from port 81 upwards, a
// ClientTrafficPolicy for each listener, and a route to the backend a.
func clientPorts(protocol, annotations string, specs ...string) string {
	gateway, rest := "--- Gateway edge\nmetadata: {annotations: {"+annotations+"}}\nlisteners:\n", "--- HTTPRoute all\nrules: [{to: a}]\n"
	for i, spec := range specs {
		gateway += fmt.Sprintf("- {name: p%d, port: %[1]d, protocol: %s}\n", 81+i, protocol)
		rest += fmt.Sprintf("--- ClientTrafficPolicy p%d\ntarget: Gateway/edge#p%[1]d\n%s\n", 81+i, spec)
	}
	return gateway + rest
}

const (
	httpsProtocol = "HTTPS, tls: {certificateRefs: [{name: site}]}"
	// onlyOffice admits the clients in 192.0.2.0/24.
	onlyOffice = "\n--- SecurityPolicy office\nauthorization: {rules: [{action: Allow, principal: {clientCIDRs: [192.0.2.0/24]}}]}\n"
)

func refusedClientPolicy(spec, want string) refusal {
	return refusal{"--- ClientTrafficPolicy x\n" + spec, want}
}

func (policies) ClientAddress() []scenario {
	const proxyHeader = "PROXY TCP4 192.0.2.7 192.0.2.1 40000 80\r\n"
	forwarded := func(list string) headers { return headers{"X-Forwarded-For: " + list} }
	return []scenario{{
		name: "headers",
		documents: clientPorts("HTTP", `ecp.internal/trusted-hops: "1"`,
			"clientIPDetection: {xForwardedFor: {numTrustedHops: 2}}",
			"clientIPDetection: {xForwardedFor: {trustedCIDRs: [127.0.0.9/32, 10.0.0.1/8]}}",
			"clientIPDetection: {customHeader: {name: Real-Ip}}",
			"clientIPDetection: {customHeader: {name: Real-Ip, failClosed: true}}",
			"clientIPDetection: {xForwardedFor: {numTrustedHops: 0}}",
		) + strings.Replace(onlyOffice, "192.0.2.0/24", "192.0.2.0/24, 127.0.0.7/32", 1),
		calls: []call{
			{url: "http://x.test:81/", header: forwarded("192.0.2.7, 10.0.0.1"), want: "a"},
			{url: "http://x.test:81/", header: forwarded("10.0.0.1, 192.0.2.7"), want: "403"},
			{url: "http://x.test:82/", from: "127.0.0.9", header: forwarded("192.0.2.7,10.1.1.1"), want: "a", sawHeader: forwarded("192.0.2.7,10.1.1.1,127.0.0.9")},
			{url: "http://x.test:82/", from: "127.0.0.9", header: forwarded("192.0.2.7,198.51.100.1"), want: "403"},
			{url: "http://x.test:82/", from: "127.0.0.8", header: forwarded("192.0.2.7"), want: "403"},
			{url: "http://x.test:83/", header: headers{"Real-Ip: 192.0.2.7"}, want: "a"},
			{url: "http://x.test:83/", header: forwarded("192.0.2.7"), want: "403"},
			{url: "http://x.test:83/", from: "127.0.0.7", want: "a"},
			{url: "http://x.test:84/", header: headers{"Real-Ip: 192.0.2.7"}, want: "a"},
			{url: "http://x.test:84/", from: "127.0.0.7", want: "403"},
			{url: "http://x.test:85/", header: forwarded("192.0.2.7"), want: "403"},
		},
		refused: []refusal{
			refusedClientPolicy("clientIPDetection: {xForwardedFor: {trustedCIDRs: [10.0.0.0/33]}}", "trustedCIDRs[0]"),
		},
		then: func(t *testing.T, f *fleet) { f.explains(t, "http://x.test:83/", nil, "HTTPRoute/default/all") },
	}, {
		name: "PROXY protocol",
		documents: clientPorts("HTTP", `ecp.internal/proxy-protocol: "true"`,
			"", "enableProxyProtocol: false", "proxyProtocol: {optional: true}", "proxyProtocol: {}\nenableProxyProtocol: false"),
		calls: []call{
			{url: "http://x.test:81/", want: "refused"},
			{url: "http://x.test:82/", want: "a"},
			{url: "http://x.test:83/", want: "a"},
			{url: "http://x.test:83/", preamble: proxyHeader, want: "a", sawHeader: forwarded("192.0.2.7")},
			{url: "http://x.test:84/", preamble: proxyHeader, want: "a", sawHeader: forwarded("192.0.2.7")},
			{url: "http://x.test:84/", want: "refused"},
		},
	}, {
		name: "invalid and conflicting policies", kubernetes: true,
		documents: services("a") + `
--- Gateway edge
listeners:
- {name: a, port: 80, protocol: HTTP, hostname: a.test}
- {name: b, port: 80, protocol: HTTP, hostname: b.test}
- {name: c, port: 80, protocol: HTTP, hostname: c.test}
- {name: d, port: 81, protocol: HTTP}
- {name: e, port: 443, hostname: e.test, protocol: ` + httpsProtocol + `}
- {name: f, port: 443, hostname: f.test, protocol: ` + httpsProtocol + `}
- {name: g, port: 443, hostname: g.test, protocol: ` + httpsProtocol + `}
--- HTTPRoute all
rules: [{to: a}]
--- ClientTrafficPolicy gateway
headers: {lateResponseHeaders: {set: [{name: Policy, value: gateway}]}}
--- ClientTrafficPolicy a
target: Gateway/edge#a
clientIPDetection: {customHeader: {name: Real-Ip}}
--- ClientTrafficPolicy b
target: Gateway/edge#b
path: {disableMergeSlashes: true}
--- ClientTrafficPolicy d
target: Gateway/edge#d
clientIPDetection: {xForwardedFor: {trustedCIDRs: [10.0.0.0/33]}}
--- ClientTrafficPolicy e
target: Gateway/edge#e
headers: {lateResponseHeaders: {set: [{name: Policy, value: e}]}}
--- ClientTrafficPolicy f
target: Gateway/edge#f
proxyProtocol: {}`,
		status: `
			ClientTrafficPolicy/gateway#0 Accepted=True
			ClientTrafficPolicy/a#0 Accepted=False/Invalid
			ClientTrafficPolicy/b#0 Accepted=False/Invalid
			ClientTrafficPolicy/d#0 Accepted=False/Invalid
			ClientTrafficPolicy/e#0 Accepted=True
			ClientTrafficPolicy/f#0 Accepted=False/Invalid`,
		calls: []call{
			{url: "http://a.test/", want: "500"},
			{url: "http://b.test//x", want: "a", saw: seen{URI: "/x"}, gotHeader: headers{"Policy: gateway"}},
			{url: "http://c.test/", want: "a"},
			{url: "http://x.test:81/", want: "500"},
			{url: "https://e.test/", want: "a", gotHeader: headers{"Policy: e"}},
			{url: "https://f.test/", want: "a", gotHeader: headers{"Policy: gateway"}},
		},
	}}
}

// explains checks that explain finds a route for a request.
func (f *fleet) explains(t *testing.T, url string, header map[string]string, route string) {
	t.Helper()
	got := must(api.Explain(t.Context(), f.name, wire.ExplainRequest{URL: url, Headers: header}))
	if got.Outcome != wire.ExplainForward || !strings.Contains(fmt.Sprint(*got), route) {
		t.Errorf("explain %s: %+v, want the route %s", url, got, route)
	}
}

func (policies) ClientRequests() []scenario {
	return []scenario{{
		name: "paths and headers",
		documents: clientPorts("HTTP", "ecp.internal/allow: 'underscores,repeated-slashes'",
			"path: {escapedSlashesAction: KeepUnchanged}\nheaders: {withUnderscoresAction: Allow}",
			"path: {escapedSlashesAction: RejectRequest, disableMergeSlashes: false}\nheaders: {withUnderscoresAction: RejectRequest}",
			"path: {escapedSlashesAction: UnescapeAndForward}\nheaders: {withUnderscoresAction: DropHeader}", `headers:
  earlyRequestHeaders:
    set: [{name: New, value: "%REQ(old)%"}, {name: Text, value: "100% %HOSTNAME% %REQ(:method)%"}]
    add: [{name: List, value: two}]
    remove: [Old]
  lateResponseHeaders:
    set: [{name: Set, value: "%REQ(new)%"}]
    add: [{name: Added, value: two}]
    remove: [Removed]`) + `
--- HTTPRoute early
rules: [{matches: [{headers: [{name: New, value: b}]}], to: b}, {matches: [{path: {value: /gone}}]}]`,
		warnings: []string{"%HOSTNAME% is sent as text"},
		calls: []call{
			{url: "http://x.test:81/a%2Fb//c", header: headers{"A_b: c"}, want: "a", saw: seen{URI: "/a%2Fb//c"}, sawHeader: headers{"A_b: c"}},
			{url: "http://x.test:82/a%2Fb", want: "400"},
			{url: "http://x.test:82/a//b", want: "a", saw: seen{URI: "/a/b"}},
			{url: "http://x.test:82/", header: headers{"A_b: c"}, want: "400"},
			{url: "http://x.test:83/a%2Fb", header: headers{"A_b: c"}, want: "a", saw: seen{URI: "/a/b"}, sawHeader: headers{"A_b"}},
			{
				url: "http://x.test:84/", header: headers{"Old: b", "List: one", "Test-Respond: Set: x", "Test-Respond: Added: one", "Test-Respond: Removed: x"},
				want: "b", sawHeader: headers{"New: b", "Old", "List: one,two", "Text: 100% %HOSTNAME% GET"},
				gotHeader: headers{"Set: b", "Added: one,two", "Removed"},
			},
			{url: "http://x.test:84/", header: headers{"New: b"}, want: "a"},
			{url: "http://x.test:84/gone", want: "500", gotHeader: headers{"Added: two"}},
		},
		refused: []refusal{
			refusedClientPolicy("headers: {earlyRequestHeaders: {remove: [Host]}}", "remove[0]"),
			refusedClientPolicy(`headers: {lateResponseHeaders: {add: [{name: A, value: "%PER_REQUEST_STATE(a)%"}]}}`, "add[0]"),
		},
		then: func(t *testing.T, f *fleet) {
			f.explains(t, "http://x.test:84/", map[string]string{"old": "b"}, "HTTPRoute/default/early")
			f.explains(t, "http://x.test:84/", map[string]string{"new": "b"}, "HTTPRoute/default/all")
		},
	}, {
		name: "timeouts",
		documents: clientPorts("HTTP", "", "timeout: {http: {requestReceivedTimeout: 50ms}}",
			"timeout: {http: {streamIdleTimeout: 50ms}}", "timeout: {http: {idleTimeout: 50ms}}"),
		then: func(t *testing.T, f *fleet) {
			for _, port := range []int{81, 82} {
				conn := f.connect(t, "tcp", port)
				must(io.WriteString(conn, "POST / HTTP/1.1\r\nHost: x.test\r\nContent-Length: 1\r\n\r\n"))
				if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 408 ") {
					t.Errorf("port %d answered an incomplete request with %q, %v", port, line, err)
				}
			}
			if _, err := io.ReadAll(f.connect(t, "tcp", 83)); err != nil {
				t.Errorf("the idle connection was not closed: %v", err)
			}
		},
	}}
}

func (policies) ClientCertificates() []scenario {
	validation := func(ca, more string) string {
		return "tls: {clientValidation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: " + ca + "}]" + more + "}}"
	}
	const inherit = "metadata: {annotations: {ecp.internal/settings: '{\"inherit\": true}'}}\n"
	const header = "--- ClientTrafficPolicy gateway\nheaders: {lateResponseHeaders: {set: [{name: Policy, value: gateway}]}}\n"
	return []scenario{{
		name: "required and optional",
		documents: clientPorts(httpsProtocol, "", validation("ca", ""), validation("ca", ", optional: true"), inherit+validation("other-ca", "")) +
			header + caBundles,
		calls: []call{
			{url: "https://x.test:81/", cert: "client", want: "a", gotHeader: headers{"Policy"}, sawHeader: headers{"Ssl-Client-Verify"}},
			{url: "https://x.test:81/", want: "refused"},
			{url: "https://x.test:81/", cert: "other-client", want: "refused"},
			{url: "https://x.test:82/", want: "a"},
			{url: "https://x.test:82/", cert: "other-client", want: "refused"},
			{url: "https://x.test:83/", cert: "other-client", want: "a", gotHeader: headers{"Policy: gateway"}},
			{url: "https://x.test:83/", want: "refused"},
		},
		refused: []refusal{
			refusedClientPolicy("tls: {clientValidation: {}}", "caCertificateRefs"),
			{"--- ClientTrafficPolicy p81\ntarget: Gateway/edge#p81\n" + validation("ca, namespace: team", ""), "ReferenceGrant"},
			{"--- ClientTrafficPolicy p83\ntarget: Gateway/edge#p83\nhttp3: {}\n" + inherit + validation("ca", ""), "with inherit"},
			{"--- ClientTrafficPolicy gateway\n" + validation("ca", ""), "already validates"},
		},
		then: func(t *testing.T, f *fleet) {
			f.explains(t, "https://x.test:81/", nil, "requires a client certificate")
			if warnings := f.forcedWarnings(t, "--- ClientTrafficPolicy gateway\n"+validation("ca", "")+"\n--- ClientTrafficPolicy p83\ntarget: Gateway/edge#p83"); !strings.Contains(warnings, "lose its tls.clientValidation") {
				t.Errorf("the warnings are %s", warnings)
			}
		},
	}, {
		name: "a missing CA", kubernetes: true,
		documents: services("a") + clientPorts(httpsProtocol, "", validation("ca", ""), inherit+validation("ca", "")),
		calls:     []call{{url: "https://x.test:81/", cert: "client", want: "500"}, {url: "https://x.test:82/", want: "500"}},
		then: func(t *testing.T, f *fleet) {
			c := call{url: "https://x.test:81/"}
			transport := f.transport(c)
			defer transport.CloseIdleConnections()
			forwarded := func() bool {
				response, err := transport.RoundTrip(must(http.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)))
				if err != nil {
					return false
				}
				defer response.Body.Close()
				return response.StatusCode == http.StatusOK
			}
			forwarded() // opens the connection
			f.change(t, f.update(caBundles))
			f.eventually(t, call{url: c.url, cert: "client", want: "a"})
			if forwarded() {
				t.Error("a connection without a certificate is served once the CA exists")
			}
		},
	}}
}

func (policies) ClientConnections() []scenario {
	return []scenario{{
		name: "TLS",
		documents: clientPorts(httpsProtocol, "", `tls: {minVersion: "1.3", alpnProtocols: [http/1.1]}`,
			`tls: {minVersion: "1.0", maxVersion: "1.2", alpnProtocols: []}`, "tls: {minVersion: Auto}"),
		calls:   []call{{url: "https://x.test:81/", want: "a"}, {url: "https://x.test:83/", http2: true, want: "a"}},
		refused: []refusal{refusedClientPolicy(`tls: {maxVersion: "1.1"}`, "maxVersion")},
		then: func(t *testing.T, f *fleet) {
			for _, c := range []struct {
				port    int
				highest uint16
				want    string
			}{
				{81, tls.VersionTLS13, "TLS 1.3 http/1.1"},
				{81, tls.VersionTLS12, "refused"},
				{82, tls.VersionTLS13, "TLS 1.2 "},
				{82, tls.VersionTLS10, "TLS 1.0 "},
				{83, tls.VersionTLS12, "TLS 1.2 h2"},
				{83, tls.VersionTLS11, "refused"},
			} {
				config := call{}.tlsConfig()
				config.MinVersion, config.MaxVersion, config.NextProtos = tls.VersionTLS10, c.highest, []string{"h2", "http/1.1"}
				conn, got := tls.Client(f.connect(t, "tcp", c.port), config), "refused"
				if conn.HandshakeContext(t.Context()) == nil {
					got = tls.VersionName(conn.ConnectionState().Version) + " " + conn.ConnectionState().NegotiatedProtocol
				}
				if got != c.want {
					t.Errorf("port %d, up to %s: got %q, want %q", c.port, tls.VersionName(c.highest), got, c.want)
				}
			}
		},
	}, {
		name: "HTTP2",
		documents: clientPorts("HTTP", "", "http2: {onInvalidMessage: TerminateConnection}",
			"http2: {initialStreamWindowSize: 64Ki, initialConnectionWindowSize: 1Mi, maxConcurrentStreams: 7, onInvalidMessage: TerminateStream}"),
		calls:   []call{{url: "http://x.test:82/", http2: true, method: "POST", body: 2 << 20, want: "a"}},
		refused: []refusal{refusedClientPolicy("http2: {initialStreamWindowSize: 1Ki}", "initialStreamWindowSize")},
		then: func(t *testing.T, f *fleet) {
			for port, want := range map[int]string{81: "100 1048576 16777216 false", 82: "7 65536 1048576 true"} {
				if got := probeHTTP2(f.connect(t, "tcp", port)); got != want {
					t.Errorf("port %d: got %q, want %q", port, got, want)
				}
			}
		},
	}, {
		name: "sockets",
		documents: clientPorts("HTTP", "", "tcpKeepalive: {probes: 3, idleTime: 100s, interval: 5s}",
			"connection: {bufferLimit: 100Ki, maxAcceptPerSocketEvent: 5}"),
		warnings: []string{"maxAcceptPerSocketEvent"},
		calls:    []call{{url: "http://x.test:81/", want: "a"}, {url: "http://x.test:82/", method: "POST", body: 1 << 20, want: "a"}},
		refused: []refusal{
			refusedClientPolicy("tcpKeepalive: {idleTime: 10h}", "idleTime"), refusedClientPolicy("connection: {bufferLimit: 4Gi}", "bufferLimit"),
		},
		then: func(t *testing.T, f *fleet) {
			f.configured(t, "dynamic_listeners", `"per_connection_buffer_limit_bytes": 102400`,
				`"level": "6", "name": "5", "int_value": "5"`, `"level": "6", "name": "6", "int_value": "3"`)
			f.awaitKeepalive(t, 81, 100)
			f.change(t, f.update("--- ClientTrafficPolicy p81\ntarget: Gateway/edge#p81\ntcpKeepalive: {idleTime: 200s}"))
			f.awaitKeepalive(t, 81, 200)
		},
	}}
}

// probeHTTP2 returns the server's stream limit and both windows, and whether the connection survives a
// request without a method.
func probeHTTP2(conn net.Conn) string {
	must(io.WriteString(conn, http2.ClientPreface))
	framer, block := http2.NewFramer(conn, conn), new(bytes.Buffer)
	_ = framer.WriteSettings()
	var streams, streamWindow, window uint32
	for {
		frame, err := framer.ReadFrame()
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				streams, _ = frame.Value(http2.SettingMaxConcurrentStreams)
				streamWindow, _ = frame.Value(http2.SettingInitialWindowSize)
			}
		case *http2.WindowUpdateFrame:
			window = 65535 + frame.Increment
			_ = hpack.NewEncoder(block).WriteField(hpack.HeaderField{Name: ":path", Value: "/"})
			_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
		case *http2.RSTStreamFrame, *http2.HeadersFrame:
			_ = framer.WritePing(false, [8]byte{})
		}
		if _, alive := frame.(*http2.PingFrame); alive || err != nil {
			return fmt.Sprint(streams, streamWindow, window, alive)
		}
	}
}

// awaitKeepalive waits until the kernel has a keepalive timer for Envoy's end of a new connection.
func (f *fleet) awaitKeepalive(t *testing.T, port, seconds int) {
	t.Helper()
	testkit.Eventually(t, "a connection has a keepalive timer", func() error {
		conn := f.connect(t, "tcp", port)
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: x.test\r\n\r\n") // the listener that is being replaced may reset it
		if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || response.Body.Close() != nil {
			return fmt.Errorf("no response: %w", err)
		}
		_, _ = io.WriteString(conn, "G") // acknowledges the response, which stops the retransmission timer
		pattern := fmt.Sprintf(`:%04X \w+:%04X 01 \S+ 02:(\w+)`, port+f.offset, conn.LocalAddr().(*net.TCPAddr).Port)
		var ticks int
		if match := regexp.MustCompile(pattern).FindSubmatch(must(os.ReadFile("/proc/net/tcp"))); match != nil {
			_, _ = fmt.Sscanf(string(match[1]), "%x", &ticks)
		}
		if left := ticks / 100; left > seconds || left < seconds-50 {
			return fmt.Errorf("the timer expires in %d s", left)
		}
		return nil
	})
}
