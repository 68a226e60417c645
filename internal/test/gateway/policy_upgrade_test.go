//go:build full

package gateway

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// upgradingBackend agrees to every upgrade of /switch, and then echoes. It ignores the upgrade of /ignore,
// and responds after a pause, with the bytes that have followed the request by then.
func upgradingBackend(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		return
	}
	conn, stream, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	if strings.HasSuffix(r.URL.Path, "/switch") {
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
		_, _ = io.Copy(conn, stream) // until the client leaves
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	early, _ := stream.ReadString('\r') // nothing must arrive
	fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nEarly: %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", strings.TrimSpace(early))
}

// upgrade sends a request for an upgrade, directly followed by one for /admin. It returns the status, and
// "leak" or "echo" if the second request has reached the backend before or after an upgrade.
func (f *fleet) upgrade(t *testing.T, host, path, protocol string) string {
	t.Helper()
	const next = "GET /admin HTTP/1.1"
	conn := must(f.dial(t.Context(), call{url: "http://" + host}))
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n%s\r\nHost: %[2]s\r\n\r\n", path, host, protocol, next)
	stream := bufio.NewReader(conn)
	response, err := http.ReadResponse(stream, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	result := fmt.Sprint(response.StatusCode)
	if response.Header.Get("Early") != "" {
		return result + " leak"
	}
	if response.StatusCode == http.StatusSwitchingProtocols {
		if line, _ := stream.ReadString('\n'); strings.HasPrefix(line, next) { // the caller notices a missing echo
			return result + " echo"
		}
	}
	return result
}

func (policies) UpgradeBypass() []scenario {
	const (
		upgrades = "httpUpgrade: [{type: websocket}, {type: spdy/3.1}, {type: H2C}]"
		closed   = "authorization: {defaultAction: Deny}"
		admitted = "authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}"
	)
	site := func(name, admin, upgradeTarget string) string {
		return fmt.Sprintf(`
--- HTTPRoute %[1]s
hostnames: [%[1]s.test]
rules: [{name: root, to: upgrading}, {name: admin, matches: [{path: {value: /admin}}]%[2]s}]
--- BackendTrafficPolicy %[1]s
target: %[1]s%[3]s
%[4]s
`, name, admin, upgradeTarget, upgrades)
	}
	return []scenario{{
		name:  "a request that follows an upgrade",
		setup: func(t *testing.T, f *fleet) { f.serve(t, "upgrading", http.HandlerFunc(upgradingBackend)) },
		documents: httpGateway +
			site("policy", ", to: upgrading", "") + "--- SecurityPolicy admin\ntarget: policy#admin\n" + closed +
			site("redirect", ", filters: [{type: RequestRedirect, requestRedirect: {hostname: b.test}}]", "") +
			site("header", ", to: upgrading, filters: ["+mark+"]", "") +
			site("absent", "", "") +
			site("strictest", ", to: upgrading", "#admin") + "--- SecurityPolicy strictest\ntarget: strictest#admin\n" + admitted +
			site("uniform", ", to: upgrading", "#root") + "--- SecurityPolicy uniform\ntarget: uniform\n" + admitted,
		await: []call{{url: "http://policy.test/", want: "200"}, {url: "http://policy.test/admin", want: "403"}},
		then: func(t *testing.T, f *fleet) {
			var server struct{ Version string } // COMMIT/VERSION/…
			if err := json.Unmarshal([]byte(f.admin(t, "/server_info")), &server); err != nil {
				t.Fatal(err)
			}
			ignored, switched := "200", "101 echo"
			if envoyfile.OlderThan(strings.Split(server.Version, "/")[1], "1.39.3") {
				ignored, switched = "403", "403"
			}
			for _, c := range []struct{ host, path, protocol, want string }{
				{"policy.test", "/ignore", "SPDY/3.1", ignored},
				{"policy.test", "/switch", "SPDY/3.1", switched},
				{"absent.test", "/ignore", "spdy/3.1", ignored},
				{"redirect.test", "/switch", "spdy/3.1", "101 echo"},
				{"header.test", "/switch", "spdy/3.1", "101 echo"},
				{"strictest.test", "/admin/switch", "spdy/3.1", "101 echo"},
				{"policy.test", "/ignore", "websocket", "200"},
				{"policy.test", "/switch", "websocket", "101 echo"},
				{"uniform.test", "/switch", "spdy/3.1", "101 echo"},
				// Envoy ignores an offer of h2c, unless it follows another that the listener ignores.
				{"uniform.test", "/switch", "h2c", "200"},
				{"uniform.test", "/switch", "TLS/1.0, h2c", "403"},
			} {
				if got := f.upgrade(t, c.host, c.path, c.protocol); got != c.want {
					t.Errorf("%+v: got %s", c, got)
				}
			}
			f.explains(t, "http://policy.test/", nil, "HTTPRoute/default/policy")

			changed := f.change(t, f.update("--- BackendTrafficPolicy policy\ntarget: policy\nhttpUpgrade: [{type: derp}]"))
			if noticed := strings.Contains(fmt.Sprint(changed.Notices), "refuses upgrades"); noticed != (ignored == "403") {
				t.Errorf("the notices are %v", changed.Notices)
			}
		},
		thenOnOldest: true,
	}}
}
