package api_test

import (
	"crypto/x509"
	"net/http"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestAliasHasItsOwnCertificate(t *testing.T) {
	t.Parallel()
	const host, alias = "a.example.com", "www.example.com"
	r := newSitesRig(t)
	renews := func(want ...string) {
		t.Helper()
		for _, name := range []string{host, alias} {
			if _, got := r.ledger.state().Certificate("default", name); got != slices.Contains(want, name) {
				t.Fatalf("%s is renewed: %t", name, got)
			}
		}
	}
	r.expose("other", plainSite)
	r.expose("a", secureSite)
	r.expose("a", `{"alias":["www.example.com"]}`)
	renews(host, alias)
	removal := r.expose("a", `{"alias":null}`)
	renews(host)
	r.revert(removal, "").is(201)
	renews(host, alias)

	r.put(secretsPath+"/narrow", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{host}}))).is(201)
	r.put(secretsPath+"/wide", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"*.example.com"}}))).is(201)
	r.send(http.MethodPatch, fleetPath+"/sites/"+host, `{"tls":{"secret":"narrow"}}`).refused(wire.CodeInvalid, "alias")
	r.expose("a", `{"tls":{"secret":"wide"}}`)
	renews()

	r.expose("a", `{"tls":{"mode":"auto"}}`)
	renews(host, alias)
	secret, _ := r.ledger.state().Secret("default", alias)
	if got := secret.GetInfo().GetCertificates()[0].GetDnsNames(); !slices.Equal(got, []string{"*.example.com"}) {
		t.Errorf("until its certificate is issued, the alias has one for %q", got)
	}
	r.unexpose("a")
	renews()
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
