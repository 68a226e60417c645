//go:build full

package nginx_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/internal/routes"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	origin   = "https://" + serverName
	callback = origin + wire.ConsoleCallback
)

// TestUsers checks what people need to sign in and work through nginx.
func TestUsers(t *testing.T) {
	t.Parallel()
	issuer := startProvider(t)
	cluster := startCluster(t, "OIDC_ISSUER="+issuer, "OIDC_CLIENT_ID=ecp", "OIDC_CLIENT_SECRET=s3cret+/")
	// Without the rate limit, which TestRateLimit covers.
	unlimited := strings.NewReplacer("rate=100r/s", "rate=10000r/s").Replace
	f := startFront(t, cluster, unlimited)

	t.Run("every route", func(t *testing.T) {
		for _, path := range routes.Paths(t) {
			// Only a node knows a path's methods.
			if status, header, _ := send(t, f.client(), http.MethodOptions, origin+path, ""); header.Get("Allow") == "" {
				t.Errorf("%s does not reach a node: %d", path, status)
			}
		}
	})
	t.Run("sign-in", func(t *testing.T) { signIn(t, f, issuer) })

	putFleet(t, f.client(), "edge")
	if status, _, body := send(t, f.client(), http.MethodPut, api+"/bindings/ops", `{"group":"ops","role":"admin"}`); status/100 != 2 {
		t.Fatalf("%d %s", status, body)
	}
	largest := tokenOfSize(t, wire.MaxTokenBytes)
	t.Run("the largest token at each node", func(t *testing.T) {
		for _, o := range cluster.Options {
			useToken(t, newClient(t, "http://"+launch.Loopback(o.Ports.HTTP), largest, nil))
		}
	})
	t.Run("the largest token in a WebSocket", func(t *testing.T) {
		conn, _, err := websocket.Dial( //nolint:bodyclose // the connection's own
			t.Context(), api+"/ws?tenant=default", &websocket.DialOptions{
				HTTPClient:   &http.Client{Transport: f.transport(false)},
				Subprotocols: []string{wire.EventProtocol, wire.BearerProtocol + largest},
			})
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.CloseNow()
	})
	stock := startFront(t, cluster, strings.NewReplacer("large_client_header_buffers", "# ", "error_page 494", "# ").Replace)
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprint("large tokens, HTTP/2: ", http2), func(t *testing.T) {
			useToken(t, newClient(t, origin, largest, f.transport(http2)))
			for _, c := range []struct {
				name  string
				front *front
				size  int
				want  string
				code  wire.Code // over HTTP/1.1
			}{
				{"above the node's limit", f, 110_000, "exceeds the limit of 65536", wire.CodeHeadersTooLarge},
				{"above nginx's limit", f, 500_000, "configure the identity provider", wire.CodeHeadersTooLarge},
				{"nginx's defaults", stock, 14_000, "large_client_header_buffers", ""},
			} {
				_, err := newClient(t, origin, tokenOfSize(t, c.size), c.front.transport(http2)).Whoami(t.Context())
				if err == nil || !strings.Contains(err.Error(), c.want) || !http2 && client.CodeOf(err) != c.code {
					t.Errorf("%s: got %v", c.name, err)
				}
			}
		})
	}
}

// startProvider starts internal/tools/oidc/provider.js and returns its URL.
func startProvider(t *testing.T) string {
	t.Helper()
	paths, err := local.Make(t.Context(), "oidc-provider")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	issuer := "http://" + launch.Loopback(ports[0])
	provider, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: paths[0], Args: []string{paths[1], strconv.Itoa(ports[0]), callback},
		Dir: t.TempDir(), Ready: local.Answers(issuer + "/test"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(provider.Kill)
	return issuer
}

// signIn sends the requests of a browser that signs in to the console.
func signIn(t *testing.T, f *front, issuer string) {
	browser := &http.Client{Transport: f.transport(true)}
	post := func(path string, in, out any) {
		t.Helper()
		raw, _ := json.Marshal(in)
		status, _, body := send(t, browser, http.MethodPost, api+path, string(raw))
		if status != http.StatusOK || json.Unmarshal([]byte(body), out) != nil {
			t.Fatalf("%s: %d %s", path, status, body)
		}
	}
	var started wire.LoginStarted
	post("/login/start", wire.LoginStart{RedirectURI: callback}, &started)

	jar, _ := cookiejar.New(nil)
	atProvider := &http.Client{Jar: jar, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Host == serverName {
			return http.ErrUseLastResponse
		}
		if strings.HasPrefix(r.URL.Path, "/interaction/") {
			r.URL.RawQuery = "user=ann"
		}
		return nil
	}}
	_, header, _ := send(t, atProvider, http.MethodGet, started.URL, "")
	back, err := url.Parse(header.Get("Location"))
	if err != nil || !back.Query().Has("code") {
		t.Fatalf("the provider responded with %v", header)
	}
	if status, _, body := send(t, browser, http.MethodGet, back.String(), ""); status != http.StatusOK || !strings.Contains(body, "main.js") {
		t.Fatalf("the callback is not the console: %d %s", status, body)
	}
	var tokens wire.LoginTokens
	post("/login/token", wire.LoginGrant{
		Issuer: issuer, Code: back.Query().Get("code"), Verifier: started.Verifier, RedirectURI: callback,
	}, &tokens)
	if who, err := newClient(t, origin, tokens.Token, browser.Transport).Whoami(t.Context()); err != nil || who.Subject != "ann" {
		t.Errorf("got %+v, %v", who, err)
	}
}

// tokenOfSize returns a token for the group "ops" and as many other groups as fit in size bytes.
func tokenOfSize(t *testing.T, size int) string {
	t.Helper()
	const rest, perGroup = 170, 52 // a UUID, in JSON and base64
	groups := []string{"ops"}
	for i := range (size - rest) / perGroup {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "ann", "groups": groups, "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(jwtSecret))
	if err != nil || len(token) > size || len(token) < size-2*perGroup {
		t.Fatalf("a token of %d bytes instead of %d: %v", len(token), size, err)
	}
	return token
}

// useToken makes a write, which followers forward to the leader, and a read that asks all nodes.
func useToken(t *testing.T, c *client.Client) {
	t.Helper()
	testkit.Eventually(t, "the token works", func() error {
		if _, err := c.PutToken(t.Context(), "ci", wire.TokenPut{Role: "viewer"}); err != nil {
			return err
		}
		log, err := c.RequestLog(t.Context(), "edge", client.RequestLogOptions{})
		if err == nil && len(log.Missing) > 0 {
			return fmt.Errorf("nodes did not respond: %v", log.Missing)
		}
		return err
	})
}

func newClient(t *testing.T, server, token string, transport http.RoundTripper) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{Servers: []string{server}, Token: token, Transport: transport, RetryFor: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
