package main

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// TestIssuersAndCertificates is what an operator does first, against the real API.
func TestIssuersAndCertificates(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, "", "certificates", "put", "shop", "--names", "shop.example.com").exits(cli.ExitFailed).complains("issuer_not_found", "ecpctl issuers put")
	ecpctl(t, s, "", "certificates", "route").exits(cli.ExitFailed).complains("ecpctl issuers put")
	ecpctl(t, s, "", "issuers", "put", "le", "--email", "ops@example.com").exits(cli.ExitUsage).complains("--accept-terms")
	ecpctl(t, s, "", "issuers", "put", "le", "--accept-terms", "--eab-kid", "k").exits(cli.ExitUsage).complains("--eab-key-file")
	ecpctl(t, s, "", "issuers", "put", "le", "--accept-terms", "--directory", "https://other.example/").exits(cli.ExitFailed).complains("--acme-directories")
	files := write(t, map[string]string{"key": "c2VjcmV0\n"})
	ecpctl(t, s, "", "issuers", "put", "le", "--email", "ops@example.com", "--accept-terms", "--directory", wire.LetsEncryptStaging,
		"--eab-kid", "k1", "--eab-key-file", files+"/key").exits(cli.ExitDone).prints("issuer le put")
	ecpctl(t, s, "", "issuers", "put", "le", "--accept-terms").exits(cli.ExitDone).prints("issuer le: no difference")
	ecpctl(t, s, "", "issuers", "list").exits(cli.ExitDone).prints("le    " + wire.LetsEncryptStaging + "  ops@example.com")

	ecpctl(t, s, "", "certificates", "put", "shop").exits(cli.ExitUsage).complains("--names")
	ecpctl(t, s, "", "certificates", "put", "shop", "--names", "*.example.com").exits(cli.ExitFailed).complains("ecpctl issuers put")
	ecpctl(t, s, "", "certificates", "put", "shop", "--names", "shop.example.com,www.example.com", "--fleets", "edge").exits(cli.ExitDone).prints("certificate shop put")
	ecpctl(t, s, "", "certificates", "put", "shop", "--profile", "shortlived").exits(cli.ExitDone).prints("certificate shop put")
	r := ecpctl(t, s, "", "certificates", "list", "-o", "json").exits(cli.ExitDone)
	if x := decode[wire.List[wire.ManagedCertificate]](r).Items[0]; len(x.Names) != 2 || strings.Join(x.Fleets, ",") != "edge" || x.Profile != "shortlived" {
		t.Errorf("the certificate is now %+v", x)
	}
	ecpctl(t, s, "", "certificates", "list").exits(cli.ExitDone).prints("NAME", "shop  shop.example.com,www.example.com  -", "ordering")
	for state, want := range map[string]int{"ordering": 1, "failing": 0} {
		r := ecpctl(t, s, "", "certificates", "list", "--state", state, "-o", "json").exits(cli.ExitDone)
		if got := len(decode[wire.List[wire.ManagedCertificate]](r).Items); got != want {
			t.Errorf("%d certificates are %s, want %d", got, state, want)
		}
	}
	ecpctl(t, s, "", "certificates", "list", "--state", "broken").exits(cli.ExitFailed).complains("ordering, valid, failing")
	ecpctl(t, s, "", "certificates", "renew", "shop").exits(cli.ExitDone).prints("certificate shop is being renewed")
	ecpctl(t, s, "", "certificates", "put", "shop", "--wait=1ms").exits(cli.ExitWait).complains("was not issued after 1ms")
	ecpctl(t, s, "", "issuers", "delete", "le").exits(cli.ExitFailed).complains("in_use")
	ecpctl(t, s, "", "certificates", "delete", "shop").exits(cli.ExitDone).prints("its secret is kept")
	ecpctl(t, s, "", "secrets", "get", "shop").exits(cli.ExitDone).prints("waits for shop.example.com")
	ecpctl(t, s, "", "issuers", "rotate").exits(cli.ExitDone).prints("the account has a new key")
	ecpctl(t, s, "", "issuers", "delete", "le").exits(cli.ExitDone).prints("issuer le deleted")
}

// TestIssuerWithDNS: the secrets come from files, and stay while the issuer changes otherwise.
func TestIssuerWithDNS(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	files := write(t, map[string]string{
		"acme.key": "key \"acme\" {\n\talgorithm hmac-sha512;\n\tsecret \"c2VjcmV0\";\n};\n", "password": "geheim\n",
	})
	put := func(args ...string) *result {
		return ecpctl(t, s, "", append([]string{"issuers", "put", "le", "--accept-terms"}, args...)...)
	}
	for _, c := range []struct {
		complaint string
		args      []string
	}{
		{"--dns-key-file", []string{"--dns-server", "ns1.example.com"}},
		{"--dns-server", []string{"--dns-zone", "example.com"}},
		{"--dns-password-file", []string{"--dns-webhook", "https://dns.example.com", "--dns-user", "acme"}},
		{"--dns-webhook", []string{"--dns-user", "acme", "--dns-password-file", files + "/password"}},
		{"--dns-webhook", []string{"--dns-wait", "1s"}},
		{"either", []string{"--dns-server", "ns1.example.com", "--dns-webhook", "https://dns.example.com"}},
		{"tsig-keygen", []string{"--dns-server", "ns1.example.com", "--dns-key-file", files + "/password"}},
	} {
		put(c.args...).exits(cli.ExitUsage).complains(c.complaint)
	}
	put("--dns-server", "ns1.example.com", "--dns-key-file", files+"/acme.key", "--dns-wait", "5s").exits(cli.ExitDone)
	put("--email", "ops@example.com").exits(cli.ExitDone).prints("issuer le put")
	list := ecpctl(t, s, "", "issuers", "list", "-o", "json").exits(cli.ExitDone)
	want := wire.DNSProof{Wait: "5s", RFC2136: &wire.DNSUpdates{Server: "ns1.example.com:53", Key: "acme", Algorithm: "hmac-sha512"}}
	if x := decode[wire.List[wire.Issuer]](list).Items[0]; !reflect.DeepEqual(*x.DNS, want) {
		t.Errorf("the issuer has %+v", x.DNS)
	}
	put("--dns-webhook", "https://dns.example.com", "--dns-user", "acme", "--dns-password-file", files+"/password").exits(cli.ExitDone)
	ecpctl(t, s, "", "certificates", "put", "all", "--names", "example.com,*.example.com").exits(cli.ExitDone)
	ecpctl(t, s, "", "certificates", "route", "--fleet", "edge", "--apply").exits(cli.ExitFailed).complains("no certificate that uses HTTP-01")
}

// TestWaitingForACertificate: the authority's words are told once, and an old certificate is not taken for the new one.
func TestWaitingForACertificate(t *testing.T) {
	t.Parallel()
	c := newCanned(t)
	at := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	states := []wire.CertificateStatus{
		{State: wire.CertificateValid, Expires: &at},
		{State: wire.CertificateValid, Expires: &at, Renews: &at, Detail: "no such name"},
		{State: wire.CertificateFailing, Detail: "no such name"},
		{State: wire.CertificateValid, Expires: &at, Renews: &at},
	}
	c.on("POST /tenants/default/certificates/shop/renew", 200, wire.ManagedCertificateWritten{Name: "shop"})
	c.onFunc("GET /tenants/default/certificates/shop", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		reply(w, 200, wire.ManagedCertificate{Name: "shop", Names: []string{"shop.example.com"}, Status: states[0]})
		states = states[1:]
	})
	r := ecpctl(t, c.url, "", "certificates", "renew", "shop", "--wait").exits(cli.ExitDone).
		prints("shop  shop.example.com  2027-01-02T03:04:05Z  2027-01-02T03:04:05Z  valid")
	if strings.Count(r.stderr, "no such name") != 1 || len(states) != 0 {
		t.Errorf("%d answers are left; standard error:\n%s", len(states), r.stderr)
	}
}

// edgeWithLogin has the name shop on a listener of its own, and a route configuration for two listeners, one with TLS.
const edgeWithLogin = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: http
address: {socket_address: {address: 127.0.0.1, port_value: 80}}
filter_chains: [{filters: [{name: hcm, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager,
  stat_prefix: http, http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}],
  route_config: {name: own, virtual_hosts: [
    {name: none, domains: [none.example.com], routes: [{match: {prefix: /}, redirect: {https_redirect: true}}]},
    {name: shop, domains: [shop.example.com, "*.shop.example.com"], routes: [{match: {prefix: /}, redirect: {https_redirect: true}}]}]}}}]}]
---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: internal
address: {socket_address: {address: 127.0.0.1, port_value: PORT}}
filter_chains: [{filters: [{name: hcm, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager,
  stat_prefix: internal, rds: {route_config_name: shared, config_source: {ads: {}, resource_api_version: V3}}, http_filters: [
    {name: users, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC, rules: {}}},
    {name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]}}]}]
---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: shared
virtual_hosts:
- {name: api, domains: ["api.*"], routes: [{match: {prefix: /}, direct_response: {status: 204}}]}
- {name: other, domains: [other.example.com], routes: [{match: {prefix: /}, direct_response: {status: 204}}]}
`

// TestRouteForAuthorities: each virtual host that serves a name has the route first, and once.
func TestRouteForAuthorities(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	ecpctl(t, s, strings.Replace(edgeWithLogin, "PORT", "8080", 1),
		"apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone)
	ecpctl(t, s, "", "issuers", "put", "le", "--accept-terms").exits(cli.ExitDone)
	apply := []string{"certificates", "route", "--fleet", "edge", "--apply"}
	ecpctl(t, s, "", apply...).exits(cli.ExitFailed).complains("ecpctl certificates put")
	ecpctl(t, s, "", "certificates", "put", "shop", "--names", "shop.example.com").exits(cli.ExitDone)
	ecpctl(t, s, "", "certificates", "route", "--apply", "--fleet=").exits(cli.ExitUsage).complains("--fleet")
	ecpctl(t, s, "", "certificates", "route", "--fleet", "edge").exits(cli.ExitUsage).complains("--apply")
	printed := ecpctl(t, s, "", "certificates", "route").exits(cli.ExitDone).prints("regex: '/[.]well-known/acme-challenge/[A-Za-z0-9_-]+'")

	r := ecpctl(t, s, "", apply...).exits(cli.ExitDone).prints("fleet edge: revision 2, 1 change", "updated  listener  http")
	if r.stderr != "" {
		t.Errorf("it complains: %s", r.stderr)
	}
	ecpctl(t, s, "", apply...).exits(cli.ExitDone).prints("no difference, revision 2 stays")
	ecpctl(t, s, "", "certificates", "put", "api", "--names", "api.example.com,elsewhere.example.org").exits(cli.ExitDone)
	ecpctl(t, s, "", apply...).exits(cli.ExitDone).prints("revision 3, 1 change", "updated  route  shared").
		complains("warning: api.example.com: fleet edge serves this domain without TLS on port 8080", "warning: elsewhere.example.org: no listener")
	ecpctl(t, s, "", "issuers", "rotate").exits(cli.ExitDone).prints("fleet edge: revision 4 has the new route")
	ecpctl(t, s, "", apply...).exits(cli.ExitDone).prints("no difference, revision 4 stays")

	shared := ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "route", "shared", "-o", "yaml").exits(cli.ExitDone).out
	if strings.Count(shared, "acme-challenge/[") != 1 || !strings.Contains(shared, "users:") || !strings.Contains(shared, "disabled: true") {
		t.Errorf("the route with a login is now\n%s", shared)
	}
	own := ecpctl(t, s, "", "get", "resources", "--fleet", "edge", "--type", "listener", "http", "-o", "yaml").exits(cli.ExitDone).out
	if strings.Count(own, "regex: ") != 1 || strings.LastIndex(own, "https_redirect") < strings.Index(own, "regex: ") {
		t.Errorf("the listener is now\n%s", own)
	}
	_, old, _ := strings.Cut(strings.TrimRight(printed.out, "'\n"), `"\\1"))%.`)
	if len(old) != 43 || strings.Contains(own+shared, old) {
		t.Errorf("the route still has the old thumbprint %q", old)
	}
}
