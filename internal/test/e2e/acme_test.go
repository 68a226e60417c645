//go:build full

package e2e

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// guardedSite is siteYAML behind a Lua login, with require_tls on two of its three virtual hosts.
func guardedSite(ports []int) string {
	const page = `routes: [{match: {prefix: /}, direct_response: {status: 200}}]`
	return strings.NewReplacer(
		"10080", strconv.Itoa(ports[0]), "10443", strconv.Itoa(ports[1]),
		`{name: shop, domains: [shop.example.com, www.example.com], routes: [{match: {prefix: /}, redirect: {https_redirect: true}}]}]}
      http_filters: [`,
		`{name: shop, domains: [shop.example.com], require_tls: ALL, `+page+`},
        {name: www, domains: [www.example.com], require_tls: EXTERNAL_ONLY, `+page+`},
        {name: api, domains: [api.example.com], `+page+`}]}
      http_filters: [{name: login, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua,
        default_source_code: {inline_string: 'function envoy_on_request(r)
          if not r:headers():get("cookie") then r:respond({[":status"] = "401"}, "log in") end end'}}}, `,
	).Replace(siteYAML)
}

// TestCertificateOfAGuardedSite takes one site through two CAs and a key rotation, and judges each
// step by what Envoy serves.
func TestCertificateOfAGuardedSite(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 2)
	const key = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	pebble, err := local.StartPebble(t.Context(), local.PebbleOptions{
		Dir: t.TempDir(), Answers: ports[0], Accounts: map[string]string{"first": key, "second": key},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pebble.Kill)
	step, err := local.StartStepCA(t.Context(), local.StepCAOptions{Dir: t.TempDir(), DNS: pebble.DNS, Answers: ports[0]})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(step.Kill)
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", pebble.Directory+","+step.Directory)
	wait := "--wait=" + testkit.Patience.String()
	issuedBy := func(ca string) {
		t.Helper()
		testkit.Eventually(t, "a certificate from "+ca, func() error {
			conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", launch.Loopback(ports[1]), &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				return err
			}
			defer conn.Close()
			if issuer := conn.ConnectionState().PeerCertificates[0].Issuer.CommonName; !strings.Contains(issuer, ca) {
				return fmt.Errorf("it is from %s\n%s", issuer, c.ecpctl(0, "", "certificates", "list"))
			}
			return nil
		})
	}
	restrictedTo := func(want string) {
		t.Helper()
		var secret wire.Secret
		if err := get(c.urls[0]+"/api/v1/tenants/default/secrets/shop", &secret); err != nil || strings.Join(secret.Fleets, ",") != want {
			t.Errorf("the secret is for %v, want %q (%v)", secret.Fleets, want, err)
		}
	}

	c.ecpctl(0, "", "issuers", "put", "ca", "--directory", step.Directory, "--directory-ca", step.CA, "--accept-terms")
	c.ecpctl(0, "", "certificates", "put", "shop", "--names", "shop.example.com,www.example.com,api.example.com")
	c.ecpctl(0, guardedSite(ports), "apply", "-f", "-", "--fleet", "edge")
	c.ecpctl(0, "", "certificates", "put", "shop", "--fleets", "edge")
	restrictedTo("edge")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	testkit.Eventually(t, "the proxy is registered", func() error { return c.synced("edge-0", 1) })
	if out := c.ecpctl(0, "", "certificates", "route", "--fleet", "edge", "--apply"); !strings.Contains(out, "require_tls: ALL") {
		t.Errorf("the change to require_tls is not reported:\n%s", out)
	}
	issuedBy("step-ca")
	for _, request := range []struct {
		host, cookie string
		want         int
	}{{"shop", "ann", 301}, {"www", "ann", 301}, {"api", "ann", 200}, {"api", "", 401}} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+launch.Loopback(ports[0])+"/cart", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if req.Host = request.host + ".example.com"; request.cookie != "" {
			req.Header.Set("Cookie", request.cookie)
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); resp.StatusCode != request.want {
			t.Errorf("%+v: status %d", request, resp.StatusCode)
		}
	}

	c.ecpctl(0, "", "certificates", "put", "typo", "--names", "shpo.example.com")
	testkit.Eventually(t, "step-ca's error in the list", func() error {
		if out := c.ecpctl(0, "", "certificates", "list"); !strings.Contains(out, "shpo.example.com: The server could not connect") {
			return errors.New(out)
		}
		return nil
	})
	c.ecpctl(0, "", "certificates", "delete", "typo")

	c.ecpctl(0, "", "certificates", "delete", "shop")
	c.ecpctl(0, "", "certificates", "put", "shop", "--names", "shop.example.com", wait)
	c.ecpctl(0, "", "issuers", "put", "ca", "--directory", pebble.Directory, "--directory-ca", pebble.CA, "--accept-terms",
		"--eab-kid", "first", "--eab-key-file", keyFile)
	issuedBy("Pebble")
	restrictedTo("edge")

	// Pebble accepts a binding repeatedly, so one that it does not know stands for a used one.
	c.ecpctl(0, "", "issuers", "put", "ca", "--accept-terms", "--eab-kid", "used", "--eab-key-file", keyFile)
	if out := c.ecpctl(1, "", "issuers", "rotate"); !strings.Contains(out, `issuer "ca"`) {
		t.Error(out)
	}
	c.ecpctl(0, "", "certificates", "renew", "shop", wait)
	c.ecpctl(0, "", "issuers", "rotate", "--eab-kid", "second", "--eab-key-file", keyFile)
	c.ecpctl(0, "", "certificates", "renew", "shop", wait)

	if out := c.ecpctl(0, "", "certificates", "put", "shop", "--fleets", "other"); !strings.Contains(out, "notice: fleet edge references the secret") {
		t.Error(out)
	}
	c.ecpctl(0, "", "certificates", "put", "shop", "--fleets", "*")
	restrictedTo("")
	pebble.Kill()
	c.ecpctl(1, "", "issuers", "rotate")
	c.ecpctl(0, "", "issuers", "rotate", "--force")
}
