//go:build full

package gateway

import (
	"context"
	"crypto/tls"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// overQUIC returns a client that keeps its connections to a listener's port. It uses a call's
// url, host and header.
func (f *fleet) overQUIC(t *testing.T, port int) func(call) string {
	transport := &http3.Transport{
		TLSClientConfig: call{}.tlsConfig(),
		Dial: func(ctx context.Context, _ string, config *tls.Config, options *quic.Config) (*quic.Conn, error) {
			return quic.DialAddr(ctx, f.address(port), config, options)
		},
	}
	t.Cleanup(func() { _ = transport.Close() })
	return func(c call) string {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		request := must(http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil))
		request.Host = c.host
		for _, line := range c.header {
			name, value, _ := strings.Cut(line, ": ")
			request.Header.Add(name, value)
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return strconv.Itoa(response.StatusCode)
		}
		return seenIn(response.Header).Backend
	}
}

func (policies) HTTP3() []scenario {
	const documents = caBundles + `
--- Gateway edge
tls: {frontend: {default: {}, perPort: [{port: 444, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]}}
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: shop, port: 443, hostname: shop.test, protocol: ` + httpsProtocol + `}
- {name: second, port: 443, hostname: second.test, protocol: HTTPS, tls: {certificateRefs: [{name: second}]}}
- {name: mutual, port: 444, protocol: ` + httpsProtocol + `}
--- HTTPRoute all
hostnames: [shop.test, second.test]
rules: [{to: a}]
--- ClientTrafficPolicy all
http3: {}
--- ClientTrafficPolicy second
target: Gateway/edge#second
http3: {advertisedPort: 8443}
`
	return []scenario{{
		name: "the same routes and policies", documents: documents,
		warnings: []string{"validates client certificates"},
		calls: []call{
			{url: "https://shop.test/", want: "a", gotHeader: headers{`Alt-Svc: h3=":443"; ma=86400`}},
			{url: "https://second.test/", want: "a", gotHeader: headers{`Alt-Svc: h3=":8443"; ma=86400`}},
			{url: "https://shop.test:444/", cert: "client", want: "a", gotHeader: headers{"Alt-Svc"}},
			{url: "http://shop.test/", want: "a", gotHeader: headers{"Alt-Svc"}},
		},
		status:  "Gateway/edge#shop ecp.internal/HTTP3=True\nGateway/edge#mutual !ecp.internal/HTTP3=True",
		refused: []refusal{{"--- Gateway dns\nlisteners: [{name: udp, port: 443, protocol: UDP}]", "HTTP/3 needs UDP port 443"}},
		then: func(t *testing.T, f *fleet) {
			open, shop := f.overQUIC(t, 443), call{url: "https://shop.test/"}
			testkit.Until(t, "a request over QUIC succeeds", func() bool { return open(shop) == "a" })
			if listeners := f.generated(t, "listener"); listeners["listener gateway/udp-443"] == "" || listeners["listener gateway/udp-444"] != "" {
				t.Error("only the listeners that do not validate clients must accept QUIC")
			}
			f.explains(t, "https://shop.test/", nil, "HTTPRoute/default/all")
			f.change(t, f.update("--- SecurityPolicy deny\ntarget: all\nauthorization: {defaultAction: Deny}"))
			testkit.Until(t, "the open connection is refused", func() bool { return open(shop) != "a" })
			testkit.Until(t, "a new connection gets 403", func() bool { return f.overQUIC(t, 443)(shop) == "403" })
			f.change(t, f.update("--- SecurityPolicy deny\ntarget: all\nauthorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}"))
			testkit.Until(t, "a new connection passes the guard", func() bool { return f.overQUIC(t, 443)(shop) == "a" })
		},
	}}
}

// Browsers send the requests for all names in a certificate over the first connection.
func (policies) HTTP3WithSharedCertificate() []scenario {
	documents := `--- Gateway edge
listeners:
- {name: wild, port: 443, hostname: "*.x.test", protocol: ` + httpsProtocol + `}
- {name: other, port: 443, hostname: other.x.test, protocol: HTTPS, tls: {certificateRefs: [{name: second}]}}
- {name: passed, port: 443, hostname: passed.x.test, protocol: TLS, tls: {mode: Passthrough}}`
	for _, name := range []string{"www", "wiki", "proxied", "limited", "tcp"} {
		documents += "\n- {name: " + name + ", port: 443, hostname: " + name + ".x.test, protocol: " + httpsProtocol + "}"
	}
	documents += `
--- HTTPRoute quic-all
rules: [{to: a}]
--- HTTPRoute quic-wiki
parentRefs: [{name: edge, sectionName: wiki}]
rules: [{matches: [{path: {value: /own}}], to: b}]
--- SecurityPolicy wiki
target: Gateway/edge#wiki
basicAuth: {users: {name: quic-users}}
--- BackendTrafficPolicy limited
target: Gateway/edge#limited
rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}
--- ClientTrafficPolicy all
http3: {}
--- ClientTrafficPolicy wiki
target: Gateway/edge#wiki
http3: {}
--- ClientTrafficPolicy proxied
target: Gateway/edge#proxied
http3: {}
clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}
--- ClientTrafficPolicy tcp
target: Gateway/edge#tcp
tls: {minVersion: "1.3"}
`
	const www, wiki = "https://www.x.test/own", "https://wiki.x.test/own"
	ann := basicLogin("ann", "one")
	return []scenario{{
		name: "only equivalent listeners share connections", documents: documents, thenOnOldest: true,
		setup:    func(t *testing.T, _ *fleet) { putKeyed(t, "quic-users", ".htpasswd", htpasswdLine("ann", "one")) },
		warnings: slices.Repeat([]string{"is not valid for"}, 7),
		await:    []call{{url: wiki, header: ann, want: "b"}},
		calls:    []call{{url: www, host: "wiki.x.test", http2: true, want: "421"}, {url: "https://limited.x.test/", want: "a"}},
		then: func(t *testing.T, f *fleet) {
			send := f.overQUIC(t, 443)
			testkit.Until(t, "a request over QUIC succeeds", func() bool { return send(call{url: wiki, header: ann}) == "b" })
			for _, c := range []call{
				{url: www, host: "wiki.x.test", header: ann, want: "b"},
				{url: www, host: "wiki.x.test", want: "401"},
				{url: wiki, host: "www.x.test", want: "a"},
				{url: wiki, host: "any.x.test", want: "a"},
				{url: "https://any.x.test/", host: "wiki.x.test", want: "401"},
				{url: www, host: "unknown.test", want: "404"},
				{url: www, host: "other.x.test", want: "421"},
				{url: www, host: "passed.x.test", want: "421"},
				{url: www, host: "tcp.x.test", want: "421"},
				{url: www, host: "proxied.x.test", want: "421"},
				{url: "https://proxied.x.test/", host: "www.x.test", want: "421"},
				{url: www, host: "limited.x.test", want: "421"},
				{url: "https://limited.x.test/", want: "429"},
			} {
				if got := send(c); got != c.want {
					t.Errorf("%s with the host %q: got %s, want %s", c.url, c.host, got, c.want)
				}
			}
		},
	}}
}
