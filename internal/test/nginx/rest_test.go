//go:build full

package nginx_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

const api = "https://" + serverName + "/api/v1"

func startCluster(t *testing.T, env ...string) *local.Cluster {
	t.Helper()
	return local.TestCluster(t, local.ClusterOptions{
		Bin: nodeBinary, Nodes: 3, Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) { o.Env = append(append(o.Env, env...), "JWT_SECRET="+jwtSecret) },
	})
}

// send sends a request and returns the status, the headers and the body of the
// answer.
func send(t *testing.T, c *http.Client, method, url, body string) (int, http.Header, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, string(raw)
}

func putFleet(t *testing.T, c *http.Client, name string) {
	t.Helper()
	if status, _, body := send(t, c, http.MethodPut, api+"/tenants/default/fleets/"+name, `{}`); status/100 != 2 {
		t.Fatalf("PUT: %d %s", status, body)
	}
}

// TestREST: requests work only over TLS 1.3, and go to any node, even when one is
// down.
func TestREST(t *testing.T) {
	cluster := startCluster(t)
	f := startFront(t, cluster, nil)
	c := f.client()
	putFleet(t, c, "edge")
	status, header, body := send(t, c, http.MethodGet, api+"/tenants/default/fleets/edge?consistency=strong", "")
	if status != http.StatusOK || !strings.Contains(body, `"edge"`) || header.Get("Ecp-Index") == "" || header.Get("Strict-Transport-Security") == "" {
		t.Errorf("GET: %d %v %s", status, header, body)
	}
	if status, header, _ := send(t, c, http.MethodGet, "http://"+serverName+"/api/v1/cluster?x=1", ""); status != http.StatusMovedPermanently ||
		header.Get("Location") != api+"/cluster?x=1" {
		t.Errorf("plain HTTP: %d to %s", status, header.Get("Location"))
	}
	old := tls.Config{RootCAs: f.roots, ServerName: serverName, MaxVersion: tls.VersionTLS12}
	if conn, err := tls.Dial("tcp", f.secure, &old); err == nil || !strings.Contains(err.Error(), "protocol version") {
		t.Errorf("TLS 1.2: %v, %v", conn, err)
	}
	for path, want := range map[string]int{"/health": 200, "/ready": 200, "/version": 200, "/": 200, "/console/main.js": 200, "/metrics": 404} {
		if status, _, body := send(t, c, http.MethodGet, "https://"+serverName+path, ""); status != want {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	if status, _, _ := send(t, c, http.MethodPut, api+"/tenants/default/endpoints/big", strings.Repeat(" ", 11<<20)); status != http.StatusRequestEntityTooLarge {
		t.Errorf("11 MB: %d", status)
	}
	backup, _, _ := send(t, c, http.MethodGet, api+"/cluster/snapshot", "")
	if backup != http.StatusOK {
		t.Errorf("backup: %d", backup)
	}

	cluster.Nodes[0].Kill()
	for i := range 20 {
		if status, _, body := send(t, c, http.MethodGet, api+"/tenants/default/fleets", ""); status != http.StatusOK {
			t.Fatalf("with a node down, request %d: %d %s", i, status, body)
		}
	}
}

// TestRateLimit: requests over the limit get 429 with Retry-After. After that
// time, requests pass again.
func TestRateLimit(t *testing.T) {
	// A busy machine cannot exceed the supplied rate, so the test lowers it.
	const suppliedRate = "rate=100r/s"
	const perSecond = 2
	// nginx admits one request in addition to burst=100.
	const burst = 101
	f := startFront(t, startCluster(t), func(config string) string {
		if !strings.Contains(config, suppliedRate) {
			t.Fatalf("nginx.conf does not have %q", suppliedRate)
		}
		return strings.Replace(config, suppliedRate, fmt.Sprintf("rate=%dr/s", perSecond), 1)
	})
	c := f.client()
	get := func() (int, http.Header, string) { return send(t, c, http.MethodGet, api+"/tenants/default", "") }

	began := time.Now()
	passed := 0
	status, header, body := get()
	for status == http.StatusOK && passed < 5*burst {
		passed++
		status, header, body = get()
	}
	most := burst + int(perSecond*time.Since(began).Seconds()) + 1
	if passed < burst || passed > most {
		t.Errorf("%d requests passed, want %d to %d", passed, burst, most)
	}
	if status != http.StatusTooManyRequests {
		t.Fatalf("after %d requests: %d %s", passed, status, body)
	}
	if header.Get("Retry-After") != "1" || header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("refused with the headers %v", header)
	}
	var problem struct {
		Status int
		Code   string
	}
	if err := json.Unmarshal([]byte(body), &problem); err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	if problem.Status != http.StatusTooManyRequests || problem.Code != "rate_limited" {
		t.Errorf("refused with %s", body)
	}
	time.Sleep(time.Second)
	if status, _, _ := get(); status != http.StatusOK {
		t.Errorf("a second later: %d", status)
	}
}

// silence is longer than each timeout that shortened sets.
const silence = 6 * time.Second

// shortened sets every timeout to four seconds, unless the configuration sets it
// itself.
func shortened(config string) string {
	return strings.Replace(config, "http {", `http {
    client_body_timeout 4s; client_header_timeout 4s; send_timeout 4s; keepalive_timeout 4s; keepalive_time 4s;
    proxy_read_timeout 4s; proxy_send_timeout 4s;`, 1)
}

// TestEvents: both kinds of event streams deliver events at once through nginx,
// and outlive its timeouts.
func TestEvents(t *testing.T) {
	f := startFront(t, startCluster(t), shortened)
	c := f.client()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.Timeout = 0

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, api+"/tenants/default/events?since=0", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream" {
		t.Fatalf("%s %v", resp.Status, resp.Header)
	}
	lines := bufio.NewScanner(resp.Body)

	conn, _, err := websocket.Dial( //nolint:bodyclose // the connection's own
		ctx, "wss://"+serverName+"/api/v1/ws?tenant=default&since=0", &websocket.DialOptions{
			HTTPClient: c, HTTPHeader: http.Header{"Origin": {"https://" + serverName}},
		})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()

	// next returns the next event and skips positions.
	next := func() string {
		for {
			_, message, err := conn.Read(ctx)
			if err != nil {
				t.Fatal("WebSocket:", err)
			}
			if !strings.HasPrefix(string(message), `{"position"`) {
				return string(message)
			}
		}
	}
	for i := range 2 {
		time.Sleep(time.Duration(i) * silence) // a pause before the second event
		name := fmt.Sprintf("fleet-%d", i)
		putFleet(t, c, name)
		for lines.Scan() && !strings.Contains(lines.Text(), name) {
		}
		if lines.Err() != nil || !strings.Contains(lines.Text(), name) {
			t.Fatalf("server-sent: %q, %v", lines.Text(), lines.Err())
		}
		if event := next(); !strings.Contains(event, name) {
			t.Fatalf("WebSocket: %s", event)
		}
	}
}
