package api_test

import (
	"crypto/x509"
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
