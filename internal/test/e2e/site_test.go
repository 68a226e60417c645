//go:build full

package e2e

import (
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
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// site is the cluster of `make run`, on its default ports, with a shell in a stand-in for the
// repository's root.
type site struct {
	t      *testing.T
	dev    *devCluster
	dir    string
	client *http.Client // for the HTTPS listener
}

const siteURL = "https://shop.example.com:10443"

// TestSite pastes the commands of deploy/examples/https/README.md into a shell, unmodified,
// and then checks what a production site needs.
func TestSite(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t) {
		return
	}
	s := &site{t: t, dir: t.TempDir(), dev: runDevAt(t, 0, exec.Command(filepath.Join(bin, "envoy-control-plane")))}
	deploy, err := filepath.Abs("../../../deploy")
	err = errors.Join(err, os.Symlink(deploy, filepath.Join(s.dir, "deploy")), os.Symlink(bin, filepath.Join(s.dir, "bin")))
	if err != nil {
		t.Fatal(err)
	}
	s.followGuide()
	s.connect()
	s.wantWebSocket()
	s.wantSurvivesBackend()
	testkit.Eventually(t, "both listeners write an access log", func() error {
		log, err := os.ReadFile(filepath.Join(s.dev.dir, "edge-0", "envoy.log"))
		return errors.Join(err, says(`"GET / HTTP/2" 200`)(string(log)), says(`"GET /cart HTTP/1.1" 301`)(string(log)))
	})

	// No source owns the sample fleet's service. The new address is that of the stopped upstream.
	s.must("bin/ecpctl endpoints put web 127.0.0.1:10081 --no-probe")
	s.must("bin/ecpctl apply -f deploy/examples/quickstart --fleet edge")
	testkit.Eventually(t, "the quickstart's endpoint", func() error { return routed(10000, "/", "demo-1") })
}

func (s *site) shell(text string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-ec", text)
	cmd.Dir = s.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w:\n%s", text, err, out)
	}
	return string(out), err
}

func (s *site) must(text string) string {
	s.t.Helper()
	out, err := s.shell(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s *site) followGuide() {
	s.t.Helper()
	guide, err := os.ReadFile("../../../deploy/examples/https/README.md")
	if err != nil {
		s.t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)^# A site with HTTPS\n.*?```\n(.*?)```").FindSubmatch(guide)
	if block == nil {
		s.t.Fatal("deploy/examples/https/README.md has no commands for a site with HTTPS")
	}
	parts := strings.Split(string(block[1]), "\ncurl ")
	if out := s.must(parts[0]); strings.Contains(out, "warning") || hasNotice(out) || !strings.Contains(out, "all synced") {
		s.t.Fatalf("%s:\n%s", parts[0], out)
	}
	wants := [][2]string{{"HTTP/2 200", `"upstream": "demo-`}, {"HTTP/1.1 301", "location: " + siteURL + "/cart\r\n"}}
	if len(parts)-1 != len(wants) {
		s.t.Fatalf("found %d requests, want %d", len(parts)-1, len(wants))
	}
	for i, request := range parts[1:] {
		testkit.Eventually(s.t, request, func() error {
			out, err := s.shell("curl " + request)
			return errors.Join(err, says(wants[i][0])(out), says(wants[i][1])(out))
		})
	}
}

// connect creates an HTTP/1.1 client that trusts the guide's certificate and resolves every name to
// the listener.
func (s *site) connect() {
	s.t.Helper()
	certificate, err := os.ReadFile(filepath.Join(s.dir, "shop.pem"))
	if err != nil {
		s.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	s.client = &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, "127.0.0.1:10443")
		},
	}}
	s.t.Cleanup(s.client.CloseIdleConnections)
}

// wantWebSocket temporarily replaces the backends with an echo server, which also shows that removed
// endpoints get no requests although they are healthy.
func (s *site) wantWebSocket() {
	s.t.Helper()
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return // a health check
		}
		defer func() { _ = conn.CloseNow() }()
		if kind, message, err := conn.Read(r.Context()); err == nil {
			_ = conn.Write(r.Context(), kind, message) // the client notices a failure
		}
	}))
	defer echo.Close()
	s.must("bin/ecpctl endpoints put shop " + echo.Listener.Addr().String())
	defer s.must("bin/ecpctl endpoints rollback shop")
	ctx := s.t.Context()
	testkit.Eventually(s.t, "four WebSockets in a row", func() error {
		for range 4 {
			conn, _, err := websocket.Dial(ctx, siteURL, &websocket.DialOptions{HTTPClient: s.client}) //nolint:bodyclose // Dial closes it
			if err != nil {
				return err
			}
			sent := conn.Write(ctx, websocket.MessageText, []byte("hello"))
			_, message, err := conn.Read(ctx)
			_ = conn.CloseNow()
			if err := errors.Join(sent, err, says("hello")(string(message))); err != nil {
				return err
			}
		}
		return nil
	})
}

// post sends a request that is not idempotent, and returns the response body.
func (s *site) post() (string, error) {
	resp, err := s.client.Post(siteURL+"/order", "text/plain", strings.NewReader("one book"))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

// wantSurvivesBackend kills one of the two backends with the command that dev prints.
func (s *site) wantSurvivesBackend() {
	s.t.Helper()
	for _, name := range []string{"demo-1", "demo-2"} {
		testkit.Eventually(s.t, name+" serves the site", func() error {
			body, err := s.post()
			return errors.Join(err, says(name)(body))
		})
	}
	kill := regexp.MustCompile(`(?m)^ +kill (\d+) `).FindStringSubmatch(s.dev.said.String())
	if kill == nil {
		s.t.Fatalf("dev prints no command that stops an upstream:\n%s", &s.dev.said)
	}
	s.must(kill[0] + "; while kill -0 " + kill[1] + "; do sleep 0.01; done")
	var clients sync.WaitGroup
	for range 20 {
		clients.Go(func() {
			for range 10 {
				if _, err := s.post(); err != nil {
					s.t.Errorf("with one dead backend: %v", err)
					return
				}
			}
		})
	}
	clients.Wait()
	for range 4 {
		if err := routed(10000, "/", "demo-1"); err != nil {
			s.t.Errorf("the sample fleet with one dead upstream: %v", err)
		}
	}
	testkit.Eventually(s.t, "the health check and service discovery notice the dead backend", func() error {
		hosts, err := s.shell("curl -sS http://127.0.0.1:9901/clusters")
		if found := s.must("bin/ecpctl endpoints get demo"); strings.Contains(found, "10081") {
			return errors.New(found)
		}
		return errors.Join(err, says("shop::127.0.0.1:10081::health_flags::/failed_active_hc")(hosts))
	})
}
