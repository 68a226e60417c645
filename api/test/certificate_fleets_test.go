package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// TestCertificateFleets: omitted fleets keep the secret's restriction, and given ones apply
// immediately.
func TestCertificateFleets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(issuersPath+"/le", terms).is(201)
	put := func(fleets string) *reply {
		return r.put(certificatesPath+"/shop", `{"names":["shop.example.com"]`+fleets+`}`)
	}
	expect := func(want string) {
		t.Helper()
		secret := decoded[wire.Secret](r.get(secretsPath+"/shop"), 200)
		certificate := decoded[wire.ManagedCertificate](r.get(certificatesPath+"/shop"), 200)
		if strings.Join(secret.Fleets, ",") != want || strings.Join(certificate.Fleets, ",") != want {
			t.Errorf("the secret is for %v and the certificate for %v, want %q", secret.Fleets, certificate.Fleets, want)
		}
	}
	own := tlsSecret(issued(t, "shop", "ca", time.Hour, "shop.example.com"))
	r.put(secretsPath+"/shop?fleets=a", own).is(201)
	put("").is(201)
	expect("a")
	put(`,"fleets":["b","a"]`).is(200)
	expect("a,b")
	r.put(secretsPath+"/shop?fleets=b", own).is(200)
	r.post(certificatesPath+"/shop/renew", "").is(200)
	put(`,"fleets":[]`).is(200)
	expect("b")
	put(`,"fleets":["*","a"]`).refused(wire.CodeInvalidName, "fleets[0]")
	put(`,"fleets":["*"],"issuer":"none"`).refused(wire.CodeIssuerNotFound)
	expect("b")
	put(`,"fleets":["*"]`).is(200)
	expect("")
}
