package api_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

const cloudflareToken = "cfat_Zq3vXk9LmT2bRw8YhN5cJd7GsA4eUp6FoK1iVx0B12ab34cd"

// putDNS puts the issuer "le" with DNS settings, and checks that the response has no token.
func (r *rig) putDNS(dns string) *reply {
	r.t.Helper()
	response := r.put(issuersPath+"/le", `{"accept_terms":true,"dns":`+strings.ReplaceAll(dns, "TOKEN", cloudflareToken)+`}`)
	if strings.Contains(string(response.raw), cloudflareToken[5:20]) {
		r.t.Errorf("the response has the token: %s", response.raw)
	}
	return response
}

func TestCloudflareIssuer(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	check := func(want wire.DNSProof) {
		t.Helper()
		row, _ := r.ledger.state().Issuer("default", "le")
		token, err := openSealer{}.Open("default", fsm.SealedDNS("le"), row.Spec.Dns.GetKeyId(), row.Spec.Dns.GetSealed())
		got := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200).DNS
		if err != nil || string(token) != cloudflareToken || !reflect.DeepEqual(*got, want) {
			t.Errorf("the issuer has %+v, %+v and the token %q: %v", got, got.Cloudflare, token, err)
		}
	}
	r.putDNS(`{"cloudflare":{}}`).refused(wire.CodeInvalid, "dns.cloudflare.token")
	r.putDNS(`{"cloudflare":{"token":"TOKEN\n"}}`).is(201)
	check(wire.DNSProof{Wait: "1m0s", Cloudflare: &wire.DNSCloudflare{}})
	for _, same := range []string{`{"cloudflare":{"token":"TOKEN"}}`, `{"cloudflare":{}}`} {
		if !decoded[wire.IssuerWritten](r.putDNS(same), 200).Unchanged {
			t.Errorf("%s changed the issuer", same)
		}
	}
	r.putDNS(`{"cloudflare":{"zone":"Example.com."},"wait":"5s"}`).is(200)
	r.putDNS(`{"wait":"5s"}`).is(200) // from a client that does not know the field
	r.post(issuersPath+"/rotate", "").is(200)
	check(wire.DNSProof{Wait: "5s", Cloudflare: &wire.DNSCloudflare{Zone: "example.com"}})
	r.put(certificatesPath+"/all", `{"names":["example.com","*.example.com"]}`).is(201)

	// No provider gets the credential of another.
	r.putDNS(`{"webhook":{"url":"https://dns.example.com","user":"acme"}}`).refused(wire.CodeInvalid, "dns.webhook.password")
	r.putDNS(`{"rfc2136":{"server":"ns.example.com","key":"acme"}}`).refused(wire.CodeInvalid, "dns.rfc2136.secret")
	r.putDNS(`{"webhook":{"url":"https://dns.example.com","user":"acme","password":"p"}}`).is(200)
	r.putDNS(`{"cloudflare":{}}`).refused(wire.CodeInvalid, "dns.cloudflare.token")
	r.putDNS(`{"wait":"5s"}`).refused(wire.CodeInvalid, "dns")
}

func TestMistakesInCloudflareIssuers(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	for dns, path := range map[string]string{
		`{"cloudflare":{"token":"Bearer TOKEN"}}`:                                    "dns.cloudflare.token",
		`{"cloudflare":{"token":"\"TOKEN\""}}`:                                       "dns.cloudflare.token",
		`{"cloudflare":{"token":"TOKEN\r\nHost: other.example"}}`:                    "dns.cloudflare.token",
		`{"cloudflare":{"token":" "}}`:                                               "dns.cloudflare.token",
		`{"cloudflare":{"token":"cfk_TOKEN"}}`:                                       "dns.cloudflare.token",
		`{"cloudflare":{"token":"0123456789abcdef0123456789abcdef01234"}}`:           "dns.cloudflare.token",
		`{"cloudflare":{"token":"TOKEN","zone":"TOKEN"}}`:                            "dns.cloudflare.zone",
		`{"cloudflare":{"token":"TOKEN","zone":"*.example.com"}}`:                    "dns.cloudflare.zone",
		`{"cloudflare":{"token":"TOKEN"},"webhook":{"url":"https://other.example"}}`: "dns",
	} {
		r.putDNS(dns).refused(wire.CodeInvalid, path)
	}
	for _, malformed := range []string{`{"cloudflare":"TOKEN"}`, `{"cloudflare":{"token":["TOKEN"]}}`, `{"cloudflare":{"token":TOKEN}}`} {
		r.putDNS(malformed).is(400)
	}
	r.putDNS(`{"cloudflare":{"token":"Zq3vXk9L-T2bRw8Yh_5cJd7GsA4eUp6FoK1iVx0B"}}`).is(201) // the format without a prefix
}
