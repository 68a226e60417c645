package api_test

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/site"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// siteGenerator makes valid sites with random options. Its values are in their normal form.
type siteGenerator struct {
	*rand.Rand
	ca string
}

func (g siteGenerator) sometimes() bool { return g.IntN(3) == 0 }

func (g siteGenerator) oneOf(values ...string) string { return values[g.IntN(len(values))] }

// maybe returns one of the values, or "".
func (g siteGenerator) maybe(values ...string) string {
	if !g.sometimes() {
		return ""
	}
	return g.oneOf(values...)
}

// some returns at most one item of each group, whose alternatives are separated by "|".
func (g siteGenerator) some(groups ...string) (items []string) {
	if g.IntN(2) == 0 {
		return nil
	}
	for _, group := range groups {
		if g.IntN(2) == 0 {
			items = append(items, g.oneOf(strings.Split(group, "|")...))
		}
	}
	return items
}

func (g siteGenerator) entry(host string) wire.SiteEntry {
	e := wire.SiteEntry{Host: host}
	g.addListeners(&e)
	g.addRoutes(&e)
	g.addAccessControl(&e)
	e.RateLimit, e.MaxBody = g.maybe("10/s", "600/m"), g.maybe("10MB", "512KiB")
	e.IdleTimeout, e.Upgrade = g.maybe("1h", "30s"), g.some("derp", "spdy/3.1")
	e.Sticky, e.StickyTarget, e.Compress = g.sometimes(), g.sometimes(), g.sometimes()
	e.HealthCheck, e.ProxyHeaders = g.maybe("/healthz", "/ready"), g.maybe(wire.ProxyHeadersRemove)
	e.Header = g.some("Server:", "X-Frame-Options: DENY|X-Frame-Options: 100%, %REQ(cookie)%",
		"/api X-Frame-Options: DENY|/api X-Frame-Options:", "/api/v1 X-Version: 1", "/assets Cache-Control: max-age=60")
	e.RequestHeader = g.some("Host: inner.test", "X-Team: a|X-Team:", "/api X-Team: b", "/hooks X-Source: hook")
	return e
}

func (g siteGenerator) addListeners(e *wire.SiteEntry) {
	if _, isPort := site.PortOf(e.Host); isPort {
		return
	}
	e.Alias = g.some("one-"+e.Host, "two-"+e.Host)
	if g.sometimes() {
		e.HTTPPort = 8080
	}
	switch g.IntN(3) {
	case 0:
		e.TLS = &wire.SiteTLS{Mode: wire.TLSNone}
		return
	case 1:
		e.TLS = &wire.SiteTLS{Mode: wire.TLSSecret, Secret: "upload"}
	}
	if g.sometimes() {
		e.HTTPSPort = 8443
	}
}

func (g siteGenerator) addRoutes(e *wire.SiteEntry) {
	e.Path = g.some("/api=10.0.0.6:80|/api=10.0.0.6:80,10.0.0.7:80|/api=orders", "/api/v2=10.0.0.8:80")
	for _, item := range e.Path {
		if prefix, _, _ := strings.Cut(item, "="); g.sometimes() {
			e.Strip = append(e.Strip, prefix)
		}
	}
	e.Respond = g.some("/docs=301 /docs/|/docs=404", "/health=200 ok|/health=204", "/api/metrics=403|/api/metrics=404 no, 100%")
	switch g.IntN(6) {
	case 0:
		e.Redirect = g.oneOf("https://elsewhere.test", "http://elsewhere.test:81/new")
		return
	case 1:
		e.Respond = append(e.Respond, g.oneOf("/=404", "/=200 hello"))
		return
	case 2:
		e.Service = g.oneOf("web", "shop/web")
	case 3:
		e.Targets = []string{"https://10.0.0.5:443"}
		e.BackendCA = g.maybe(g.ca)
		e.BackendInsecure = e.BackendCA == "" && g.sometimes()
	default:
		e.Targets = strings.Split(g.oneOf("10.0.0.5:80", "10.0.0.4:80,10.0.0.5:80"), ",")
	}
	e.Split = g.maybe("10%=10.0.0.9:80", "50%=canary")
	if g.sometimes() {
		e.Respond = append(e.Respond, "/=302 /app/")
	}
}

func (g siteGenerator) addAccessControl(e *wire.SiteEntry) {
	e.Allow = g.some("10.0.0.0/8", "2001:db8::/32")
	_, isPort := site.PortOf(e.Host)
	switch g.IntN(4) {
	case 0:
		e.BasicAuthUser = append([]string{"ann"}, g.some("bob")...)
		e.HideCredentials = g.sometimes()
	case 1:
		if !isPort {
			e.OIDCIssuer, e.OIDCClientID = g.oneOf("https://id.test", "https://other.test"), g.oneOf("app", "shop")
			e.OIDCClientSecret, e.OIDCAllow = "hunter2", g.some("email=@example.com", "groups=staff")
			if e.OIDCAllow == nil {
				e.OIDCAllow = []string{site.EveryAccount}
			}
		}
	}
	switch g.IntN(5) {
	case 0:
		e.AuthURL, e.AuthSignin = g.oneOf("http://10.0.0.3:80/check", "http://10.0.0.3:81/"), g.maybe("https://login.test/")
		e.ForwardAuthHeader = g.some("X-User")
	case 1:
		e.ForwardAuth, e.ForwardAuthHeader = "http://10.0.0.3:4180/check", g.some("X-User")
	}
	e.Public = g.some("/api/status", "/health", "/hooks")
	unset := map[string]bool{
		"allow": e.Allow == nil, "basic-auth": e.BasicAuthUser == nil, "oidc": e.OIDCIssuer == "",
		"auth-url": e.AuthURL == "", "forward-auth": e.ForwardAuth == "",
		"oidc-allow": e.OIDCAllow == nil, "forward-auth-header": e.ForwardAuthHeader == nil,
	}
	for _, path := range []string{"/", "/docs", "/health", "/api/metrics"} {
		unset["respond="+path] = !slices.ContainsFunc(e.Respond, func(item string) bool { return strings.HasPrefix(item, path+"=4") })
	}
	for _, prefix := range []string{"/api", "/api/v2"} {
		unset["path="+prefix] = !slices.ContainsFunc(e.Path, func(item string) bool { return strings.HasPrefix(item, prefix+"=") })
	}
	for name, isUnset := range unset {
		if isUnset {
			e.Without = append(e.Without, name)
		}
	}
}

// settingsOf returns an entry without the fields that an export omits.
func settingsOf(e wire.SiteEntry) wire.SiteEntry {
	e.Without, e.OIDCClientSecret = nil, ""
	for _, f := range site.Fields() {
		patch := &wire.SitePatch{SiteSpec: e.SiteSpec}
		if items, isList := f.In(patch).(*[]string); isList {
			*items = slices.Sorted(slices.Values(*items))
		}
		e.SiteSpec = patch.SiteSpec
	}
	return e
}

// TestRandomSiteSets takes each site from one random combination of options to the next. It must then
// have exactly those options, and neither the same set nor its export may change anything.
func TestRandomSiteSets(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
	chain, key := selfSigned(t, x509.Certificate{DNSNames: []string{"*.example.com"}})
	r.put(secretsPath+"/upload", tlsSecret(chain, key)).is(201)
	providers := map[string]wire.OIDCProvider{}
	for _, issuer := range []string{"https://id.test", "https://other.test"} {
		providers[issuer] = wire.OIDCProvider{AuthorizationEndpoint: issuer + "/a", TokenEndpoint: issuer + "/t", JWKSURI: issuer + "/k"}
	}
	put := func(set wire.SiteSet) *reply {
		set.AcceptTerms, set.OIDCProviders = true, providers
		body, _ := json.Marshal(set)
		reply := r.putSites("?prune=true", string(body))
		// Two random sets can differ greatly in their ports and their size.
		refused := func(code wire.Code) bool { return strings.Contains(string(reply.raw), string(code)) }
		if refused(wire.CodeWouldShrink) || refused(wire.CodeWouldGrow) {
			return r.putSites("?prune=true&force=true", string(body))
		}
		return reply
	}
	g := siteGenerator{rand.New(rand.NewPCG(testkit.Seed(t), 0)), chain}
	var previous []wire.SiteEntry
	rounds := short.Tiers{Quick: 3, Full: 12, Soak: 840}
	for round := range rounds.Count(t) {
		set := wire.SiteSet{Bind: g.maybe("::", "0.0.0.0"), AccessLog: g.some("stdout|none"), TrustedProxies: g.some("10.1.0.0/16|none")}
		for _, host := range []string{":9000", "a.example.com", "b.example.com"} {
			set.Sites = append(set.Sites, g.entry(host))
		}
		story := fmt.Sprintf("in round %d, from %s\nto %s", round, jsonText(previous), jsonText(set))
		first := put(set)
		if first.status != 200 {
			t.Fatalf("%s\nthe response is %s", story, first.raw)
		}
		revision := decoded[wire.SitesChanged](first, 200).Change.Revision
		export := r.get(siteSetPath)
		exported := decoded[wire.SiteExport](export, 200)
		if strings.Contains(string(export.raw), "hunter2") || exported.Warnings != nil {
			t.Fatalf("%s\nthe export has a secret or a warning: %s", story, export.raw)
		}
		for i, want := range set.Sites {
			if got := exported.Set.Sites[i]; !reflect.DeepEqual(settingsOf(got), settingsOf(want)) {
				t.Fatalf("%s\nthe export has %s\n      instead of %s", story, jsonText(settingsOf(got)), jsonText(settingsOf(want)))
			}
		}
		for _, same := range []wire.SiteSet{set, exported.Set} {
			reply := put(same)
			if again := decoded[wire.SitesChanged](reply, 200); again.Change.Revision != revision || again.Unchanged != len(set.Sites) {
				t.Fatalf("%s\napplying %s\nagain gives %s", story, jsonText(same), reply.raw)
			}
		}
		previous = set.Sites
	}

	// Deleting the sites leaves nothing behind.
	for i := range previous {
		previous[i] = wire.SiteEntry{Host: previous[i].Host, Delete: true}
	}
	r.putSites("?force=true", jsonText(wire.SiteSet{Sites: previous})).is(200)
	if left := r.get(documentsPath).is(200).raw; strings.Contains(string(left), `"kind"`) {
		t.Errorf("these documents remain: %s", left)
	}
}

func jsonText(value any) string {
	raw, _ := json.Marshal(value)
	return string(raw)
}
