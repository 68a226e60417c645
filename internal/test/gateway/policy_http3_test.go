//go:build full

package gateway

import (
	"context"
	"crypto/tls"
	"net/http"
	"strconv"
	"testing"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/org/envoy-control-plane/deploy/testkit"
)

// overQUIC returns a client that keeps its connections to a listener's port.
func (f *fleet) overQUIC(t *testing.T, port int) func(url string) string {
	transport := &http3.Transport{
		TLSClientConfig: call{}.tlsConfig(),
		Dial: func(ctx context.Context, _ string, config *tls.Config, options *quic.Config) (*quic.Conn, error) {
			return quic.DialAddr(ctx, f.address(port), config, options)
		},
	}
	t.Cleanup(func() { _ = transport.Close() })
	return func(url string) string {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		response, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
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
			open := f.overQUIC(t, 443)
			testkit.Until(t, "a request over QUIC succeeds", func() bool { return open("https://shop.test/") == "a" })
			if listeners := f.generated(t, "listener"); listeners["listener gateway/udp-443"] == "" || listeners["listener gateway/udp-444"] != "" {
				t.Error("only the listeners that do not validate clients must accept QUIC")
			}
			f.explains(t, "https://shop.test/", nil, "HTTPRoute/default/all")
			f.change(t, f.update("--- SecurityPolicy deny\ntarget: all\nauthorization: {defaultAction: Deny}"))
			testkit.Until(t, "the open connection is refused", func() bool { return open("https://shop.test/") != "a" })
			testkit.Until(t, "a new connection gets 403", func() bool { return f.overQUIC(t, 443)("https://shop.test/") == "403" })
			f.change(t, f.update("--- SecurityPolicy deny\ntarget: all\nauthorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}"))
			testkit.Until(t, "a new connection passes the guard", func() bool { return f.overQUIC(t, 443)("https://shop.test/") == "a" })
		},
	}}
}
