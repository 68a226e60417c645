package api_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api/wire"
)

// clientCertificate returns a PEM certificate that is valid for a year, and its key.
func clientCertificate(t *testing.T) (cert, key string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0)}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestCredentialExpiry(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	put := func(name string, c wire.Credential) wire.SecretWritten {
		t.Helper()
		c.For = "https://k8s.example"
		body, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		return decoded[wire.SecretWritten](r.put(secretsPath+"/"+name, string(body)), 201)
	}
	now := time.Now().Truncate(time.Second)
	token := func(expires time.Time) string {
		t.Helper()
		text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.RegisteredClaims{
			IssuedAt: jwt.NewNumericDate(now.Add(-24 * time.Hour)), ExpiresAt: jwt.NewNumericDate(expires),
		}).SignedString([]byte("key"))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, text := range map[string]string{"opaque": "hidden", "never": token(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))} {
		if w := put(name, wire.Credential{Token: text}); w.Notices != nil {
			t.Errorf("%s: notices %v", name, w.Notices)
		}
	}
	expires := now.Add(time.Hour)
	w := put("hourly", wire.Credential{Token: token(expires)})
	if len(w.Notices) != 1 || !strings.Contains(w.Notices[0].Detail, expires.UTC().Format(time.RFC3339)) || w.Warnings != nil {
		t.Errorf("the response is %+v", w)
	}
	cert, key := clientCertificate(t)
	put("both", wire.Credential{Token: "hidden", Cert: cert, Key: key})

	if got := decoded[wire.Secret](r.get(secretsPath+"/hourly"), 200); got.Expires == nil || !got.Expires.Equal(expires) {
		t.Errorf("the secret expires at %v", got.Expires)
	}
	r.put(sourcesPath+"/a", `{"kubernetes":{"address":"https://k8s.example","secret":"hourly"},"services":{"web":{}}}`).is(201)
	if got := decoded[wire.Source](r.get(sourcesPath+"/a"), 200).Status.CredentialExpires; got == nil || !got.Equal(expires) {
		t.Errorf("the source's credential expires at %v", got)
	}
	all := decoded[wire.List[wire.Expiry]](r.get("/api/v1/tenants/default/expiries"), 200).Items
	if len(all) != 2 || all[0].Name != "hourly" || !all[0].Soon || all[1].Name != "both" || all[1].Soon {
		t.Errorf("the expiries are %+v", all)
	}
}

func TestCredentialSchemes(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	for fields, path := range map[string]string{
		`"scheme":"Basic","token":"aGlkZGVu"`: "token", `"scheme":"Two words","token":"x"`: "scheme", `"token":"a\nb"`: "token",
	} {
		r.put(secretsPath+"/a", `{"for":"https://inventory.example",`+fields+`}`).refused(wire.CodeInvalid, path)
	}
	r.put(secretsPath+"/a", `{"for":"https://inventory.example","scheme":"basic","token":"ann:pässword"}`).is(201)
}

// TestSourceAddresses checks that a definition is returned as it was written.
func TestSourceAddresses(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(secretsPath+"/token", `{"for":"https://inventory.example/targets/","token":"hidden"}`).is(201)
	for _, definition := range []string{
		`"http":{"url":"https://inventory.example/targets/","secret":"token"}`,
		`"http":{"url":"https://inventory.example/targets","secret":"token"}`,
		`"consul":{"address":"https://consul.example","datacenter":"eu","namespace":"shop"}`,
		`"kubernetes":{"address":"in-cluster"}`,
	} {
		r.put(sourcesPath+"/a", `{`+definition+`,"services":{"web":{}}}`)
		got, err := json.Marshal(decoded[wire.Source](r.get(sourcesPath+"/a"), 200))
		if err != nil || !strings.Contains(string(got), definition) {
			t.Errorf("%s is returned as %s, %v", definition, got, err)
		}
	}
	for definition, path := range map[string]string{
		`"kubernetes":{"address":"in-cluster","secret":"token"}`:        "kubernetes",
		`"consul":{"address":"in-cluster"}`:                             "consul.address",
		`"nomad":{"address":"https://nomad.example","datacenter":"eu"}`: "nomad.datacenter",
	} {
		r.put(sourcesPath+"/b", `{`+definition+`,"services":{"web":{}}}`).refused(wire.CodeInvalid, path)
	}
}
