//go:build full

package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestExpose takes sites through their life with three nodes, Pebble, and the oldest and the newest
// Envoy, which share their ports.
func TestExpose(t *testing.T) {
	t.Parallel()
	ports, dir := freePorts(t, 2), t.TempDir()
	pebble, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: dir, Answers: ports[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pebble.Kill)
	c := startCluster(t, 3, "", "--secrets-key-file", secretsKey(t), "--acme-directories", pebble.Directory)
	c.ecpctl(0, "", "issuers", "put", "pebble", "--directory-ca", pebble.CA, "--accept-terms")
	c.createFleetWithShortBake("edge")
	first, second := startSiteBackend(t), startSiteBackend(t)
	expose := func(host string, flags ...string) string {
		t.Helper()
		return c.ecpctl(0, "", append([]string{
			"expose", host, first.Listener.Addr().String(), second.Listener.Addr().String(), "--https-port", strconv.Itoa(ports[1]),
		}, flags...)...)
	}
	wait := "--wait=" + testkit.Patience.String()

	expose("shop.example.com", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(ports[0]))
	testkit.Eventually(t, "the status names the missing proxy", func() error {
		return says("waiting for a proxy of fleet edge")(c.ecpctl(0, "", "certificates", "list"))
	})
	for i, envoy := range oldestAndNewest(t) {
		proxy := fmt.Sprintf("edge-%d", i)
		c.launch(t, envoy.path, bootstrap.Options{Proxy: proxy, Fleet: "edge"}, nil)
		testkit.Eventually(t, proxy+" is synced", func() error { return c.synced(proxy, 1) })
	}
	if err := says("no difference")(expose("shop.example.com", wait)); err != nil {
		t.Error(err)
	}
	long := strings.Repeat("abcdefgh.", 26) + "example.com"
	expose(long, wait)
	c.ecpctl(0, "", "issuers", "rotate")
	expose("blog.example.com", wait)
	c.ecpctl(0, "", "certificates", "renew", "shop.example.com", wait)
	if log, err := os.ReadFile(filepath.Join(dir, "pebble.log")); err != nil || strings.Contains(string(log), "INVALID") {
		t.Errorf("a validation has failed (%v):\n%s", err, log)
	}

	site := exposedSite{t, "https://shop.example.com:" + strconv.Itoa(ports[1])}
	wantIssuer := func(host, issuer string) {
		t.Helper()
		testkit.Eventually(t, "the certificate of "+host, func() error {
			resp, err := site.client(true).Get(strings.Replace(site.url, "shop.example.com", host, 1))
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			leaf := resp.TLS.PeerCertificates[0]
			return errors.Join(leaf.VerifyHostname(host), says(issuer)(leaf.Issuer.CommonName), says("HTTP/2.0 200")(resp.Proto+" "+resp.Status))
		})
	}
	for _, host := range []string{"shop.example.com", long, "blog.example.com"} {
		wantIssuer(host, "Pebble")
	}
	for range 8 { // each connection goes to either Envoy
		site.wantRedirect(ports[0])
		site.wantWebSocket()
		site.wantStreaming()
	}
	for range 8 {
		wantStatusLine(t, ports[0], "GET / HTTP/1.0\r\nHost: shop.example.com", " 308 ")
		wantStatusLine(t, ports[0], "GET / HTTP/1.1\r\nHost: shop.example.com.", " 308 ")
	}
	if listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "[::1]:0"); err == nil {
		dev := &httptest.Server{Listener: listener, Config: &http.Server{Handler: first.Config.Handler, ReadHeaderTimeout: testkit.Patience}}
		dev.Start()
		t.Cleanup(dev.Close)
		c.ecpctl(0, "", "expose", "dev.test", strings.Replace(dev.URL, "[::1]", "localhost", 1), "--no-tls", wait)
		for range 8 {
			wantStatusLine(t, ports[0], "GET / HTTP/1.1\r\nHost: dev.test", " 200 ")
		}
	}
	second.Close()
	site.wantNoFailures()

	// An uploaded certificate is served for as long as the CA is unreachable.
	cert, key := certificate(t, "uploaded", func(x *x509.Certificate) { x.DNSNames = []string{"*.example.com"} })
	c.ecpctl(0, "", "secrets", "put", "uploaded", "--cert", cert, "--key", key)
	c.ecpctl(0, "", "issuers", "put", "untrusted", "--accept-terms")
	expose("own.example.com", "--secret", "uploaded", wait)
	expose("own.example.com", "--issuer", "untrusted")
	expose("shop.example.com", wait) // changes nothing, and waits for the proxies
	wantIssuer("own.example.com", "uploaded")
	c.ecpctl(0, "", "certificates", "put", "own.example.com", "--issuer", "pebble", wait)
	wantIssuer("own.example.com", "Pebble")
	c.ecpctl(0, "", "expose", "own.example.com", "--delete", wait)
	c.ecpctl(0, "", "certificates", "delete", "own.example.com") // works before and after its release
	c.ecpctl(0, "", "issuers", "delete", "untrusted")

	// A certificate is released once the deletion of its site is stable.
	awaitRelease := func(name string) {
		t.Helper()
		testkit.Eventually(t, name+" is no longer renewed", func() error {
			if out := c.ecpctl(0, "", "certificates", "list", "-o", "json"); strings.Contains(out, name) {
				return errors.New(out)
			}
			return nil
		})
	}
	secret := c.ecpctl(0, "", "secrets", "history", "blog.example.com")
	c.ecpctl(0, "", "expose", "blog.example.com", "--delete", wait)
	awaitRelease("blog.example.com")
	expose("blog.example.com", wait)
	testkit.Eventually(t, "the next renewal is scheduled", func() error {
		if out := c.ecpctl(0, "", "certificates", "list", "-o", "json"); strings.Count(out, `"renews"`) != 3 {
			return errors.New(out)
		}
		return nil
	})
	if now := c.ecpctl(0, "", "secrets", "history", "blog.example.com"); now != secret {
		t.Errorf("the certificate was not reused:\n%s", now)
	}

	for _, host := range []string{long, "blog.example.com", "shop.example.com"} {
		c.ecpctl(0, "", "expose", host, "--delete", wait)
	}
	awaitRelease("example.com")
}

// wantStatusLine sends a request as it is written, until the response has a status.
func wantStatusLine(t *testing.T, port int, request, status string) {
	t.Helper()
	testkit.Eventually(t, strconv.Quote(request), func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", launch.Loopback(port))
		if err != nil {
			return err
		}
		defer conn.Close()
		_, sent := io.WriteString(conn, request+"\r\n\r\n")
		line, err := bufio.NewReader(conn).ReadString('\n')
		return errors.Join(sent, err, says(status)(line))
	})
}

// startSiteBackend starts a server that echoes WebSocket messages and the lines of request bodies.
func startSiteBackend(t *testing.T) *httptest.Server {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/socket" {
			control := http.NewResponseController(w)
			_ = control.EnableFullDuplex() // the client notices failures
			for lines := bufio.NewScanner(r.Body); lines.Scan(); {
				_, _ = fmt.Fprintln(w, lines.Text())
				_ = control.Flush()
			}
		} else if conn, err := websocket.Accept(w, r, nil); err == nil {
			defer func() { _ = conn.CloseNow() }()
			if kind, message, err := conn.Read(r.Context()); err == nil {
				_ = conn.Write(r.Context(), kind, message)
			}
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// exposedSite checks a site whose backends are from startSiteBackend.
type exposedSite struct {
	t   *testing.T
	url string
}

// client returns a client that resolves every name to the proxies, and follows no redirects.
func (s exposedSite) client(http2 bool) *http.Client {
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
		},
	}
	s.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{
		Transport: transport, Timeout: testkit.Patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (s exposedSite) wantRedirect(httpPort int) {
	s.t.Helper()
	resp, err := s.client(false).Get("http://shop.example.com:" + strconv.Itoa(httpPort) + "/cart?item=1")
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	if to := resp.Header.Get("Location"); resp.StatusCode != http.StatusPermanentRedirect || to != s.url+"/cart?item=1" {
		s.t.Fatalf("HTTP gives %s to %q", resp.Status, to)
	}
}

func (s exposedSite) wantWebSocket() {
	s.t.Helper()
	ctx := s.t.Context()
	conn, _, err := websocket.Dial(ctx, s.url+"/socket", &websocket.DialOptions{HTTPClient: s.client(false)}) //nolint:bodyclose // Dial closes it
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	sent := conn.Write(ctx, websocket.MessageText, []byte("hello"))
	_, message, err := conn.Read(ctx)
	if err := errors.Join(sent, err, says("hello")(string(message))); err != nil {
		s.t.Fatal(err)
	}
}

// wantStreaming reads a part of the response while the request is still open.
func (s exposedSite) wantStreaming() {
	s.t.Helper()
	open, end := io.Pipe()
	defer end.Close()
	resp, err := s.client(true).Post(s.url, "text/plain", io.MultiReader(strings.NewReader("first\n"), open))
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	line, err := bufio.NewReader(resp.Body).ReadString('\n')
	if _ = end.Close(); line != "first\n" {
		s.t.Fatalf("the stream begins with %q: %v", line, err)
	}
}

// wantNoFailures sends requests that are not idempotent, over several connections.
func (s exposedSite) wantNoFailures() {
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() {
			client := s.client(true)
			for range 10 {
				resp, err := client.Post(s.url, "text/plain", strings.NewReader("one book"))
				if err != nil {
					s.t.Error(err)
					return
				}
				if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
					s.t.Errorf("with one backend down: %s", resp.Status)
				}
			}
		})
	}
	clients.Wait()
}
