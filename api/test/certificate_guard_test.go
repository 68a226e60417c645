package api_test

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestUnusableCertificateNeedsForce(t *testing.T) {
	t.Parallel()
	listener := func(secret string) string {
		return `{"name":"https","port":443,"protocol":"HTTPS","hostname":"shop.example.com","tls":{"certificateRefs":[{"name":"` + secret + `"}]}}`
	}
	const code, apply = wire.CodeUnusableCertificate, "/api/v1/tenants/default/apply?fleet=edge"
	names, now := []string{"*.example.com"}, time.Now()
	for name, template := range map[string]x509.Certificate{
		"expired":  {DNSNames: names, NotAfter: now.Add(-time.Minute)},
		"early":    {DNSNames: names, NotBefore: now.Add(time.Hour), NotAfter: now.Add(2 * time.Hour)},
		"misnamed": {DNSNames: []string{"example.com"}},
	} {
		t.Run(name, func(t *testing.T) {
			r, bad := newShop(t, listener("site")), tlsSecret(selfSigned(t, template))
			r.put(secretsPath+"/good", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: names}))).is(201)
			r.put(secretsPath+"/bad", bad).is(201)
			const expose = `{"targets":["10.0.0.1:80"],"gateway":"other","http_port":81,"https_port":444,"tls":{"secret":%q}}`
			r.send(http.MethodPatch, exposedPath, fmt.Sprintf(expose, "good")).is(200)
			secrets, index := `"secrets":[{"name":"site",`+bad[1:]+`]`, r.ledger.state().Index()
			for _, query := range []string{"dry_run=true", "force=false"} {
				r.put(secretsPath+"/site?"+query, bad).refused(code)
				r.post(apply+"&"+query, "{"+secrets+"}").refused(code)
				r.post(changePath+"?"+query, withDocuments("", gatewayWith(listener("bad")))).refused(code)
				r.send(http.MethodPatch, exposedPath+"?"+query, fmt.Sprintf(expose, "bad")).refused(code)
			}
			if r.ledger.state().Index() != index {
				t.Error("a refused request has written something")
			}
			// The sites after the write count.
			r.post(apply+"&dry_run=true", withDocuments(secrets+",", gatewayWith(listener("good")))).is(200)
			r.post(apply+"&dry_run=true&force=true", "{"+secrets+"}").is(200)

			r.send(http.MethodPatch, exposedPath+"?force=true", fmt.Sprintf(expose, "bad")).is(200)
			r.send(http.MethodPatch, exposedPath, fmt.Sprintf(expose, "good")).is(200)
			r.post(fleetPath+"/rollback", `{"to":3}`).is(201)

			r.put(secretsPath+"/site?force=true", bad).is(200)
			r.put(secretsPath+"/site", tlsSecret(selfSigned(t, template))).is(200) // no worse than before
			r.put(secretsPath+"/site", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: names}))).is(200)
			r.post(secretsPath+"/site/rollback", `{}`).is(200)
		})
	}
}

func TestCertificatesOfSitesWithoutOneName(t *testing.T) {
	t.Parallel()
	all, now := []string{"*.example.com"}, time.Now()
	for hostname, narrowed := range map[string]int{"": 200, `"hostname":"*.example.com",`: 409} {
		r := newShop(t, `{"name":"https","port":443,"protocol":"HTTPS",`+hostname+`"tls":{"certificateRefs":[{"name":"site"}]}}`)
		r.post(changePath, withDocuments("", gatewayObject("HTTPRoute", "shop", `{"parentRefs":[{"name":"public"}],"rules":[`+toWeb+`]}`))).is(201)
		put := func(status int, template x509.Certificate) {
			t.Helper()
			r.put(secretsPath+"/site", tlsSecret(selfSigned(t, template))).is(status)
		}
		put(409, x509.Certificate{DNSNames: all, NotAfter: now.Add(-time.Minute)})
		put(200, x509.Certificate{DNSNames: all, NotBefore: now.Add(time.Minute)})
		put(200, x509.Certificate{DNSNames: all, NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)})
		put(narrowed, x509.Certificate{DNSNames: []string{"shop.example.com"}})
	}
}
