package sitefile

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/site"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestPrint(t *testing.T) {
	t.Parallel()
	const text = `access-log: stdout
sites:
  "*.example.com":
    targets: [10.0.0.5:3000, 10.0.0.7:3000]
    no-tls: true
    http-port: 8080
    header: "X-Frame-Options: DENY"
    basic-auth-user: ["no", "0123", ann]
    backend-ca: |
      -----BEGIN CERTIFICATE-----
      AAAA
`
	f, err := parseText(text)
	if err != nil {
		t.Fatal(err)
	}
	f.Set.Sites[0].BasicAuth, f.Set.Sites[0].OIDCClientSecret = "secret", "secret"
	if got := Print(&f.Set); got != text {
		t.Errorf("got\n%s", got)
	}
}

func TestPrintedSetsParse(t *testing.T) {
	t.Parallel()
	for seed := range testkit.Seeds(t, 60) {
		set := randomSet(rand.New(rand.NewPCG(seed, 0)))
		checkRoundTrip(t, set, Print(&set))
		checkRoundTrip(t, set, ToASCII(Print(&set)))
		checkRoundTrip(t, set, asJSON(Object(&set)))
		checkRoundTrip(t, set, string(printable.ASCIIJSON([]byte(asJSON(Object(&set))))))
	}
}

func checkRoundTrip(t *testing.T, set wire.SiteSet, text string) {
	t.Helper()
	f, err := parseText(text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if !reflect.DeepEqual(f.Set, set) {
		t.Fatalf("got\n%s\nwant\n%s\nfrom\n%s", asJSON(f.Set), asJSON(set), text)
	}
}

func randomText(r *rand.Rand) string {
	parts := []string{
		"a", "no", "null", "~", "0123", "1e3", "80:80", ":", ": ", " #", ",", " ", "\t", "\n", "\r", `"`, "'", `\`, "*", "&", "!", "-", "- ",
		"[", "}", "{x}", "%REQ(cookie)%", "$1", "=", "/", "?", "|", "<<", "---", "é", "“", "\u00a0", "\u2028", "😀", "\x1b", strings.Repeat("x", 60),
	}
	text := ""
	for strings.TrimSpace(text) == "" || r.IntN(2) == 0 {
		text += parts[r.IntN(len(parts))]
	}
	return text
}

// randomPatch gives values to some of the fields with a scope.
func randomPatch(r *rand.Rand, scope site.Scope) (patch wire.SitePatch) {
	for _, field := range site.Fields() {
		if field.Scope != scope || r.IntN(3) > 0 {
			continue
		}
		switch value := field.In(&patch).(type) {
		case *string:
			*value = randomText(r)
		case *bool:
			*value = true
		case *uint16:
			*value = uint16(1 + r.IntN(65535))
		case *[]string:
			for range 1 + r.IntN(3) {
				*value = append(*value, randomText(r))
			}
		}
	}
	return patch
}

func randomSet(r *rand.Rand) wire.SiteSet {
	top := randomPatch(r, site.Shared)
	set := wire.SiteSet{
		Bind: top.Bind, AccessLog: top.AccessLog, TrustedProxies: top.TrustedProxies, AcceptTerms: top.AcceptTerms, Email: top.Email,
		Sites: []wire.SiteEntry{},
	}
	for _, host := range []string{"*.a.test", ":8080", "no", "null", "targets", "x-a.test"} { // sorted, as in JSON
		entry := wire.SiteEntry{Host: host, SiteSpec: randomPatch(r, site.PerSite).SiteSpec}
		if entry.BackendCA != "" {
			entry.BackendCA = "-----BEGIN CERTIFICATE-----\n" + entry.BackendCA + "\n"
		}
		entry.TLS = []*wire.SiteTLS{
			nil, {Mode: wire.TLSNone}, {Mode: wire.TLSSecret, Secret: randomText(r)}, {Mode: wire.TLSAuto, Issuer: randomText(r)},
		}[r.IntN(4)]
		switch r.IntN(6) {
		case 0:
			continue
		case 1:
			entry = wire.SiteEntry{Host: host, Delete: true}
		case 2:
			entry.Service = "team/web"
			entry.Without = []string{"allow", "oidc"}
		default:
			for i := range r.IntN(12) {
				entry.Targets = append(entry.Targets, fmt.Sprintf("https://[2001:db8::%d]:443", i))
			}
		}
		set.Sites = append(set.Sites, entry)
	}
	return set
}
