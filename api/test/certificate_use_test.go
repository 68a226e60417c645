package api_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// selfSigned returns a certificate and its key in PEM. By default it is valid for an hour.
func selfSigned(t *testing.T, template x509.Certificate) (chain, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if template.NotBefore.IsZero() {
		template.NotBefore = time.Now().Add(-1000 * time.Hour)
	}
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(time.Hour)
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, private.Public(), private)
	plain, err2 := x509.MarshalPKCS8PrivateKey(private)
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return encode("CERTIFICATE", der), encode("PRIVATE KEY", plain)
}

func caConfigMap(t *testing.T, templates ...x509.Certificate) string {
	t.Helper()
	bundle := "\ufeff"
	for _, template := range templates {
		chain, _ := selfSigned(t, template)
		bundle += strings.ReplaceAll(chain, "\n", "\r\n")
	}
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"ca"},"data":{"ca.crt":%+q}}`, bundle)
}

// wantFindings previews a change, and compares the paths of its warnings and notices.
func (r *rig) wantFindings(name, change string, want ...string) {
	r.t.Helper()
	result := decoded[wire.Changed](r.post(changePath+"?dry_run=true", change), 200)
	var got []string
	for _, w := range result.Warnings {
		got = append(got, w.Path)
	}
	for _, n := range result.Notices {
		got = append(got, "notice "+n.Path)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: got %v %v, want %q", name, result.Warnings, result.Notices, want)
	}
}

func TestUnsuitableCertificates(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	for name, template := range map[string]x509.Certificate{
		"wild":   {DNSNames: []string{"*.Example.com"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}},
		"common": {Subject: pkix.Name{CommonName: "shop.example.com"}},
		"client": {DNSNames: []string{"edge"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}},
	} {
		r.put(secretsPath+"/"+name, tlsSecret(selfSigned(t, template))).is(201)
	}
	const refs = "documents[0].spec.listeners[0].tls.certificateRefs"
	for use, want := range map[string][]string{
		"shop.example.com site": nil, "shop.example.com wild": nil, "*.example.com wild": nil, "blog.example.com site wild": nil,
		"blog.example.com site": {refs}, "a.b.example.com wild": {refs}, "example.com wild": {refs}, "shop.example.com common": {refs},
		"*.example.org site": {refs}, "*.example.com site": {"notice " + refs},
	} {
		hostname, secrets, _ := strings.Cut(use, " ")
		r.wantFindings(use, withDocuments("", gatewayWith(fmt.Sprintf(
			`{"name":"https","port":443,"protocol":"HTTPS","hostname":%q,"tls":{"certificateRefs":[{"name":"%s"}]}}`,
			hostname, strings.ReplaceAll(secrets, " ", `"},{"name":"`)), plainListener)), want...)
	}
	for secret, want := range map[string][]string{"client": nil, "common": nil, "wild": {"documents[0].spec.tls.backend.clientCertificateRef"}} {
		spec := `{"gatewayClassName":"any","listeners":[` + plainListener + `],"tls":{"backend":{"clientCertificateRef":{"name":"` + secret + `"}}}}`
		r.wantFindings(secret, withDocuments("", gatewayObject("Gateway", "public", spec)), want...)
	}
}

func TestPinnedBackendCertificates(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	policy := func(more string) string {
		return gatewayObject("BackendTLSPolicy", "web", `{"targetRefs":[{"group":"","kind":"Service","name":"web"}],`+
			`"validation":{`+more+`"hostname":"web.test","caCertificateRefs":[{"group":"","kind":"ConfigMap","name":"ca"}]}}`)
	}
	const refs = "documents[0].spec.validation.caCertificateRefs"
	web, id := pkix.Name{CommonName: "web.test"}, &url.URL{Scheme: "spiffe", Host: "test", Path: "/web"}
	leaf, ca := x509.Certificate{Subject: web}, x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true}
	change := func(more string, bundle ...x509.Certificate) string {
		return withDocuments("", policy(more), caConfigMap(t, bundle...))
	}
	r.wantFindings("no names", change("", leaf), refs)
	r.wantFindings("from openssl", change("", x509.Certificate{Subject: web, IsCA: true, BasicConstraintsValid: true}), refs)
	r.wantFindings("another name", change("", x509.Certificate{DNSNames: []string{"db.test"}}), refs)
	r.wantFindings("its name", change("", x509.Certificate{Subject: web, DNSNames: []string{"web.test"}}))
	r.wantFindings("its URI", change(`"subjectAltNames":[{"type":"URI","uri":"`+id.String()+`"}],`, x509.Certificate{URIs: []*url.URL{id}}))
	r.wantFindings("with a CA", change("", leaf, ca))
	r.post(changePath, change("", ca)).is(201)
	r.wantFindings("a new bundle", withDocuments("", caConfigMap(t, leaf)), "documents[0].data.ca.crt")
}

func TestDisabledRateLimits(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	const (
		bucket = `,"token_bucket":{"max_tokens":1,"fill_interval":"1s"}`
		on     = bucket + `,"filter_enabled":{"default_value":{"numerator":100}}`
		at     = "upsert[0].typed_config.filter_"
	)
	route := httpRoute("shop", `{"filters":[{"type":"ExtensionRef","extensionRef":{"group":"ecp.internal","kind":"Filter","name":"limit"}}]}`)
	for fields, want := range map[string][]string{
		"": nil, bucket: {at + "enabled", at + "enforced"}, on: {at + "enforced"},
		on + `,"filter_enforced":{"default_value":{}}`:                     {at + "enforced"},
		on + `,"filter_enforced":{"default_value":{},"runtime_key":"key"}`: nil,
		on + `,"filter_enforced":{"default_value":{"numerator":100}}`:      nil,
	} {
		r.wantFindings(fields, withDocuments(`"upsert":[{"@type":"type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig",`+
			`"name":"limit","typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit",`+
			`"stat_prefix":"limit"`+fields+`}}],`, route), want...)
	}
}

func TestExpiriesOfDocuments(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	r.put(fleetsURL+"/empty", "").is(201)
	until := func(d time.Duration) x509.Certificate {
		return x509.Certificate{NotAfter: time.Now().Add(d).Truncate(time.Second)}
	}
	for _, first := range []x509.Certificate{until(2 * time.Hour), until(5000 * time.Hour)} {
		r.post(changePath, withDocuments("", caConfigMap(t, until(9000*time.Hour), first))).is(201)
		all := decoded[wire.List[wire.Expiry]](r.get("/api/v1/tenants/default/expiries"), 200).Items
		if x := all[len(all)-1]; len(all) != 2 || x.Kind != wire.ExpiryDocument || x.Name != "ConfigMap/default/ca" ||
			!slices.Equal(x.Fleets, []string{"edge"}) || !x.Expires.Equal(first.NotAfter) || x.Soon != (time.Until(x.Expires) < 3*time.Hour) {
			t.Errorf("the expiries are %+v", all)
		}
	}
}

func TestReplacedCertificateLosesAHostname(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	put := func(status int, names ...string) string {
		answer := r.put(secretsPath+"/mine?force=true", tlsSecret(selfSigned(t, x509.Certificate{DNSNames: names})))
		return fmt.Sprint(decoded[wire.SecretWritten](answer, status).Notices)
	}
	put(201, "a.example.com", "shop.example.com", "unused.example.com")
	r.post(changePath, withDocuments("", gatewayWith(plainListener,
		`{"name":"a","port":443,"protocol":"HTTPS","hostname":"a.example.com","tls":{"certificateRefs":[{"name":"mine"}]}}`,
		`{"name":"b","port":443,"protocol":"HTTPS","hostname":"shop.example.com","tls":{"certificateRefs":[{"name":"site"}]}}`))).is(201)
	for _, name := range []string{"a.example.com", "*.example.com"} {
		if got := put(200, name); got != "[]" {
			t.Errorf("%s: the notices are %s", name, got)
		}
	}
	if got := put(200, "example.com"); !strings.Contains(got, "a.example.com") || strings.Contains(got, "shop.example.com") {
		t.Errorf("the notices are %s", got)
	}
}
