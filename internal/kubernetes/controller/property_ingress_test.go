package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

// These are the two properties of property_test.go, for Ingresses.

// ingressEdge returns a Gateway that admits all namespaces, and its certificate.
func ingressEdge() model {
	return model{strings.Replace(edgeFor(fromAll, ""), "listeners:", "allowedListeners: {"+fromAll+"}, listeners:", 1), "Secret/infra/default"}
}

// ingressWith returns an Ingress with one path, for the Service web. If tls is true, it has the Secret tls.
func ingressWith(key, host, pathType, path, annotations string, tls bool) string {
	section := ""
	if tls {
		section = "tls: [{hosts: ['" + host + "'], secretName: tls}], "
	}
	return withNginx(fmt.Sprintf("Ingress/%s metadata: {annotations: {%s}}, spec: {ingressClassName: nginx, %srules: [{host: '%s', "+
		"http: {paths: [{path: '%s', pathType: %s, backend: {service: {name: web, port: {number: 80}}}}]}}]}", key, annotations, section, host, path, pathType))
}

// ingressSite returns an open site in the namespace shop, with some protection for its path /admin.
func ingressSite(r *rand.Rand) model {
	protection := pick(r, allowOffice, "~auth-type: basic, ~auth-secret: users", "~auth-url: 'https://$host/oauth2/auth'")
	m := model{
		ingressWith("shop/app", "shop.test", "Prefix", "/", pick(r, "", "~use-regex: 'true'", "~server-alias: alias.test", "~ssl-redirect: 'false'"), r.IntN(2) == 0),
		ingressWith("shop/admin", "shop.test", pick(r, "Prefix", "ImplementationSpecific"), "/admin", protection, false),
		ingressWith("shop/auth", "shop.test", "Prefix", "/oauth2", "", false),
		ingressWith("shop/wide", pick(r, "*.test", ""), "Prefix", "/", "", false),
		"Secret/shop/tls", "Secret/shop/users", "Service/shop/web" + httpPorts,
	}
	r.Shuffle(len(m), func(i, j int) { m[i], m[j] = m[j], m[i] })
	return append(ingressEdge(), m...)
}

func ingressBreakages(manifest string) (out []string) {
	replace := func(old string, texts ...string) {
		for _, text := range texts {
			if strings.Contains(manifest, old) {
				out = append(out, strings.Replace(manifest, old, withNginx(text), 1))
			}
		}
	}
	id, _, _ := strings.Cut(manifest, " ")
	if id != adminIngress && id != edge {
		out = append(out, "")
	}
	if id == edge {
		replace("nginx, ", "nginx, ~whitelist-source-range: nobody, ", "nginx, ~block-cidrs: 10.0.0.0/8, ")
	} else if kindOf(id) == kindIngress {
		replace("annotations: {", "annotations: {~configuration-snippet: 'unknown;', ", "annotations: {~enable-cors: 'true', ~cors-allow-origin: 'a b', ",
			"annotations: {~server-snippet: 'unknown;', ", "annotations: {~rewrite-target: '/$unknown', ")
		replace("ingressClassName", "unknown: 1, ingressClassName") // the nodes refuse it
		replace("number: 80", "name: missing")
		replace("192.0.2.0/24", "192.0.2.0/99")
		replace("auth-type: basic", "auth-type: digest")
		replace("https://$host", "https://elsewhere.example", "not a URL")
	}
	return out
}

func TestBrokenIngressAdmitsNobody(t *testing.T) {
	t.Parallel()
	var urls []string
	for _, origin := range []string{"http://shop.test%s", "https://shop.test%s", "https://other.example%s Host:shop.test"} {
		for _, path := range []string{"/admin", "//admin", "/admin;x/a", "/x/..%2Fadmin"} {
			urls = append(urls, fmt.Sprintf(origin, path))
		}
	}
	rounds := short.Tiers{Full: 2, Soak: 60}
	for seed := range rounds.Seeds(t) {
		m := ingressSite(rand.New(rand.NewPCG(seed, 0)))
		base := m.settle(t, nil).base
		before := m.responses(t, base, urls...)
		if !strings.HasPrefix(before["https://shop.test/admin"], "checked") || strings.Contains(fmt.Sprint(before), "open") {
			t.Fatalf("seed %d: the path is not protected: %v\n%s", seed, before, m)
		}
		m.checkBreakages(t, seed, base, urls, ingressBreakages)
	}
}

// A newcomer may add hosts and unclaimed paths, so the URLs are those that the older namespace declares.
func TestIngressNamespacesDoNotAffectEachOther(t *testing.T) {
	t.Parallel()
	var urls []string
	for _, origin := range []string{"http://shop.test", "https://shop.test", "http://alias.test", "https://alias.test"} {
		urls = append(urls, origin+"/", origin+"/admin", origin+"/admin/a", origin+"/oauth2/x")
	}
	rounds := short.Tiers{Full: 10, Soak: 300}
	for seed := range rounds.Seeds(t) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := ingressSite(r)
		base := m.settle(t, nil).base
		before := m.responses(t, base, urls...)
		hasAlias := strings.Contains(m.String(), "server-alias")
		for range 8 {
			newcomer := model{"Secret/alien/tls", "Service/alien/web" + httpPorts, ingressWith("alien/new",
				pick(r, "shop.test", "shop.test", "shop.test", "alias.test", "*.test", "", "alien.test"), pick(r, "Prefix", "ImplementationSpecific"),
				pick(r, "/", "/admin", "/ADMIN", "/a", "/new", "/(everything)?", "/(?!a)", "/oauth2/auth"),
				pick(r, "", "", allowOffice, "~use-regex: 'true'", "~rewrite-target: /x", "~server-snippet: 'unknown;'", "~server-alias: shop.test",
					"~app-root: /new", "~canary: 'true', ~canary-weight: '100'", "~ssl-passthrough: 'true'", "~auth-tls-secret: alien/tls",
					"~force-ssl-redirect: 'true'", "~from-to-www-redirect: 'true'"), r.IntN(2) == 0)}
			both := slices.Concat(m, newcomer)
			for url, got := range both.responses(t, both.settle(t, pick(r, base, nil)).base, urls...) {
				if got != before[url] && (hasAlias || !strings.Contains(url, "alias")) {
					t.Errorf("seed %d: %s was %q and is %q with\n%s\nin\n%s", seed, url, before[url], got, newcomer, m)
					break
				}
			}
		}
	}
}
