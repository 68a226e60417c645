//go:build full

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// siteYAML is a site with HTTP and HTTPS. Its certificate is the secret "shop".
const siteYAML = `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: http
address: {socket_address: {address: 127.0.0.1, port_value: 10080}}
filter_chains:
- filters:
  - name: http
    typed_config: &http
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: http
      strip_any_host_port: true # the authority asks another port than 80 here
      route_config: {name: http, virtual_hosts: [{name: shop, domains: [shop.example.com, www.example.com], routes: [{match: {prefix: /}, redirect: {https_redirect: true}}]}]}
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: https
address: {socket_address: {address: 127.0.0.1, port_value: 10443}}
filter_chains:
- transport_socket:
    name: tls
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
      common_tls_context: {tls_certificate_sds_secret_configs: [{name: shop, sds_config: {ads: {}, resource_api_version: V3}}]}
  filters:
  - name: http
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: https
      route_config: {name: https, virtual_hosts: [{name: shop, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200, body: {inline_string: shop}}}]}]}
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
`

// TestIssuedCertificates: a site gets a certificate from an authority, which is renewed while leaders die, and no request over TLS
// fails.
func TestIssuedCertificates(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 2)
	const key = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: ports[0], Accounts: map[string]string{"company": key}})
	if err != nil {
		t.Fatal(err)
	}
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	c := startCluster(t, 3, "", "--secrets-key-file", secretsKey(t), "--acme-directories", authority.Directory)
	site := strings.NewReplacer("10080", strconv.Itoa(ports[0]), "10443", strconv.Itoa(ports[1])).Replace(siteYAML)

	c.ecpctl(0, "", "issuers", "put", "test", "--directory", authority.Directory, "--directory-ca", authority.CA, "--email", "ops@example.com", "--accept-terms",
		"--eab-kid", "company", "--eab-key-file", keyFile)
	c.ecpctl(0, "", "certificates", "put", "shop", "--names", "shop.example.com,www.example.com")
	c.ecpctl(0, site, "apply", "-f", "-", "--fleet", "edge")
	testkit.Eventually(t, "the list names the route that is missing", func() error {
		if out := c.ecpctl(0, "", "certificates", "list"); !strings.Contains(out, "certificates route") {
			return errors.New(out)
		}
		return nil
	})
	c.ecpctl(0, "", "certificates", "route", "--fleet", "edge", "--apply")
	for _, proxy := range []string{"edge-0", "edge-1"} { // they share the ports
		c.startEnvoy(bootstrap.Options{Proxy: proxy, Fleet: "edge"})
	}
	served := func() (*x509.Certificate, error) {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: testkit.Patience}, "tcp", launch.Loopback(ports[1]), &tls.Config{InsecureSkipVerify: true, ServerName: "shop.example.com"})
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		leaf := conn.ConnectionState().PeerCertificates[0]
		return leaf, leaf.VerifyHostname("www.example.com")
	}
	// One Envoy can be more than one renewal behind the other, so issued skips all earlier certificates.
	issued := func(earlier []*x509.Certificate) (leaf *x509.Certificate) {
		t.Helper()
		testkit.Eventually(t, "a certificate from the authority", func() error {
			var err error
			if leaf, err = served(); err != nil {
				return err
			}
			if !strings.Contains(leaf.Issuer.CommonName, "Pebble") || slices.ContainsFunc(earlier, leaf.Equal) {
				return fmt.Errorf("it is %v from %s", leaf.SerialNumber, leaf.Issuer)
			}
			return nil
		})
		return leaf
	}
	leaf := issued(nil)

	// From the first real certificate on, no request fails.
	end, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-end:
				failed <- nil
				return
			case <-time.After(10 * time.Millisecond):
				if _, err := served(); err != nil {
					failed <- err
					return
				}
			}
		}
	}()
	var earlier []*x509.Certificate
	for range 3 {
		c.ecpctl(0, "", "certificates", "renew", "shop")
		c.nodes[c.leader()].Kill()
		earlier = append(earlier, leaf)
		leaf = issued(earlier)
		c.start()
	}
	listed := func(text string) {
		t.Helper()
		testkit.Eventually(t, text+" in the list", func() error {
			if out := c.ecpctl(0, "", "certificates", "list"); !strings.Contains(out, text) {
				return errors.New(out)
			}
			return nil
		})
	}
	c.ecpctl(0, "", "certificates", "put", "refused", "--names", local.BlockedName)
	listed("policy")
	console := openConsole(t, c.nodes[0].URL())
	console.press("Certificates")
	console.sees("Renew now")
	authority.Kill()
	console.does("renew shop", `document.querySelector("[aria-label='Automatic certificates'] tr:last-child button").click(), ""`)
	listed("connection refused")
	console.sees("www.example.com", "policy", "connection refused")
	console.accessible()
	close(end)
	if err := <-failed; err != nil {
		t.Error(err)
	}
	if now := issued(nil); !now.Equal(leaf) {
		t.Error("the certificate has changed without its authority")
	}
}

// TestNamesOfAnotherTenant: a tenant gets no certificate for a name whose proxies are another tenant's, though these answer every
// challenge.
func TestNamesOfAnotherTenant(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 4)
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: ports[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", authority.Directory)
	c.ecpctl(0, "", "create", "tenant", "rival")
	order := func(tenant string, http, https int) {
		t.Helper()
		site := strings.NewReplacer("10080", strconv.Itoa(http), "10443", strconv.Itoa(https)).Replace(siteYAML)
		c.ecpctl(0, "", "--tenant", tenant, "issuers", "put", "test", "--directory-ca", authority.CA, "--accept-terms")
		c.ecpctl(0, "", "--tenant", tenant, "certificates", "put", "shop", "--names", "shop.example.com")
		c.ecpctl(0, site, "--tenant", tenant, "apply", "-f", "-", "--fleet", "edge")
		c.ecpctl(0, "", "--tenant", tenant, "certificates", "route", "--fleet", "edge", "--apply")
		c.startEnvoy(bootstrap.Options{Proxy: tenant, Tenant: tenant, Fleet: "edge"})
	}
	order("default", ports[0], ports[1])
	c.ecpctl(0, "", "certificates", "renew", "shop", "--wait="+testkit.Patience.String())
	order("rival", ports[2], ports[3])
	testkit.Eventually(t, "the authority's reason in the list", func() error {
		if out := c.ecpctl(0, "", "--tenant", "rival", "certificates", "list"); !strings.Contains(out, "did not match this challenge") {
			return errors.New(out)
		}
		return nil
	})
	if out := c.ecpctl(0, "", "--tenant", "rival", "secrets", "get", "shop"); strings.Contains(out, "Pebble") {
		t.Errorf("the other tenant has a certificate:\n%s", out)
	}
}

// TestIssuedWildcard: names are proved in the DNS, without any proxy. The nodes call only what their operator allows.
func TestIssuedWildcard(t *testing.T) {
	t.Parallel()
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	webhook := httptest.NewServer(authority)
	t.Cleanup(webhook.Close)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte(local.WebhookPassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", authority.Directory,
		"--source-networks", strings.TrimPrefix(webhook.URL, "http://")+","+authority.DNS)
	issuer := func(url string) {
		t.Helper()
		c.ecpctl(0, "", "issuers", "put", "test", "--directory", authority.Directory, "--directory-ca", authority.CA, "--accept-terms",
			"--dns-webhook", url, "--dns-user", local.WebhookUser, "--dns-password-file", password, "--dns-wait", "0s", "--dns-resolver", authority.DNS)
	}
	issuer(authority.Directory) // another port
	c.ecpctl(0, "", "certificates", "put", "all", "--names", "example.com,*.example.com")
	testkit.Eventually(t, "the reason in the list", func() error {
		if out := c.ecpctl(0, "", "certificates", "list"); !strings.Contains(out, "--source-networks") {
			return errors.New(out)
		}
		return nil
	})
	issuer(webhook.URL)
	c.ecpctl(0, "", "certificates", "renew", "all", "--wait="+testkit.Patience.String())
	if out := c.ecpctl(0, "", "secrets", "get", "all"); !strings.Contains(out, "Pebble") || !strings.Contains(out, "*.example.com") {
		t.Error(out)
	}
	c.ecpctl(0, "", "issuers", "rotate")
	c.ecpctl(0, "", "certificates", "renew", "all", "--wait="+testkit.Patience.String())
}

// TestRouteForAuthorities: each supported Envoy answers a challenge. The route rests on a function of its CEL that no document
// promises.
func TestRouteForAuthorities(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", "https://127.0.0.1:1/dir")
	c.ecpctl(0, "", "issuers", "put", "test", "--accept-terms")
	c.ecpctl(0, "", "certificates", "put", "shop", "--names", "shop.example.com")
	var issuers struct{ Items []struct{ Thumbprint string } }
	if err := get(c.urls[0]+"/api/v1/tenants/default/issuers", &issuers); err != nil {
		t.Fatal(err)
	}
	for _, envoy := range envoys(t) {
		t.Run(envoy.version, func(t *testing.T) {
			t.Parallel()
			ports, fleet := freePorts(t, 2), "v"+strings.ReplaceAll(envoy.version, ".", "-")
			site := strings.NewReplacer("10080", strconv.Itoa(ports[0]), "10443", strconv.Itoa(ports[1])).Replace(siteYAML)
			c := c.in(t)
			c.ecpctl(0, site, "apply", "-f", "-", "--fleet", fleet)
			c.launch(t, envoy.path, bootstrap.Options{Proxy: fleet, Fleet: fleet}, nil)
			testkit.Eventually(t, "the proxy is registered", func() error { return c.synced(fleet, 1) })
			c.ecpctl(0, "", "certificates", "route", "--fleet", fleet, "--apply")
			testkit.Eventually(t, "the answer to a challenge", func() error {
				req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/.well-known/acme-challenge/a_B-9", ports[0]), http.NoBody)
				if err != nil {
					return err
				}
				req.Host = "shop.example.com"
				if status, body, err := do(req); err != nil || status != http.StatusOK || body != "a_B-9."+issuers.Items[0].Thumbprint {
					return fmt.Errorf("%d: %q (%w)", status, body, err)
				}
				return nil
			})
		})
	}
}
