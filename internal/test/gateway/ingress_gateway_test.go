//go:build full

package gateway

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// inBothForms runs a test with stored Ingresses, and again with the documents of "ingress convert".
func inBothForms(t *testing.T, name, envoy string, test func(t *testing.T, f *fleet, convert bool)) {
	t.Helper()
	t.Run("stored", func(t *testing.T) { test(t, startEdgeProxy(t, name+"-stored", envoy), false) })
	t.Run("converted", func(t *testing.T) { test(t, startEdgeProxy(t, name+"-converted", envoy), true) })
}

// tunnel asks for an upgrade with POST, as kubectl does, and then sends 64 KiB. It returns the
// status, followed by "echo" if all bytes have come back.
func (f *fleet) tunnel(t *testing.T, host, protocol string) string {
	t.Helper()
	conn := must(f.dial(t.Context(), call{url: "http://" + host}))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "POST /switch HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n", host)
	fmt.Fprintf(conn, "Connection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	stream := bufio.NewReader(conn)
	response, err := http.ReadResponse(stream, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Sprint(response.StatusCode)
	}
	data := make([]byte, 64<<10)
	_, _ = conn.Write(data) // a failure shows in the echo
	if _, err := io.ReadFull(stream, data); err != nil {
		return "101 " + err.Error()
	}
	return "101 echo"
}

func TestIngressUpgrades(t *testing.T) {
	t.Run("newest", func(t *testing.T) { inBothForms(t, "upgrades", "", testIngressUpgrades) })
	t.Run("oldest", func(t *testing.T) { inBothForms(t, "old-upgrades", oldestEnvoy(t), testIngressUpgrades) })
}

func testIngressUpgrades(t *testing.T, f *fleet, convert bool) {
	f.serve(t, "upgrading", http.HandlerFunc(upgradingBackend))
	authorizer := f.serve(t, "admitting", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	f.migrate(t, convert, "",
		ingress("open", "", "open.test Prefix / upgrading", "mixed.test Prefix / upgrading"),
		ingress("admin", "whitelist-source-range: 192.0.2.0/24", "mixed.test Prefix /admin upgrading"),
		ingress("hook", "", "hook.test Prefix /hook upgrading"),
		ingress("limited", "proxy-body-size: 1k", "limited.test Prefix / upgrading"),
		ingress("login", "auth-url: http://"+authorizer+"/", "login.test Prefix / upgrading"),
	)
	f.change(t, f.update("--- HTTPRoute other\nhostnames: [other.test]\nrules: [{to: upgrading}]"))
	f.eventually(t, call{url: "http://other.test/", want: "200"})

	var server struct{ Version string } // COMMIT/VERSION/…
	if err := json.Unmarshal([]byte(f.admin(t, "/server_info")), &server); err != nil {
		t.Fatal(err)
	}
	ignored, switched := "200", "101 echo"
	if envoyfile.OlderThan(strings.Split(server.Version, "/")[1], "1.39.3") {
		ignored, switched = "403", "403"
	}
	for _, c := range []struct{ host, path, protocol, want string }{
		{"open.test", "/switch", "SPDY/3.1", "101 echo"},
		{"open.test", "/switch", "DERP", "101 echo"},
		{"open.test", "/switch", "websocket", "101 echo"},
		{"open.test", "/switch", "h2c", "200"},
		{"open.test", "/switch", "TLS/1.0, h2c", "403"},
		{"open.test", "/switch", "SPDY/3.1, h2c", "403"},
		{"mixed.test", "/switch", "SPDY/3.1", switched},
		{"mixed.test", "/ignore", "SPDY/3.1", ignored},
		{"mixed.test", "/admin/switch", "SPDY/3.1", "403"},
		{"hook.test", "/hook/ignore", "DERP", ignored},
		{"login.test", "/ignore", "DERP", ignored},
		{"other.test", "/switch", "SPDY/3.1", "403"},
	} {
		if got := f.upgrade(t, c.host, c.path, c.protocol); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	for _, protocol := range []string{"SPDY/3.1", "tailscale-control-protocol", "tcp"} {
		for _, host := range []string{"open.test", "limited.test"} {
			if got := f.tunnel(t, host, protocol); got != "101 echo" {
				t.Errorf("POST to %s for %s: got %s", host, protocol, got)
			}
		}
	}
	java := headers{"Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAEAAEAA"}
	f.check(t,
		call{url: "http://limited.test/", method: "POST", body: 100, header: java, want: "200"},
		call{url: "http://limited.test/", method: "POST", body: 2000, header: java, want: "413"},
	)
	f.explains(t, "http://open.test/", map[string]string{"Connection": "Upgrade", "Upgrade": "DERP"}, "open")
	f.explains(t, "http://mixed.test/", nil, "open")

	f.change(t, f.update("--- BackendTrafficPolicy own\nhttpUpgrade: [{type: websocket}, {type: own}]\n"+
		"targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]"))
	for protocol, want := range map[string]string{"SPDY/3.1": "403", "own": "101 echo"} {
		if got := f.tunnel(t, "limited.test", protocol); got != want {
			t.Errorf("%s with a policy: got %s, want %s", protocol, got, want)
		}
	}
}

func TestIngressHealthPath(t *testing.T) {
	inBothForms(t, "healthz", "", func(t *testing.T, f *fleet, convert bool) {
		probes := []call{{url: "http://192.0.2.1/healthz", want: "200"}, {url: "https://192.0.2.1/healthz?a", want: "200"}}
		first := nginxConfigMap(object{})
		if convert { // a conversion needs an Ingress
			first = ingress("app", "", "x.test Prefix / a")
		}
		f.migrate(t, convert, "", first)
		f.eventually(t, probes...)
		f.check(t, call{url: "http://192.0.2.1/", want: "404"})
		explained := must(api.Explain(t.Context(), f.name, wire.ExplainRequest{URL: "http://unknown.test/healthz"}))
		if explained.Status != http.StatusOK {
			t.Errorf("explain: %+v", explained)
		}

		const inside = "127.0.0.9"
		f.migrate(t, convert, "",
			nginxConfigMap(object{"whitelist-source-range": inside, "force-ssl-redirect": "true"}),
			ingress("app", "", "x.test Prefix / a"),
			ingress("unknown", "auth-type: basic\nauth-secret: "+f.name+"-users", "default b"),
		)
		f.eventually(t, call{url: "https://x.test/healthz", from: inside, want: "a"})
		f.eventually(t, call{url: "http://192.0.2.1/", want: "308"})
		f.check(t, probes...)
		f.check(t,
			call{url: "https://x.test/healthz", want: "403"},
			call{url: "https://192.0.2.1/healthz/../admin", want: "403"},
			call{url: "https://192.0.2.1/", from: inside, want: "401"},
		)

		f.migrate(t, convert, "", ingress("own", "", "_ Prefix /healthz a"))
		f.eventually(t, call{url: "http://192.0.2.1/healthz", want: "a"})
	})
}

func TestIngressConfigMap(t *testing.T) {
	t.Run("newest", func(t *testing.T) { inBothForms(t, "keys", "", testIngressConfigMap) })
	t.Run("oldest", func(t *testing.T) { inBothForms(t, "old-keys", oldestEnvoy(t), testIngressConfigMap) })
}

func testIngressConfigMap(t *testing.T, f *fleet, convert bool) {
	migrate := func(data object) {
		f.migrate(t, convert, "", nginxConfigMap(data), caSecret("ca"),
			ingress("plain", "", "x.test Prefix / a"),
			ingress("own", "", "second.test Prefix / a", "tls second.test second"),
			ingress("mutual", "auth-tls-secret: ca", "mutual.test Prefix / a", "tls mutual.test second"),
			ingress("sets", `configuration-snippet: more_set_headers "X-Powered-By: us";`, "sets.test Prefix / a"),
		)
	}
	migrate(object{
		"ssl-protocols": "TLSv1.3", "hide-headers": "X-Powered-By, Strict-Transport-Security",
		"large-client-header-buffers": "4 128k", "block-referers": `~*^https?://spam\.test`,
		"block-user-agents": `Exact/1.0, "two words", ~Crawl, ~*\bbad.?bot\b, ~^x*$`,
	})
	respond := headers{"Test-Respond: Server: backend", "Test-Respond: X-Powered-By: PHP", "Test-Respond: Other: kept"}
	verify := func() {
		for _, url := range []string{"http://x.test/", "https://x.test/", "https://second.test/", "https://mutual.test/"} {
			with := func(header, want string) call {
				return call{url: url, cert: "client", header: headers{header}, want: want}
			}
			hidden := headers{"Server", "X-Powered-By", "Other: kept"}
			f.eventually(t, call{url: url, cert: "client", header: respond, want: "a", gotHeader: hidden})
			f.check(t,
				with("User-Agent: exact/1.0", "403"), with("User-Agent: Exact/1.01", "a"),
				with("User-Agent: Two Words", "403"),
				with("User-Agent: a Crawler", "403"), with("User-Agent: a crawler", "a"),
				with("User-Agent: \xff BAD-bot/2", "403"), with("User-Agent: badbots", "a"),
				with("User-Agent: xx", "403"), with("User-Agent: ", "a"),
				with("Referer: http://SPAM.test/a", "403"), with("Referer: http://a.test/http://spam.test", "a"),
			)
		}
		for _, host := range []string{"x.test", "second.test", "mutual.test"} {
			if err := f.handshakeTLS12(t, host); err == nil {
				t.Errorf("%s accepts TLS 1.2", host)
			}
		}
	}
	verify()
	large := headers{"Large: " + strings.Repeat("a", 70_000)}
	f.serve(t, "quiet", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) // the others echo the headers
	f.change(t, f.update("--- HTTPRoute quiet\nhostnames: [quiet.test]\nrules: [{to: quiet}]"))
	f.eventually(t, call{url: "http://quiet.test/", want: "200"})
	for _, c := range []call{{url: "http://quiet.test/"}, {url: "https://quiet.test/", http2: true}} {
		c.header = large
		if got := f.send(t.Context(), c); got.outcome != "200" {
			t.Errorf("%s with a large header: got %s, %v", c.url, got.outcome, got.err)
		}
	}
	f.check(t,
		call{url: "http://second.test/", header: headers{"User-Agent: Crawl"}, want: "403"},
		call{url: "http://unknown.test/", header: headers{"User-Agent: Crawl"}, want: "403"},
		call{
			url: "https://sets.test/", header: respond, want: "a",
			gotHeader: headers{"X-Powered-By: us", "Strict-Transport-Security: max-age=31536000; includeSubDomains"},
		},
	)
	f.explains(t, "https://second.test/", map[string]string{"User-Agent": "badbots"}, "own")
	blocked := wire.ExplainRequest{URL: "https://second.test/", Headers: map[string]string{"User-Agent": "a Bad Bot"}}
	if got := must(api.Explain(t.Context(), f.name, blocked)); got.Status != http.StatusForbidden {
		t.Errorf("explain: %+v", got)
	}

	// A policy for the HTTPS listener replaces only what it sets.
	f.change(t, f.update("--- ClientTrafficPolicy own\nheaders: {lateResponseHeaders: {set: [{name: Own, value: set}]}}\n"+
		"targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: https}]"))
	f.eventually(t, call{url: "https://second.test/", want: "a", gotHeader: headers{"Own: set"}})
	verify()

	migrate(object{"server-tokens": "true", "allow-backend-server-header": "true", "block-user-agents": `""`})
	f.eventually(t, call{url: "https://second.test/", header: respond, want: "a", gotHeader: headers{"Server: backend", "Own"}})
	f.eventually(t, call{url: "http://x.test/", header: headers{"User-Agent: "}, want: "403"})
	if err := f.handshakeTLS12(t, "second.test"); err != nil {
		t.Errorf("TLS 1.2 without ssl-protocols: %v", err)
	}
}

func (f *fleet) handshakeTLS12(t *testing.T, host string) error {
	t.Helper()
	c := call{url: "https://" + host, cert: "client"}
	conn := must(f.dial(t.Context(), c))
	defer conn.Close()
	config := c.tlsConfig()
	config.ServerName = host
	config.MaxVersion = tls.VersionTLS12
	return tls.Client(conn, config).HandshakeContext(t.Context())
}
