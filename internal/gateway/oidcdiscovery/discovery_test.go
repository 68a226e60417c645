package oidcdiscovery

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

const endpoints = `"authorization_endpoint": "https://id.example/auth?p=1", "token_endpoint": "https://id.example/token"`

// serve starts a provider with one issuer for each first path segment.
func serve(t *testing.T) (base string, c Client, requests *atomic.Int32) {
	requests = &atomic.Int32{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		name := strings.TrimSuffix(r.URL.Path, "/.well-known/openid-configuration")
		issuer := "https://" + r.Host + name
		switch name {
		case "/good":
			fmt.Fprintf(w, `{"issuer": %q, %s, "jwks_uri": "https://id.example/keys", "scopes_supported": []}`, issuer, endpoints)
		case "/slash":
			fmt.Fprintf(w, `{"issuer": %q, %s, "scopes_supported": [{}, "groups"]}`, issuer+"/", endpoints)
		case "/moved":
			http.Redirect(w, r, "/good/.well-known/openid-configuration", http.StatusFound)
		case "/large":
			fmt.Fprintf(w, `{"issuer": %q, %s}%s`, issuer, endpoints, strings.Repeat(" ", maxDocumentBytes))
		case "/partial":
			fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": "https://id.example/auth"}`, issuer)
		case "/script":
			fmt.Fprintf(w, `{"issuer": %q, %s, "end_session_endpoint": "javascript:alert(1)"}`, issuer, endpoints)
		default:
			fmt.Fprint(w, "<html>")
		}
	}))
	t.Cleanup(server.Close)
	c.RootCAs = x509.NewCertPool()
	c.RootCAs.AddCert(server.Certificate())
	return server.URL, c, requests
}

func TestFetchAll(t *testing.T) {
	base, c, _ := serve(t)
	failures := []struct{ issuer, want string }{
		{base + "/slash", "must match exactly"},
		{base + "/moved", "status 302"},
		{base + "/large", "larger than 64 KiB"},
		{base + "/partial", "token_endpoint must be"},
		{base + "/script", "end_session_endpoint must be"},
		{base + "/page", "not a discovery document"},
		{base + "/good?", "must be an https:// URL"},
		{strings.Replace(base, "https", "http", 1) + "/good", "must be an https:// URL"},
	}
	issuers := []string{base + "/good", base + "/slash/"}
	for _, f := range failures {
		issuers = append(issuers, f.issuer)
	}
	found, notices := c.FetchAll(t.Context(), issuers)
	want := wire.OIDCProvider{
		AuthorizationEndpoint: "https://id.example/auth?p=1", TokenEndpoint: "https://id.example/token", JWKSURI: "https://id.example/keys",
	}
	if len(found) != 2 || found[base+"/good"] != want || len(notices) != len(failures) {
		t.Fatalf("found %v, with the notices %v", found, notices)
	}
	for i, f := range failures {
		if !strings.Contains(notices[i].Detail, f.want) {
			t.Errorf("%s: got %q, want %q", f.issuer, notices[i].Detail, f.want)
		}
	}
	if _, err := (Client{}).Fetch(t.Context(), base+"/good"); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("with an unknown CA: %v", err)
	}
}

func TestGroupsScope(t *testing.T) {
	base, c, _ := serve(t)
	c.Scopes = true
	for path, want := range map[string]bool{"/good": true, "/slash/": false} {
		if p, err := c.Fetch(t.Context(), base+path); err != nil || p.NoGroupsScope != want {
			t.Errorf("%s: %+v, %v", path, p, err)
		}
	}
}

func TestGuard(t *testing.T) {
	base, c, requests := serve(t)
	c.Guard = true
	if _, err := c.Fetch(t.Context(), base+"/good"); err == nil || !strings.Contains(err.Error(), "not allowed") || requests.Load() > 0 {
		t.Errorf("got %v after %d requests", err, requests.Load())
	}
	for address, allowed := range map[string]bool{
		"203.0.113.7:443": true, "10.0.0.5:8443": true, "[2001:db8::1]:443": true,
		"127.0.0.2:443": false, "[::1]:443": false, "[::ffff:127.0.0.1]:443": false, "0.0.0.0:443": false, "[fe80::1%eth0]:443": false,
		"169.254.169.254:443": false, "[::ffff:100.100.100.200]:443": false, "[fd00:ec2::254]:443": false,
	} {
		if err := checkAddress(address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestIssuers(t *testing.T) {
	policy := func(kind, provider string) json.RawMessage {
		return fmt.Appendf(nil, `{"kind": %q, "spec": {"oidc": {"provider": {%s}}}}`, kind, provider)
	}
	got := Issuers([]json.RawMessage{
		policy("SecurityPolicy", `"issuer": "https://b"`),
		policy("SecurityPolicy", `"issuer": "https://a", "tokenEndpoint": "https://a/token"`),
		policy("SecurityPolicy", `"issuer": "https://b"`),
		policy("SecurityPolicy", `"issuer": "https://c", "tokenEndpoint": "https://c/token", "authorizationEndpoint": "https://c/auth"`),
		policy("SecurityPolicy", `"issuer": 1`),
		policy("ConfigMap", `"issuer": "https://d"`),
	})
	if !slices.Equal(got, []string{"https://a", "https://b"}) {
		t.Errorf("got %q", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"issuer": "https://id.example", ` + endpoints + `}`))
	f.Add([]byte(`{"issuer": "https://id.example", ` + endpoints + `, "jwks_uri": "https://id.example/\r\n"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		Issuers([]json.RawMessage{body})
		p, err := parse("https://id.example", body)
		all := p.AuthorizationEndpoint + p.TokenEndpoint + p.EndSessionEndpoint + p.JWKSURI
		if err == nil && (!strings.HasPrefix(p.TokenEndpoint, "http") || strings.ContainsAny(all, "\x00\r\n ")) {
			t.Errorf("accepted %+v", p)
		}
	})
}
