//go:build full

package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestConsoleSiteReadiness follows a domain whose DNS record comes late, in the API, in ecpctl and in
// the console. A second domain is rolled back.
func TestConsoleSiteReadiness(t *testing.T) {
	t.Parallel()
	const host = "shop.example.com"
	ports := freePorts(t, 2)
	pebble, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: ports[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pebble.Kill)
	// The domain still resolves to the customer's previous server.
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:"+strconv.Itoa(ports[0]))
	if err != nil {
		t.Fatal(err)
	}
	previous := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: testkit.Patience}}
	previous.Start()
	t.Cleanup(previous.Close)
	if err := pebble.SetAddress(t.Context(), host, "127.0.0.2"); err != nil {
		t.Fatal(err)
	}
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", pebble.Directory)
	c.ecpctl(0, "", "issuers", "put", "pebble", "--directory-ca", pebble.CA, "--accept-terms")
	backend := startSiteBackend(t).Listener.Addr().String()
	c.ecpctl(0, "", "expose", host, backend, "--bind", "127.0.0.1",
		"--http-port", strconv.Itoa(ports[0]), "--https-port", strconv.Itoa(ports[1]))
	await := func(code string) {
		t.Helper()
		testkit.Eventually(t, "the site is "+code, func() error {
			var site wire.Site
			if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/edge/sites/"+host, &site); err != nil {
				return err
			}
			if site.Readiness.Code != code {
				return fmt.Errorf("%+v", site.Readiness)
			}
			return nil
		})
	}
	wantOutput := func(text string, args ...string) {
		t.Helper()
		if err := says(text)(c.ecpctl(0, "", args...)); err != nil {
			t.Error(err)
		}
	}
	await(wire.SiteWaitingForProxy)

	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	await(wire.SiteWaitingForDNS)
	wantOutput("Next attempt:", "sites", host)
	wantOutput(host, "certificates", "list", "--state", "failing")
	wantOutput(`"dns"`, "history", "--fleet", "edge", "--kind", "certificate_failed", "-o", "json")
	b := openConsole(t, c.nodes[0].URL()+"/#/default/sites/edge/"+host)
	b.sees("waiting for DNS", "This site is not live", "Next attempt")
	b.lacks("TLS handshakes fail")
	b.picture("console-site-not-live")

	if err := pebble.ResetAddress(t.Context(), host); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "certificates", "renew", host)
	await(wire.SiteLive)
	conn, err := (&tls.Dialer{Config: &tls.Config{ServerName: host, InsecureSkipVerify: true}}).DialContext(t.Context(), "tcp", launch.Loopback(ports[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := says("Pebble")(conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Issuer.CommonName); err != nil {
		t.Error(err)
	}
	wantOutput("certificate_issued", "events", "--since", "0", "--fleet", "edge")
	b.shows("p.readiness", "^live$")

	c.ecpctl(0, "", "expose", "blog.example.com", backend, "--no-tls")
	c.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "1", "--force")
	b.visit(c.nodes[0].URL() + "/#/default/sites/edge/blog.example.com")
	b.sees("rolled back", "has undone the change that added the site")
	b.picture("console-site-rolled-back")
}
