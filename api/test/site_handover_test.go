package api_test

import (
	"crypto/x509"
	"net/http"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestSiteKeepsItsUploadUntilIssuance(t *testing.T) {
	t.Parallel()
	const host, automatic = "app.example.com", `{"service":"web","tls":{"mode":"auto"},"accept_terms":true}`
	const managed = "/api/v1/tenants/default/certificates/" + host
	start := func(t *testing.T, before func(*rig)) *rig {
		r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
		r.put(secretsPath+"/upload?fleets=edge", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{"*.example.com"}}))).is(201)
		before(r)
		r.patchSite("?keep_certificate=true", `{"service":"web","tls":{"secret":"upload"}}`).is(200)
		return r
	}
	serves := func(r *rig, name string, fleets ...string) {
		r.t.Helper()
		x, _ := r.ledger.state().Secret("default", host)
		if got := x.GetInfo().GetCertificates()[0].GetDnsNames()[0]; got != name || !slices.Equal(x.Fleets, fleets) {
			r.t.Errorf("the certificate is for %s and the fleets %v, want %s and %v", got, x.Fleets, name, fleets)
		}
	}
	for name, before := range map[string]func(*rig){
		"first order":     func(*rig) {},
		"pending order":   func(r *rig) { r.patchSite("", automatic).is(200) },
		"abandoned order": func(r *rig) { r.patchSite("", automatic).is(200); r.delete(exposedPath).is(200) },
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, before)
			index := r.ledger.state().Index()
			contains(t, r.patchSite("?dry_run=true", automatic).is(200).raw, "upload would be copied")
			if r.ledger.state().Index() != index {
				t.Error("the dry run has written something")
			}
			r.patchSite("", automatic).is(200)
			serves(r, "*.example.com", "edge")
		})
	}
	t.Run("a usable secret stays", func(t *testing.T) {
		r := start(t, func(r *rig) {
			r.put("/api/v1/tenants/default/fleets/other", `{}`).is(201)
			r.put(secretsPath+"/"+host+"?fleets=other", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: []string{host}}))).is(201)
		})
		r.patchSite("", automatic).is(200)
		serves(r, host, "edge", "other")
	})
	t.Run("the key reaches no other fleet", func(t *testing.T) {
		r := start(t, func(r *rig) {
			r.patchSite("", automatic).is(200)
			r.put(managed, `{"names":["`+host+`"],"fleets":["*"]}`).is(200)
		})
		r.patchSite("", automatic).refused(wire.CodeSecretTaken, "tls")
		r.patchSite("?force=true", automatic).is(200)
		serves(r, host)
	})
}

const automaticSite = `{"service":"web","tls":{"mode":"auto"},"accept_terms":true}`

// exposeWildcard adds a site *.example.com, whose secret "wildcard" some fleets may use.
func (r *rig) exposeWildcard(fleets string) {
	r.t.Helper()
	r.put("/api/v1/tenants/default/fleets/other", `{}`).is(201)
	r.put(secretsPath+"/wildcard?fleets="+fleets, tlsSecret(selfSigned(r.t, x509.Certificate{DNSNames: []string{"*.example.com"}}))).is(201)
	r.send(http.MethodPatch, fleetPath+"/sites/*.example.com", `{"service":"web","tls":{"secret":"wildcard"}}`).is(200)
}

func (r *rig) exposeInOtherFleet(query string) *reply {
	r.t.Helper()
	return r.send(http.MethodPatch, "/api/v1/tenants/default/fleets/other/sites/app.example.com"+query, automaticSite, withReview...).is(200)
}

func (r *rig) wantWildcardIn(secret string, want bool, fleets ...string) {
	r.t.Helper()
	x, _ := r.ledger.state().Secret("default", secret)
	got := x.GetInfo().GetCertificates()[0].GetDnsNames()[0]
	if (got == "*.example.com") != want || !slices.Equal(x.Fleets, fleets) {
		r.t.Errorf("the secret %s is for %s and the fleets %v", secret, got, x.Fleets)
	}
}

func TestNameKeepsTheWildcardUntilIssuance(t *testing.T) {
	t.Parallel()
	const host = "app.example.com"
	start := func(t *testing.T, fleets string) *rig {
		r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
		r.exposeWildcard(fleets)
		return r
	}
	t.Run("a set with aliases", func(t *testing.T) {
		r := start(t, "edge")
		r.putSites("", setOf(`{"host":"app.example.com","service":"web","alias":["www.example.com","a.b.example.com"]}`)).is(200)
		r.wantWildcardIn(host, true, "edge")
		r.wantWildcardIn("www.example.com", true, "edge")
		r.wantWildcardIn("a.b.example.com", false, "edge")
	})
	t.Run("another fleet comes first", func(t *testing.T) {
		r := start(t, "edge")
		r.exposeInOtherFleet("").findsNothing()
		r.patchSite("", automaticSite, withReview...).is(200).finds(wire.CodeCertificatePending, host)
		r.wantWildcardIn(host, false, "edge", "other")
	})
	t.Run("another fleet comes later", func(t *testing.T) {
		r := start(t, "edge")
		r.patchSite("", automaticSite, withReview...).findsNothing()
		r.exposeInOtherFleet("?dry_run=true").finds(wire.CodeCertificatePending, host)
		r.wantWildcardIn(host, true, "edge")
		r.exposeInOtherFleet("").finds(wire.CodeCertificatePending, host)
		r.wantWildcardIn(host, false, "edge", "other")

		// The copy is still recognized after a rollback, and without its source.
		r.post(secretsPath+"/"+host+"/rollback", "{}").is(200)
		r.wantWildcardIn(host, true, "edge")
		r.delete(secretsPath + "/wildcard?force=true")
		r.put(certificatesPath+"/"+host, `{"names":["`+host+`"],"fleets":["*"]}`, withReview...).is(200).finds(wire.CodeCertificatePending)
		r.wantWildcardIn(host, false)
	})
	t.Run("another fleet has the key already", func(t *testing.T) {
		r := start(t, "edge,other")
		r.patchSite("", automaticSite).is(200)
		r.exposeInOtherFleet("").findsNothing()
		r.wantWildcardIn(host, true, "edge", "other")
	})
}
