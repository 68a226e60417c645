package console

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// fixture is a gate with one admitted browser.
type fixture struct {
	t        *testing.T
	url, key string
	browsers *admissions
	reuses   atomic.Int64
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// echo is a node that accepts the token "real", and returns the request's body.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if r.Header.Get("Authorization") != "Bearer real" {
		w.WriteHeader(http.StatusUnauthorized)
	}
	_, _ = w.Write(body)
}

func newFixture(t *testing.T, o client.Options) *fixture {
	f := &fixture{t: t}
	f.browsers = &admissions{onAdmit: func() {}, onReuse: func() { f.reuses.Add(1) }}
	f.url = serve(t, newGate(o, f.browsers, "/").ServeHTTP)
	var admitted struct{ Key string }
	_, body := f.want(http.StatusOK, "POST "+admitPath, f.browsers.newCode())
	if err := json.Unmarshal([]byte(body), &admitted); err != nil {
		t.Fatal(err)
	}
	f.key = "Authorization: Bearer " + admitted.Key
	return f
}

func (f *fixture) send(request, body string, headers ...string) *http.Response {
	f.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(f.t.Context(), method, f.url+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Set(name, value)
	}
	req.Host = req.Header.Get("Host")
	response, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		f.t.Fatal(err)
	}
	return response
}

func (f *fixture) want(status int, request, body string, headers ...string) (http.Header, string) {
	f.t.Helper()
	response := f.send(request, body, headers...)
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status {
		f.t.Errorf("%s %q: got %s, want %d: %.200s, %v", request, headers, response.Status, status, got, err)
	}
	return response.Header, string(got)
}

func TestOnlyAdmittedBrowsersReachTheCluster(t *testing.T) {
	t.Parallel()
	var reached atomic.Int64
	f := newFixture(t, client.Options{Token: "real", Servers: []string{serve(t, func(w http.ResponseWriter, r *http.Request) {
		reached.Add(1)
		echo(w, r)
	})}})
	for _, request := range []string{
		"GET /api/v1/whoami", "GET /health", "POST /", "PUT /console/main.js", "GET /console/..", "GET //api/v1/whoami",
		"GET /console/../api/v1/whoami", "GET /console/a%2F..%2F..%2Fversion", "GET " + admitPath,
	} {
		f.want(http.StatusUnauthorized, request, "")
		f.want(http.StatusUnauthorized, request, "", "Authorization: Bearer real")
	}
	f.want(http.StatusUnauthorized, "GET /api/v1/whoami", "", "Authorization: Bearer "+f.browsers.newCode())
	for _, header := range []string{
		"Host: rebound.example", "Host: localhost.example:80", "Host: 127.0.0.1.example", "Origin: null",
		"Origin: http://127.0.0.1:1", "Origin: https://foreign.example", "Sec-Fetch-Site: same-site", "Sec-Fetch-Site: cross-site",
	} {
		f.want(http.StatusForbidden, "GET /api/v1/whoami", "", f.key, header)
		f.want(http.StatusForbidden, "GET /", "", header)
		f.want(http.StatusForbidden, "POST "+admitPath, f.browsers.newCode(), header)
	}
	if reached.Load() > 0 {
		t.Errorf("%d refused requests reached the node", reached.Load())
	}

	f.want(http.StatusOK, "PUT /api/v1/x", "", f.key, "Origin: "+f.url, "Sec-Fetch-Site: same-origin")
	for _, tunnel := range []string{"localhost:9", "127.0.0.1:9", "[::1]:9", "LOCALHOST"} {
		f.want(http.StatusOK, "PUT /api/v1/x", "", f.key, "Host: "+tunnel, "Origin: http://"+tunnel)
	}
	f.want(http.StatusOK, "GET "+openPath, "", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
}

// Appended to the node's URL, such a target would name another host, which would get the token.
func TestRequestTargetCannotChangeTheHost(t *testing.T) {
	t.Parallel()
	other := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("another host got the request") })
	f := newFixture(t, client.Options{Token: "real", Servers: []string{serve(t, echo)}})
	conn, err := net.Dial("tcp", strings.TrimPrefix(f.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET x:@%s/ HTTP/1.0\r\nHost: 127.0.0.1\r\n%s\r\n\r\n", strings.TrimPrefix(other, "http://"), f.key)
	if response, err := io.ReadAll(conn); !strings.HasPrefix(string(response), "HTTP/1.0 400") {
		t.Errorf("got %q, %v", response, err)
	}
}

func TestURLAdmitsOneBrowser(t *testing.T) {
	t.Parallel()
	f := newFixture(t, client.Options{})
	replaced, code := f.browsers.newCode(), f.browsers.newCode()
	for _, wrong := range []string{"", replaced, code[1:]} {
		f.want(http.StatusForbidden, "POST "+admitPath, wrong)
	}
	key, err := f.browsers.redeem(code, "")
	if err != nil || !f.browsers.admits(key) {
		t.Fatalf("the browser was not admitted: %v", err)
	}
	f.want(http.StatusOK, "POST "+admitPath, code, "Authorization: Bearer "+key)
	if f.reuses.Load() != 0 {
		t.Error("the browser that used the URL was reported for opening it again")
	}
	f.want(http.StatusForbidden, "POST "+admitPath, code)
	f.want(http.StatusForbidden, "POST "+admitPath, code, f.key)
	if f.reuses.Load() != 1 {
		t.Errorf("the reuse was reported %d times", f.reuses.Load())
	}
}

func TestURLExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		browsers := &admissions{}
		code := browsers.newCode()
		time.Sleep(codeLife)
		if _, err := browsers.redeem(code, ""); !errors.Is(err, errUnknownCode) {
			t.Errorf("got %v", err)
		}
	})
}

func TestConsoleFilesNeedAndGetNoCredentials(t *testing.T) {
	t.Parallel()
	f := newFixture(t, client.Options{Token: "real", Servers: []string{serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization")+r.Header.Get("Cookie") != "" || !strings.HasPrefix(r.URL.Path, "/prefix/") {
			t.Errorf("the node got %s with %v", r.URL, r.Header)
		}
		w.Header().Set("Content-Security-Policy", "of the node")
		w.Header().Set("Set-Cookie", "balancer=1")
		_, _ = io.WriteString(w, "<head></head>")
	}) + "/prefix/"}})
	for path, hasScript := range map[string]bool{"/": true, "/console/main.js": false} {
		header, body := f.want(http.StatusOK, "GET "+path, "", f.key, "Cookie: other=program")
		if header.Get("Content-Security-Policy") != "of the node" || header.Get("Set-Cookie") != "" {
			t.Errorf("%s has the headers %v", path, header)
		}
		if strings.Contains(body, scriptPath) != hasScript {
			t.Errorf("%s is %s", path, body)
		}
	}
}

func TestStreamsAreNotBuffered(t *testing.T) {
	t.Parallel()
	node := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			_, _ = io.WriteString(w, "first\n")
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{wire.EventProtocol}})
		if err != nil {
			t.Error(err)
			return
		}
		_ = conn.Write(r.Context(), websocket.MessageText, []byte(r.Header.Get("Authorization")+" "+r.Header.Get(headerProtocol)))
		_ = conn.CloseNow()
	})
	f := newFixture(t, client.Options{Token: "real", Servers: []string{"127.0.0.1:1", node}})
	response := f.send("GET /api/v1/events", "", f.key)
	defer response.Body.Close()
	if line, err := bufio.NewReader(response.Body).ReadString('\n'); line != "first\n" {
		t.Errorf("got %q, %v", line, err)
	}
	conn, _, err := websocket.Dial(t.Context(), f.url+"/api/v1/ws", &websocket.DialOptions{ //nolint:bodyclose // conn owns it
		Subprotocols: []string{wire.EventProtocol, wire.BearerProtocol + strings.TrimPrefix(f.key, "Authorization: Bearer ")},
		HTTPHeader:   http.Header{"Origin": {f.url}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	if _, got, err := conn.Read(t.Context()); string(got) != "Bearer real "+wire.EventProtocol {
		t.Errorf("the node got %q, %v", got, err)
	}
}

func TestWritesFailOverOnlyIfUnsent(t *testing.T) {
	t.Parallel()
	crashing := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	working := serve(t, echo)
	upload := strings.Repeat("x", 100_000)
	f := newFixture(t, client.Options{Token: "real", Servers: []string{"127.0.0.1:1", working}})
	if _, body := f.want(http.StatusOK, "PUT /api/v1/x", upload, f.key); body != upload {
		t.Errorf("the node got %d bytes", len(body))
	}
	f = newFixture(t, client.Options{Token: "real", Servers: []string{crashing, working}})
	f.want(http.StatusBadGateway, "PUT /api/v1/x", "once", f.key)
	f.want(http.StatusOK, "PUT /api/v1/x", "again", f.key)
	f = newFixture(t, client.Options{Token: "real", Servers: []string{crashing, working}})
	f.want(http.StatusOK, "GET /api/v1/x", "", f.key)
}

func TestFrozenNodeIsLeftButSlowOneIsNot(t *testing.T) {
	t.Parallel()
	frozen := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	checks := make(chan struct{}, 1)
	slow := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			signal(checks)
			return
		}
		<-checks
		<-checks
	})
	nodes := newRelay(client.Options{Servers: []string{frozen, slow}})
	nodes.healthInterval = time.Millisecond
	// Only the frozen node's health checks may time out, however busy the machine is.
	nodes.transport = roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if req.URL.String() == slow+"/health" {
			req = req.WithContext(t.Context())
		}
		return http.DefaultTransport.RoundTrip(req)
	})
	f := &fixture{t: t, url: serve(t, newProxy(nodes, explainFailure).ServeHTTP)}
	f.want(http.StatusOK, "GET /api/v1/x", "")
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

func TestRejectedTokenIsRenewed(t *testing.T) {
	t.Parallel()
	var renewed, expired atomic.Bool
	f := newFixture(t, client.Options{
		Servers:       []string{serve(t, echo)},
		TokenRejected: func() { renewed.Store(true) },
		TokenFunc: func(context.Context) (string, error) {
			switch {
			case expired.Load():
				return "", errors.New("the login has expired")
			case renewed.Load():
				return "real", nil
			}
			return "old", nil
		},
	})
	if _, body := f.want(http.StatusOK, "PUT /api/v1/x", "sent twice", f.key); body != "sent twice" {
		t.Errorf("the node got %q", body)
	}
	expired.Store(true)
	if _, body := f.want(http.StatusBadGateway, "GET /api/v1/x", "", f.key); !strings.Contains(body, "the login has expired") {
		t.Errorf("the browser got %s", body)
	}
}

func TestRelayAssumesHTTPS(t *testing.T) {
	got := newRelay(client.Options{Servers: []string{"cp.invalid:8080/", "127.0.0.1:8080"}}).servers
	if got[0] != "https://cp.invalid:8080" || got[1] != "http://127.0.0.1:8080" {
		t.Errorf("the servers are %v", got)
	}
}
