//go:build full

package e2e

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// visitedFleet has a site "shop" and a wildcard site, whose Envoy has its default drain settings.
type visitedFleet struct {
	*cluster

	t             *testing.T
	name, backend string
	ports         []int
	// leaf is the wildcard certificate, the only one that visitors trust.
	leaf    *x509.Certificate
	changes int
}

// startWithoutIssuance starts a node whose CA never issues a certificate.
func startWithoutIssuance(t *testing.T) *cluster {
	ca := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(ca.Close)
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", ca.URL)
	c.ecpctl(0, "", "issuers", "put", "ca", "--directory", ca.URL, "--accept-terms")
	c.drainSeconds = 600
	return c
}

func startVisitedFleet(t *testing.T, c *cluster, envoy envoyBin) *visitedFleet {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = io.WriteString(w, `<link rel="icon" href="data:,">welcome`) // a request for an icon could end a connection
		if r.URL.Path == "/stream" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	}))
	t.Cleanup(backend.Close)
	f := &visitedFleet{
		cluster: c.in(t), t: t, name: "v" + strings.ReplaceAll(envoy.version, ".", "-"),
		backend: backend.Listener.Addr().String(), ports: freePorts(t, 2),
	}
	cert, key := certificate(t, f.name, func(c *x509.Certificate) { c.DNSNames = []string{f.host("*")} })
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	f.leaf = pair.Leaf
	f.ecpctl(0, "", "secrets", "put", f.name, "--cert", cert, "--key", key)
	f.expose("*", "--secret", f.name)
	f.launch(t, envoy.path, bootstrap.Options{Proxy: f.name, Fleet: f.name}, nil)
	f.change("shop", "--secret", f.name)
	return f
}

func (f *visitedFleet) host(label string) string { return label + "." + f.name + ".test" }

func (f *visitedFleet) url(label string) string {
	return "https://" + f.host(label) + ":" + strconv.Itoa(f.ports[1])
}

func (f *visitedFleet) expose(label string, flags ...string) {
	f.t.Helper()
	f.ecpctl(0, "", append([]string{
		"expose", f.host(label), f.backend, "--fleet", f.name, "--strategy", "now", "--bind", "127.0.0.1",
		"--http-port", strconv.Itoa(f.ports[0]), "--https-port", strconv.Itoa(f.ports[1]), "--wait=false",
	}, flags...)...)
}

// change exposes a site, and waits until new connections see the change.
func (f *visitedFleet) change(label string, flags ...string) {
	f.t.Helper()
	f.changes++
	number := strconv.Itoa(f.changes)
	f.expose(label, append(flags, "--header", "X-Change: "+number)...)
	testkit.Eventually(f.t, "the proxy has the change", func() error {
		client := exposedSite{t: f.t}.client(false)
		defer client.CloseIdleConnections()
		if got, err := f.visit(client, label, label); err != nil || got.change != number {
			return fmt.Errorf("%+v: %w", got, err)
		}
		if got, err := f.visit(client, "other", label); err != nil || got.status != http.StatusMisdirectedRequest {
			return fmt.Errorf("on the wildcard's chain: %+v: %w", got, err)
		}
		return nil
	})
}

// visitResult is the outcome of one request.
type visitResult struct {
	status          int
	change          string
	reused, trusted bool
}

// visit sends a request for one label on a connection for another. Go's client does not retry after a 421.
func (f *visitedFleet) visit(client *http.Client, serverName, host string) (got visitResult, err error) {
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { got.reused = info.Reused }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(f.t.Context(), trace), http.MethodGet, f.url(serverName), http.NoBody)
	if err != nil {
		return got, err
	}
	req.Host = strings.TrimPrefix(f.url(host), "https://")
	resp, err := client.Do(req)
	if err != nil {
		return got, err
	}
	defer resp.Body.Close()
	got.status = resp.StatusCode
	got.change = resp.Header.Get("X-Change")
	got.trusted = resp.TLS.PeerCertificates[0].Equal(f.leaf)
	_, err = io.Copy(io.Discard, resp.Body)
	return got, err
}

func TestOpenConnectionsAfterChanges(t *testing.T) {
	t.Parallel()
	c := startWithoutIssuance(t)
	for _, envoy := range envoys(t) {
		t.Run(envoy.version, func(t *testing.T) {
			f := startVisitedFleet(t, c, envoy)
			clients := []*http.Client{exposedSite{t: t}.client(false), exposedSite{t: t}.client(true)}
			const fresh, reused = false, true
			want := func(serverName, host string, status int, connection bool) {
				t.Helper()
				for i, client := range clients {
					got, err := f.visit(client, serverName, host)
					if got.change = ""; err != nil || got != (visitResult{status: status, reused: connection, trusted: true}) {
						t.Errorf("HTTP/%d, %s on a connection for %s: %+v, %v", i+1, host, serverName, got, err)
					}
				}
			}
			want("shop", "shop", http.StatusOK, fresh)
			f.change("shop", "--allow", "127.0.0.1")
			want("shop", "shop", http.StatusMisdirectedRequest, reused)
			want("shop", "shop", http.StatusOK, fresh)

			want("blog", "blog", http.StatusOK, fresh)
			want("other", "other", http.StatusOK, fresh)
			f.change("blog", "--issuer", "ca")
			want("blog", "BLOG", http.StatusMisdirectedRequest, reused)
			if envoyfile.OlderThan(envoy.version, "1.37") { // its scripts cannot close a connection
				want("blog", "blog", http.StatusMisdirectedRequest, reused)
			} else {
				want("blog", "blog", http.StatusOK, fresh)
			}
			want("other", "blog", http.StatusMisdirectedRequest, reused)
			want("other", "other", http.StatusOK, reused)
		})
	}
}

// profileWithoutPreconnects returns a directory for Chromium's data. Chromium repeats a request only once
// after a 421, and might otherwise use a spare connection that it has opened before the change.
func profileWithoutPreconnects(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "chromium") //nolint:usetesting // TempDir fails if a child process still writes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	profile := filepath.Join(dir, "Default")
	if err := os.Mkdir(profile, 0o700); err != nil {
		t.Fatal(err)
	}
	const neverPredict = `{"net": {"network_prediction_options": 2}}`
	if err := os.WriteFile(filepath.Join(profile, "Preferences"), []byte(neverPredict), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// openChromium starts a browser that trusts only the wildcard certificate, and reaches only the fleet.
func (f *visitedFleet) openChromium() *browser {
	chromium, err := local.FindDebian(f.t.Context(), "chromium", "chromium")
	if err != nil {
		f.t.Fatal(err)
	}
	pin := sha256.Sum256(f.leaf.RawSubjectPublicKeyInfo)
	ctx, cancel := chromedp.NewContext(context.Background(), chromedp.WithAllocatorOptions(
		chromedp.ExecPath(chromium), chromedp.NoSandbox, chromedp.StartTimeout(testkit.Patience),
		chromedp.UserDataDir(profileWithoutPreconnects(f.t)),
		chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(pin[:])),
		chromedp.Flag("host-resolver-rules", "MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	))
	f.t.Cleanup(cancel)
	return &browser{t: f.t, ctx: ctx}
}

func TestChromiumNoticesNoChange(t *testing.T) {
	t.Parallel()
	f := startVisitedFleet(t, startWithoutIssuance(t), oldestAndNewest(t)[1])
	b := f.openChromium()
	load := func(when, label string) {
		t.Helper()
		if err := chromedp.Do(b.ctx, chromedp.Navigate(f.url(label))); err != nil {
			t.Errorf("%s: %v", when, err)
		} else if text, err := b.eval("document.body.innerText"); text != "welcome" {
			t.Errorf("%s, the page shows %q: %v", when, text, err)
		}
	}
	load("on the wildcard site", "blog")
	f.change("blog", "--issuer", "ca")
	load("after the name has left the wildcard site", "blog")

	load("without a policy", "shop")
	f.change("shop", "--allow", "127.0.0.1")
	load("after the first allow list", "shop")

	// The response never ends, so the browser gets only the text that the compressor flushes.
	f.change("shop", "--compress")
	b.does("read a stream", `fetch("/stream").then(async (response) => {
		document.body.innerText = response.headers.get("content-encoding") + ":";
		for await (const text of response.body.pipeThrough(new TextDecoderStream())) document.body.append(text);
	}).catch((error) => document.body.append(error)), ""`)
	b.sees("gzip:", "welcome")
}
