package api_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	issuersPath      = "/api/v1/tenants/default/issuers"
	certificatesPath = "/api/v1/tenants/default/certificates"
	terms            = `{"accept_terms":true}`
)

// TestIssuers: the first one brings the tenant's account key, which leaves the node only encrypted.
func TestIssuers(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.get(issuersPath + "/le").refused(wire.CodeIssuerNotFound)
	r.delete(issuersPath + "/le").refused(wire.CodeIssuerNotFound)
	r.post(issuersPath+"/rotate", "").refused(wire.CodeIssuerNotFound)
	decoded[wire.IssuerWritten](r.put(issuersPath+"/le", terms), 201)
	first := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200)
	if first.Directory != wire.LetsEncrypt || !first.AcceptTerms || first.EAB != nil {
		t.Errorf("issuer: %+v", first)
	}
	account, _ := r.ledger.state().Account("default")
	plain, err := openSealer{}.Open("default", fsm.SealedAccount, account.GetKeyId(), account.GetSealed())
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.ParsePKCS8PrivateKey(plain)
	if err != nil {
		t.Fatal(err)
	}
	if own, err := (&acme.Account{PrivateKey: key.(*ecdsa.PrivateKey)}).Thumbprint(); err != nil || own != first.Thumbprint {
		t.Errorf("thumbprint %s, want %s (%v)", first.Thumbprint, own, err)
	}

	const external = `{"accept_terms":true,"directory":"` + wire.LetsEncryptStaging + `","email":"ops@example.com","eab":{"kid":"k-1","key":"c2Vj+mV0/w=="}}`
	made := r.put(issuersPath+"/other", external, wire.HeaderIdempotencyKey, "k").is(201)
	if again := r.put(issuersPath+"/other", external, wire.HeaderIdempotencyKey, "k").is(201); !bytes.Equal(made.raw, again.raw) {
		t.Errorf("a replay answers %s, not %s", again.raw, made.raw)
	}
	if same := decoded[wire.IssuerWritten](r.put(issuersPath+"/other", external), 200); !same.Unchanged {
		t.Errorf("the same again: %+v", same)
	}
	r.put(issuersPath+"/other", strings.Replace(external, `,"key":"c2Vj+mV0/w=="`, "", 1)).is(200) // it keeps the key
	got := r.get(issuersPath + "/other").is(200)
	if other := decoded[wire.Issuer](got, 200); other.Thumbprint != first.Thumbprint || other.EAB.KID != "k-1" || other.Email != "ops@example.com" {
		t.Errorf("issuer: %s", got.raw)
	}
	row, _ := r.ledger.state().Issuer("default", "other")
	if key, err := (openSealer{}).Open("default", fsm.SealedIssuer("other"), row.Spec.KeyId, row.Spec.Sealed); err != nil || string(key) != "c2Vj-mV0_w" {
		t.Errorf("the external account's key is %q (%v)", key, err)
	}
	if list := decoded[wire.List[wire.Issuer]](r.get(issuersPath), 200); len(list.Items) != 2 || list.Items[0].Thumbprint != first.Thumbprint {
		t.Errorf("list: %+v", list)
	}
	r.delete(issuersPath + "/other").is(200)
	r.put("/api/v1/tenants/none/issuers/x", terms).refused(wire.CodeTenantNotFound)
	r.get("/api/v1/tenants/none/issuers").refused(wire.CodeTenantNotFound)
}

// TestProofsInTheDNS: an issuer keeps its password for the DNS, shows it to nobody, and sends it to no other server.
func TestProofsInTheDNS(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	path := issuersPath + "/le"
	put := func(dns string) *reply { return r.put(path, `{"accept_terms":true,"dns":`+dns+`}`) }
	password := func() string {
		t.Helper()
		row, _ := r.ledger.state().Issuer("default", "le")
		plain, err := openSealer{}.Open("default", fsm.SealedDNS("le"), row.Spec.Dns.GetKeyId(), row.Spec.Dns.GetSealed())
		if err != nil {
			t.Fatal(err)
		}
		return string(plain)
	}
	put(`{"rfc2136":{"server":"ns.example.com","key":"acme.","secret":"c2VjcmV0"}}`).is(201)
	want := wire.DNSProof{Wait: "1m0s", RFC2136: &wire.DNSUpdates{Server: "ns.example.com:53", Key: "acme", Algorithm: "hmac-sha256"}}
	if got := decoded[wire.Issuer](r.get(path), 200).DNS; !reflect.DeepEqual(*got, want) || password() != "c2VjcmV0" {
		t.Errorf("issuer: %+v, password %q", got, password())
	}
	put(`{"rfc2136":{"server":"ns.example.com","key":"acme","zone":"_acme.example.com"},"wait":"0s"}`).is(200)
	if password() != "c2VjcmV0" {
		t.Errorf("the same server now has the password %q", password())
	}
	put(`{"rfc2136":{"server":"ns.example.org","key":"acme"}}`).refused(wire.CodeInvalid, "dns.rfc2136.secret")
	put(`{"webhook":{"url":"https://dns.example.com/lego","user":"acme"}}`).refused(wire.CodeInvalid, "dns.webhook.password")
	put(`{"webhook":{"url":"https://dns.example.com/lego","user":"acme","password":"p"},"resolver":"::1"}`).is(200)
	want = wire.DNSProof{Wait: "1m0s", Resolver: "[::1]:53", Webhook: &wire.DNSWebhook{URL: "https://dns.example.com/lego", User: "acme"}}
	if got := decoded[wire.Issuer](r.get(path), 200).DNS; !reflect.DeepEqual(*got, want) || password() != "p" {
		t.Errorf("issuer: %+v, password %q", got, password())
	}
	r.put(certificatesPath+"/all", `{"names":["example.com","*.example.com"]}`).is(201)
	if s := decoded[wire.ManagedCertificate](r.get(certificatesPath+"/all"), 200).Status; s.State != wire.CertificateOrdering {
		t.Errorf("ordered: %+v", s)
	}
	r.put(secretsPath+"/all", tlsSecret(issued(t, "all", "ca", time.Hour, "example.com", "*.example.com"))).is(200)
	if s := decoded[wire.ManagedCertificate](r.get(certificatesPath+"/all"), 200).Status; s.State != wire.CertificateValid {
		t.Errorf("issued: %+v", s)
	}
	put(`{"webhook":{"url":"https://dns.example.com"}}`).is(200)
	if row, _ := r.ledger.state().Issuer("default", "le"); row.Spec.Dns.Sealed != nil {
		t.Error("a webhook without a user has a password")
	}
}

func TestMistakesInIssuers(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, func(_ *rig, _ *api.Config, d *api.Deps) { d.Directories = []string{"https://ca.example/acme/"} })
	const at = `"directory":"https://ca.example/acme/web","accept_terms":true`
	for body, path := range map[string]string{
		`{"directory":"https://other.example/acme","accept_terms":true}`:                     "directory",
		`{"directory":"https://ca.example/acme/web"}`:                                        "accept_terms",
		`{` + at + `,"email":"Ops <ops@example.com>"}`:                                       "email",
		`{` + at + `,"ca":"no PEM"}`:                                                         "ca",
		`{` + at + `,"ca":"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"}`: "ca",
		`{` + at + `,"eab":{"kid":"","key":"AAAA"}}`:                                         "eab.kid",
		`{` + at + `,"eab":{"kid":"k","key":"not base64"}}`:                                  "eab.key",
		`{` + at + `,"eab":{"kid":"k"}}`:                                                     "eab.key",
		`{` + at + `,"dns":{}}`:                                                              "dns",
		`{` + at + `,"dns":{"webhook":{"url":"http://a"},"wait":"4m"}}`:                      "dns.wait",
		`{` + at + `,"dns":{"webhook":{"url":"http://a"},"resolver":"a:b"}}`:                 "dns.resolver",
		`{` + at + `,"dns":{"webhook":{"url":"http://u:p@a"}}}`:                              "dns.webhook.url",
		`{` + at + `,"dns":{"webhook":{"url":"http://a","user":"u"}}}`:                       "dns.webhook.password",
		`{` + at + `,"dns":{"webhook":{"url":"http://a","password":"p"}}}`:                   "dns.webhook.user",
		`{` + at + `,"dns":{"rfc2136":{"server":"a b","key":"k","secret":"AAAA"}}}`:          "dns.rfc2136.server",
		`{` + at + `,"dns":{"rfc2136":{"server":"a:0","key":"k","secret":"AAAA"}}}`:          "dns.rfc2136.server",
		`{` + at + `,"dns":{"rfc2136":{"server":"a","key":"","secret":"AAAA"}}}`:             "dns.rfc2136.key",
		`{` + at + `,"dns":{"rfc2136":{"server":"a","key":"k","secret":"?"}}}`:               "dns.rfc2136.secret",
		`{` + at + `,"dns":{"rfc2136":{"server":"a","key":"k"}}}`:                            "dns.rfc2136.secret",
		`{` + at + `,"dns":{"rfc2136":{"server":"a","key":"k","algorithm":"md5"}}}`:          "dns.rfc2136.algorithm",
	} {
		r.put(issuersPath+"/x", body).refused(wire.CodeInvalid, path)
	}
	if _, made := r.ledger.state().Account("default"); made {
		t.Error("a refused issuer has brought an account")
	}
	r.put(issuersPath+"/x", `{`+at+`,"ca":`+quoted(authority(t, "x.example"))+`}`).is(201)
	newRig(t, withEnvoy).put(issuersPath+"/x", terms).refused(wire.CodeSecretsDisabled)
}

func quoted(text string) string {
	raw, _ := json.Marshal(text)
	return string(raw)
}

// authority returns a certificate in PEM that names signs itself.
func authority(t *testing.T, names ...string) string {
	t.Helper()
	chain, _ := issued(t, "ca", "ca", time.Hour, names...)
	return chain
}

// issued returns a certificate and its key in PEM. It has another issuer than subject, unless they are the same text.
func issued(t *testing.T, subject, issuer string, life time.Duration, names ...string) (chain, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: subject}, DNSNames: names, NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(life),
	}
	der, err := x509.CreateCertificate(rand.Reader, c, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	own, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: own}))
}

func tlsSecret(chain, key string) string {
	return fmt.Sprintf(`{"tls_certificate":{"certificate_chain":{"inline_string":%s},"private_key":{"inline_string":%s}}}`, quoted(chain), quoted(key))
}

// TestCertificates: a listener can start at once, and the state follows what the secret holds.
func TestCertificates(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	path := certificatesPath + "/shop"
	const names = `{"names":["shop.example.com","www.example.com"]}`
	r.put(path, names).refused(wire.CodeIssuerNotFound)
	r.put(issuersPath+"/le", terms).is(201)
	r.put(path, `{"names":["shop.example.com"],"issuer":"none"}`).refused(wire.CodeIssuerNotFound)
	r.get(secretsPath + "/shop").refused(wire.CodeSecretNotFound)
	decoded[wire.ManagedCertificateWritten](r.put(path, names), 201)
	if same := decoded[wire.ManagedCertificateWritten](r.put(path, names), 200); !same.Unchanged {
		t.Errorf("the same again: %+v", same)
	}
	secret := decoded[wire.Secret](r.get(secretsPath+"/shop"), 200)
	if c := secret.Certificates[0]; c.Subject != c.Issuer || c.Subject != "CN=waits for shop.example.com" || len(c.DNSNames) != 2 {
		t.Errorf("stand-in: %+v", c)
	}
	status := func() wire.CertificateStatus {
		t.Helper()
		return decoded[wire.ManagedCertificate](r.get(path), 200).Status
	}
	if s := status(); s != (wire.CertificateStatus{State: wire.CertificateOrdering}) {
		t.Errorf("ordered: %+v", s)
	}
	r.recordProgress("shop", &fsmpb.CertificateProgress{Detail: "no fleet has the route"})
	if s := status(); s.State != wire.CertificateOrdering || s.Detail == "" {
		t.Errorf("waiting: %+v", s)
	}
	r.recordProgress("shop", &fsmpb.CertificateProgress{Detail: "the authority refuses", Failures: 1, Next: 1e18})
	if s := status(); s.State != wire.CertificateFailing || s.Detail != "the authority refuses" || s.Renews != nil {
		t.Errorf("refused: %+v", s)
	}
	for _, c := range []struct {
		name, subject string
		life          time.Duration
		names         []string
		state         string
	}{
		{"it lacks a name", "shop", time.Hour, []string{"shop.example.com"}, wire.CertificateFailing},
		{"it has expired", "shop", -time.Hour, []string{"*.example.com"}, wire.CertificateFailing},
		{"it holds, and is not renewed", "shop", time.Hour, []string{"*.example.com"}, wire.CertificateFailing},
	} {
		r.put(secretsPath+"/shop", tlsSecret(issued(t, c.subject, "ca", c.life, c.names...))).is(200)
		if s := status(); s.State != c.state || s.Expires == nil || s.Renews != nil {
			t.Errorf("%s: %+v", c.name, s)
		}
	}
	r.recordProgress("shop", &fsmpb.CertificateProgress{Next: 1e18})
	if s := status(); s.State != wire.CertificateValid || s.Renews == nil {
		t.Errorf("renewed: %+v", s)
	}
	before := decoded[wire.Secret](r.get(secretsPath+"/shop"), 200)
	r.put(path, `{"names":["shop.example.com"],"issuer":"le","profile":"shortlived","fleets":["mesh","edge","mesh"]}`).is(200)
	if after := decoded[wire.Secret](r.get(secretsPath+"/shop"), 200); after.Certificates[0].Fingerprint != before.Certificates[0].Fingerprint {
		t.Error("a certificate has replaced a secret that was there")
	}
	got := decoded[wire.ManagedCertificate](r.get(path), 200)
	if got.Profile != "shortlived" || strings.Join(got.Fleets, ",") != "edge,mesh" || got.By != "anonymous" {
		t.Errorf("changed: %+v", got)
	}
	if renewed := decoded[wire.ManagedCertificateWritten](r.post(path+"/renew", ""), 200); renewed.Unchanged {
		t.Errorf("renewed: %+v", renewed)
	}
	r.put(certificatesPath+"/new", `{"names":["new.example.com"]}`).is(201)
	r.post(certificatesPath+"/new/renew", "").is(200)
	if c, _ := r.ledger.state().Certificate("default", "new"); c.GetProgress() == nil {
		t.Error("the leader could reuse the stored certificate instead of renewing it")
	}
	r.delete(certificatesPath + "/new").is(200)
	if list := decoded[wire.List[wire.ManagedCertificate]](r.get(certificatesPath), 200); len(list.Items) != 1 || list.Items[0].Issuer != "le" {
		t.Errorf("list: %+v", list)
	}
	r.delete(issuersPath + "/le").refused(wire.CodeInUse)
	r.delete(path).is(200)
	r.get(path).refused(wire.CodeCertificateNotFound)
	r.post(path+"/renew", "").refused(wire.CodeCertificateNotFound)
	r.get(secretsPath + "/shop").is(200)
	r.put(issuersPath+"/second", terms).is(201)
	r.put(path, names).refused(wire.CodeInvalid, "issuer")
}

func TestMistakesInCertificates(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(issuersPath+"/le", terms).is(201)
	for name, detail := range map[string]string{
		"*.example.com": "issuers put", "*.*.example.com": "not a valid DNS name", "*": "not a valid DNS name", "Shop.example.com": "lowercase", "10.0.0.1": "IP address", "2001:db8::1": "IP address", "": "not a valid DNS name",
		"shop.example.com.": "not a valid DNS name", "shop_1.example.com": "not a valid DNS name", "a..b": "not a valid DNS name", strings.Repeat("abcdefg.", 32) + "de": "not a valid DNS name",
	} {
		p := r.put(certificatesPath+"/x", `{"names":["ok.example.com",`+quoted(name)+`]}`).refused(wire.CodeInvalid, "names[1]")
		if !strings.Contains(p.Errors[0].Detail, detail) {
			t.Errorf("%q: %s", name, p.Errors[0].Detail)
		}
	}
	r.put(certificatesPath+"/x", `{"names":["a.example","a.example"]}`).refused(wire.CodeInvalid, "names[1]")
	r.put(certificatesPath+"/x", "").refused(wire.CodeInvalid, "names")
	r.put(certificatesPath+"/x", `{"names":["a.example"`+strings.Repeat(`,"a.example"`, 100)+`]}`).refused(wire.CodeInvalid, "names")
	r.put(certificatesPath+"/x", `{"names":["a.example"],"fleets":["Edge"]}`).refused(wire.CodeInvalidName, "fleets[0]")
	r.get(secretsPath + "/x").refused(wire.CodeSecretNotFound)
}

// TestCertificatesOfFleets: who operates a fleet sees its certificates, and orders none.
func TestCertificatesOfFleets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	root := []string{"Authorization", mint(t, "root", "", "admin")}
	ann := []string{"Authorization", mint(t, "ann", "default", "operator", func(c *api.Claims) { c.Fleet = "edge" })}
	r.put(issuersPath+"/le", terms, root...).is(201)
	r.put(certificatesPath+"/edge", `{"names":["a.example"],"fleets":["edge"]}`, root...).is(201)
	r.put(certificatesPath+"/mesh", `{"names":["b.example"],"fleets":["mesh"]}`, root...).is(201)
	if list := decoded[wire.List[wire.ManagedCertificate]](r.get(certificatesPath, ann...), 200); len(list.Items) != 1 || list.Items[0].Name != "edge" {
		t.Errorf("ann sees %+v", list)
	}
	r.get(certificatesPath+"/mesh", ann...).refused(wire.CodeCertificateNotFound)
	r.get(issuersPath, ann...).refused(wire.CodeForbidden)
	r.put(issuersPath+"/x", terms, ann...).refused(wire.CodeForbidden)
	r.put(certificatesPath+"/edge", `{"names":["c.example"]}`, ann...).refused(wire.CodeForbidden)
	r.post(certificatesPath+"/edge/renew", "", ann...).refused(wire.CodeForbidden)
}

// TestRotation: fleets with the old route get the new one, and others no revision.
func TestRotation(t *testing.T) {
	t.Parallel()
	var closed []string
	r := newRig(t, withEnvoy, withSealer, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.CloseAccount = func(_ context.Context, issuer *fsmpb.IssuerSpec, old *fsmpb.Account) error {
			closed = append(closed, issuer.GetDirectory()+" "+old.GetThumbprint())
			if issuer.GetDirectory() == wire.LetsEncryptStaging {
				return errors.New("it is away")
			}
			return nil
		}
	}).withFleet()
	r.put("/api/v1/tenants/default/fleets/mesh", "").is(201)
	r.put(issuersPath+"/le", terms).is(201)
	old := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200).Thumbprint
	answering := strings.Replace(hcm, `"route":{"cluster":"CLUSTER"}`, `"direct_response":{"status":200,"body":{"inline_string":"`+old+`"}}`, 1)
	r.post(changePath, upserts(web, answering)).is(201)
	r.post("/api/v1/tenants/default/fleets/mesh/changes", upserts(web)).is(201)
	first := r.post(issuersPath+"/rotate", "", wire.HeaderIdempotencyKey, "k").is(200)
	rotated := decoded[wire.KeyRotated](first, 200)
	if rotated.Thumbprint == old || len(rotated.Fleets) != 1 || rotated.Fleets[0] != (wire.RouteRevision{Fleet: "edge", Revision: 2}) || rotated.Warnings != nil {
		t.Errorf("rotated: %s", first.raw)
	}
	if again := r.post(issuersPath+"/rotate", "", wire.HeaderIdempotencyKey, "k").is(200); !bytes.Equal(first.raw, again.raw) {
		t.Errorf("a replay answers %s, not %s", again.raw, first.raw)
	}
	shown := decoded[wire.Resource](r.get(fleetPath+"/resources/listener/in"), 200)
	if text := string(shown.Resource); strings.Contains(text, old) || !strings.Contains(text, rotated.Thumbprint) {
		t.Errorf("the route: %s", text)
	}
	if now := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200).Thumbprint; now != rotated.Thumbprint {
		t.Errorf("the issuer has the thumbprint %s", now)
	}
	if len(closed) != 1 || closed[0] != wire.LetsEncrypt+" "+old {
		t.Errorf("closed accounts: %v", closed)
	}
	r.put(issuersPath+"/same", terms).is(201)
	r.put(issuersPath+"/staging", `{"accept_terms":true,"directory":"`+wire.LetsEncryptStaging+`"}`).is(201)
	again := decoded[wire.KeyRotated](r.post(issuersPath+"/rotate", ""), 200)
	if w := again.Warnings; len(closed) != 3 || len(w) != 1 || !strings.Contains(w[0].Detail, "it is away") || !strings.Contains(w[0].Detail, rotated.Thumbprint) {
		t.Errorf("closed accounts: %v, warnings %+v", closed, w)
	}
}
