package controller

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/short"
)

const (
	denyAll    = "authorization: {defaultAction: Deny}"
	edgeTarget = "kind: Gateway, name: edge"
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// protectedSite returns a cluster with an open wildcard site, and some protection for admin.x.test.
func protectedSite(r *rand.Rand) model {
	wild := []string{listenerFor("wild", "HTTPS", 443, pick(r, "*.x.test", "*.test")), listenerFor("plain", "HTTP", 80, "*.x.test")}
	host := pick(r, "admin.x.test", "*.admin.x.test")
	admin := []string{listenerFor("admin", "HTTPS", 443, host), listenerFor("admin-plain", "HTTP", 80, host)}
	m, parent := model{gatewayWith(slices.Concat(wild, admin)...)}, edgeTarget
	if r.IntN(2) == 0 {
		m, parent = model{gatewayWith(wild...), listenerSetWith("infra/more", admin...)}, "kind: ListenerSet, name: more"
	}
	match := pick(r, "path: {value: /admin}", "path: {type: Exact, value: /admin/a}", "path: {type: RegularExpression, value: '/admin/[a-z]+'}")
	m = append(m, "Secret/infra/wild", "Secret/infra/admin", "Secret/infra/users", "Secret/db/keys",
		"Service/infra/web"+httpPorts, "Service/infra/auth"+httpPorts, "ConfigMap/infra/page data: {response.body: sorry}",
		"Namespace/infra metadata: {}",
		"ReferenceGrant/db/keys spec: {from: [{group: gateway.envoyproxy.io, kind: SecurityPolicy, namespace: infra}], to: [{group: '', kind: Secret}]}",
		routeFor("HTTPRoute/infra/public", edgeTarget, ""), routeFor("HTTPRoute/infra/home", parent, ""),
		routeFor("HTTPRoute/infra/admin", parent, "matches: [{"+match+"}]"),
		routeFor("HTTPRoute/infra/limited", edgeTarget, "matches: [{path: {value: /limited}}]"),
		policyFor("BackendTrafficPolicy/infra/limit", "kind: HTTPRoute, name: limited",
			"rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}, responseOverride: [{match: {statusCodes: [{value: 429}]}, "+
				"response: {body: {type: ValueRef, valueRef: {group: '', kind: ConfigMap, name: page}}}}]"),
		policyFor("SecurityPolicy/infra/login",
			pick(r, parent, parent+", sectionName: admin", "kind: HTTPRoute, name: admin", "kind: HTTPRoute, name: admin, sectionName: main"),
			pick(r, denyAll, "basicAuth: {users: {name: users}}", "extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}",
				"apiKeyAuth: {credentialRefs: [{namespace: db, name: keys}], extractFrom: [{headers: [Key]}]}")))
	if r.IntN(2) == 0 {
		m = append(m, policyFor("SecurityPolicy/infra/opt-out", "kind: HTTPRoute, name: home", ""))
	}
	r.Shuffle(len(m), func(i, j int) { m[i], m[j] = m[j], m[i] })
	return m
}

// breakages returns broken versions of an object, and "" if deleting it must not admit anyone.
func breakages(manifest string) (out []string) {
	replace := func(old string, texts ...string) {
		for _, text := range texts {
			if strings.Contains(manifest, old) {
				out = append(out, strings.Replace(manifest, old, text+old, 1))
			}
		}
	}
	switch id, _, _ := strings.Cut(manifest, " "); {
	case id == "HTTPRoute/infra/limited" || kindOf(id) == "BackendTrafficPolicy": // only access policies fail closed
	case kindOf(id) == "SecurityPolicy":
		replace("targetRefs", "unknown: 1, ")
	case hasListeners(kindOf(id)):
		replace("name: admin}", "namespace: db, ", "kind: Vault, ")
		replace("name: admin, ", "unknown: 1, ", "allowedRoutes: {kinds: [{kind: TCPRoute}]}, ")
		replace("name: admin-plain, ", "allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {'-': x}}}}, ")
	case isRoute(kindOf(id)):
		replace("backendRefs", "sessionPersistence: {}, ", "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {remove: [Host]}}], ")
		replace("[a-z]+", "(?!public)")
	default:
		out = append(out, "")
		replace("80", "80")
		replace("response.body", "other.")
	}
	return out
}

// A broken object is tried both as an edit, and as the first version that the controller sees.
func TestBrokenObjectAdmitsNobody(t *testing.T) {
	t.Parallel()
	ordinary := map[string]string{"http://www.x.test/limited": "http://www.x.test/limited"}
	for _, host := range []string{"admin.x.test", "eu.admin.x.test", "www.x.test"} {
		for path, plain := range map[string]string{"/": "/", "/admin/a": "/admin/a", "/admin;x/a": "/admin/a"} {
			ordinary["http://"+host+path] = "http://" + host + plain
			ordinary["https://"+host+path] = "https://" + host + plain
			ordinary["https://other.x.test"+path+" Host:"+host] = "https://" + host + plain
		}
	}
	urls := slices.Sorted(maps.Keys(ordinary))
	rounds := short.Tiers{Full: 8, Soak: 240}
	for seed := range rounds.Seeds(t) {
		m := protectedSite(rand.New(rand.NewPCG(seed, 0)))
		f := m.settle(t, nil)
		before := m.responses(t, f.base, urls...)
		if len(f.holds.current) > 0 || !strings.Contains(before["https://admin.x.test/admin/a"]+before["https://eu.admin.x.test/admin/a"], "checked") {
			t.Fatalf("seed %d: the site is not protected: %v, held: %v\n%s", seed, before, f.holds.current, m)
		}
		// The ordinary form of a request decides whether its other spellings and server names are protected.
		urls := slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return !strings.HasPrefix(before[ordinary[url]], "checked") })
		m.checkBreakages(t, seed, f.base, urls, breakages)
	}
}

// checkBreakages checks that no broken version of an object opens one of some protected URLs.
func (m model) checkBreakages(t *testing.T, seed uint64, served documents, urls []string, versions func(manifest string) []string) {
	for i, manifest := range m {
		for _, version := range versions(manifest) {
			broken := m.with(i, version)
			for _, base := range []documents{served, nil} {
				after := broken.responses(t, broken.settle(t, base).base, urls...)
				if n := slices.IndexFunc(urls, func(url string) bool { return strings.HasPrefix(after[url], "open") }); n >= 0 {
					t.Errorf("seed %d: %s is %q after %.30s became %q", seed, urls[n], after[urls[n]], manifest, version)
				}
			}
		}
	}
}

func clientSettings(r *rand.Rand) string {
	return pick(r, "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}", "http3: {}", "proxyProtocol: {optional: true}",
		"http3: {}, clientIPDetection: {customHeader: {name: Real-Ip}}", "path: {disableMergeSlashes: true}", "connection: {bufferLimit: 1Mi}")
}

// team returns the objects of a namespace. Their hostnames are its own, or lose against those of older
// listeners, since the Gateway API lets a more specific hostname take traffic.
func team(r *rand.Rand, name string, listeners ...string) model {
	const parent = "kind: ListenerSet, name: own"
	m := model{
		"Secret/" + name + "/a", "Service/" + name + "/web" + httpPorts, listenerSetWith(name+"/own", listeners...),
		routeFor("HTTPRoute/"+name+"/web", parent, pick(r, "", "", "sessionPersistence: {}")), routeFor("UDPRoute/"+name+"/dns", parent, ""),
	}
	if r.IntN(2) == 0 {
		m = append(m, policyFor("ClientTrafficPolicy/"+name+"/clients", pick(r, parent, parent+", sectionName: a"), clientSettings(r)))
	}
	if r.IntN(2) == 0 {
		m = append(m, policyFor("SecurityPolicy/"+name+"/login", pick(r, parent, edgeTarget, "kind: HTTPRoute, name: web"), pick(r, denyAll, "unknown: 1")))
	}
	return m
}

func TestNamespacesDoNotAffectEachOther(t *testing.T) {
	t.Parallel()
	urls := []string{"udp://infra.test:53"}
	for _, host := range []string{"infra.test", "shop.test"} {
		urls = append(urls, "http://"+host, "https://"+host)
	}
	urls = append(urls, "http://shop.test:8080", "https://shop.test:8443")
	rounds := short.Tiers{Full: 40, Soak: 1200}
	for seed := range rounds.Seeds(t) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := append(model{
			gatewayWith(listenerFor("a", "HTTPS", 443, "infra.test"), listenerFor("b", "HTTP", 80, "infra.test"), listenerFor("dns", "UDP", 53, "")),
			"Secret/infra/a", "Service/infra/web spec: {ports: [{name: a, port: 80, protocol: TCP}, {name: b, port: 80, protocol: UDP}]}",
			routeFor("HTTPRoute/infra/web", edgeTarget, ""), routeFor("UDPRoute/infra/dns", edgeTarget, ""),
			policyFor("ClientTrafficPolicy/infra/clients", edgeTarget+pick(r, "", ", sectionName: a", ", sectionName: b"), clientSettings(r)),
		}, team(r, "shop", listenerFor("a", "HTTPS", pick(r, 443, 8443), "shop.test"), listenerFor("b", "HTTP", pick(r, 80, 8080), "shop.test"))...)
		base := m.settle(t, nil).base
		before := m.responses(t, base, urls...)
		if got := before["http://infra.test"] + before["https://infra.test"]; strings.Count(got, "open") != 2 || !strings.Contains(got, "infra/clients") {
			t.Errorf("seed %d: the Gateway's owner gets %s", seed, got)
		}
		for range 6 {
			newcomer := team(r, "alien", listenerFor("a", pick(r, "HTTP", "HTTP", "HTTPS", "HTTPS", "UDP", "UDP", "TLS", "TCP"),
				pick(r, 53, 80, 443, 8080, 8443), pick(r, "alien.test", "alien.test", "infra.test", "shop.test", "*.test")))
			both := slices.Concat(m, newcomer)
			for url, got := range both.responses(t, both.settle(t, pick(r, base, nil)).base, urls...) {
				if want := before[url]; got != want && want != "0" && want != "404" { // unserved names belong to nobody
					t.Errorf("seed %d: %s was %q and is %q with\n%s", seed, url, want, got, newcomer)
				}
			}
		}
	}
}
