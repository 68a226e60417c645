package api_test

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestAliasHasItsOwnCertificate(t *testing.T) {
	t.Parallel()
	const host, alias = "a.example.com", "www.example.com"
	r := newSitesRig(t)
	r.expose("other", plainSite)
	r.expose("a", secureSite)
	r.expose("a", `{"alias":["www.example.com"]}`)
	r.wantRenewed(host, alias)
	removal := r.expose("a", `{"alias":null}`)
	r.wantRenewed(host)
	r.revert(removal, "").is(201)
	r.wantRenewed(host, alias)

	r.put(secretsPath+"/narrow", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{host}}))).is(201)
	r.put(secretsPath+"/wide", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"*.example.com"}}))).is(201)
	r.send(http.MethodPatch, fleetPath+"/sites/"+host, `{"tls":{"secret":"narrow"}}`).refused(wire.CodeInvalid, "alias")
	r.expose("a", `{"tls":{"secret":"wide"}}`)
	r.wantRenewed()

	r.expose("a", `{"tls":{"mode":"auto"}}`)
	r.wantRenewed(host, alias)
	secret, _ := r.ledger.state().Secret("default", alias)
	if got := secret.GetInfo().GetCertificates()[0].GetDnsNames(); !slices.Equal(got, []string{"*.example.com"}) {
		t.Errorf("until its certificate is issued, the alias has one for %q", got)
	}
	r.unexpose("a")
	r.wantRenewed()
}

func TestPortSiteKeepsChallengesOutOfOtherSites(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	for _, host := range []string{":80", ":8080"} {
		r.send(http.MethodPatch, fleetPath+"/sites/"+host, `{"targets":["10.0.0.9:80"],"allow":["10.0.0.0/8"]}`).is(200)
	}
	r.expose("a", secureSite)
	named := decoded[wire.Site](r.get(fleetPath+"/sites/a.example.com"), 200)
	if len(named.URLs) != 1 || len(named.Backends) != 1 || len(named.Protection) != 0 {
		t.Errorf("the site with a hostname is %+v", named)
	}
	port := decoded[wire.Site](r.get(fleetPath+"/sites/:8080"), 200)
	if port.Source != wire.SiteFromExpose || port.Spec.HTTPPort != 8080 || !slices.Equal(port.Protection, []string{"allow_list"}) {
		t.Errorf("the site :8080 is %+v", port)
	}
	const challenge = `{"url":"http://a.example.com:8080/.well-known/acme-challenge/token"}`
	contains(t, r.post(fleetPath+"/explain", challenge).is(200).raw, `"acme-challenge"`)
	r.delete(fleetPath + "/sites/:8080").is(200)
	r.get(fleetPath + "/sites/:8080").refused(wire.CodeSiteNotFound)
}

func TestEverySpellingFindsTheSite(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	for spelling, host := range map[string]string{
		"grüße.test": "xn--gre-6ka8l.test", "Dot.Test.": "dot.test", "*.Bücher.test.": "*.xn--bcher-kva.test", ":08080": ":8080",
	} {
		path, query := fleetPath+"/sites/"+url.PathEscape(spelling), "?host="+url.QueryEscape(spelling)
		r.send(http.MethodPatch, path, plainSite).is(200)
		if got := decoded[wire.Site](r.get(path), 200); got.Host != host {
			t.Errorf("%s finds %s, want %s", spelling, got.Host, host)
		}
		contains(t, r.get("/api/v1/tenants/default/sites"+query).is(200).raw, `"total":1,`, host)
		if got := decoded[wire.RouteMap](r.get(fleetPath+"/routes"+query), 200); got.Routes == 0 {
			t.Errorf("%s has no routes", spelling)
		}
	}
	contains(t, r.get("/api/v1/tenants/default/sites?search="+url.QueryEscape("grüße")).is(200).raw, `"total":1,`)
}

func TestNoSiteTakesTheDocumentsOfAnother(t *testing.T) {
	t.Parallel()
	// A long name is shortened in labels, to something that is also a valid hostname.
	long := strings.Repeat("a", 60) + ".example.com"
	sum := sha256.Sum256([]byte(long))
	for _, c := range []struct{ owner, body, rival string }{
		{"*.example.com", plainSite, "wildcard.example.com"},
		{"wildcard.example.com", plainSite, "*.example.com"},
		{"a.example.com", secureSite, "a.example.com-redirect"},
		{long, plainSite, long[:46] + "-" + hex.EncodeToString(sum[:8])},
	} {
		r := newSitesRig(t)
		r.send(http.MethodPatch, fleetPath+"/sites/"+c.owner, c.body).is(200)
		revision, path := r.latest(), fleetPath+"/sites/"+c.rival+"?force=true"
		r.send(http.MethodPatch, path, plainSite).refused(wire.CodeHostInUse, "path.host")
		r.putSites("?force=true", `{"sites":[{"host":"`+c.rival+`",`+plainSite[1:]+`]}`).refused(wire.CodeHostInUse, "sites[0].host")
		r.delete(path).is(200)
		if r.latest() != revision {
			t.Errorf("%s has changed %s", c.rival, c.owner)
		}
	}
}
