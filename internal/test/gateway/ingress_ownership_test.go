//go:build full

package gateway

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

const ingressGateway = `
--- Gateway edge
metadata: {annotations: {ecp.internal/ingress-classes: _}}
allowedListeners: {namespaces: {from: All}}
listeners:
- {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
- {name: https, port: 443, protocol: HTTPS, allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: site}]}}
`

// createdIn gives an object the first day of a year as its creation time.
func createdIn(year int, o object) object {
	o["metadata"].(object)["creationTimestamp"] = time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
	return o
}

// store adds or updates objects, even if they are blocked, and waits until Envoy serves them.
func (f *fleet) store(t *testing.T, objects ...object) {
	t.Helper()
	f.change(t, wire.ChangeSet{Documents: encode(objects), Semantics: wire.SemanticsKubernetes})
}

func TestIngressOwnership(t *testing.T) {
	proxy := startEdgeProxy(t, "ingress-ownership", "")
	start := func(t *testing.T, objects ...object) *fleet {
		t.Helper()
		f := newFleet(t, proxy.name, proxy.envoy)
		set := f.replacement(scenario{kubernetes: true, documents: ingressGateway + caBundles + services("a", "c", "team/a")})
		set.Documents, set.PruneIngresses = append(set.Documents, encode(objects)...), true
		f.change(t, set)
		return f
	}
	mutual := createdIn(2022, ingress("api", "auth-tls-secret: ca", "x.test Prefix /api c", "tls x.test second"))
	web := createdIn(2022, ingress("web", "", "x.test Prefix / a", "other.test Prefix / a"))
	// login is the oldest Ingress. Its Service is the backend b.
	login := func(annotations string, rules ...string) object {
		return createdIn(2020, ingress("team/login", annotations, append(rules, "login.test Prefix / a")...))
	}
	ownedByWeb := []call{
		{url: "https://x.test/oauth2", cert: "client", want: "b"},
		{url: "https://x.test/", want: "refused"},
		{url: "https://x.test/", cert: "client", want: "a", serverCert: "second"},
		{url: "https://x.test/api", cert: "client", want: "c"},
		{url: "http://x.test/", want: "308"},
	}

	t.Run("an edit that adds a host is the newcomer", func(t *testing.T) {
		f := start(t, mutual, web, login(""))
		f.store(t, login("", "x.test Prefix /oauth2 a", "x.test Prefix / a", "tls x.test site"))
		f.eventually(t, ownedByWeb[0])
		f.check(t, ownedByWeb...)

		// The order outlasts later changes, and a new name for the owner's Ingresses.
		renamed := createdIn(2024, ingress("all", "auth-tls-secret: ca", "x.test Prefix /api c", "x.test Prefix / a", "tls x.test second"))
		f.change(t, wire.ChangeSet{Documents: encode([]object{renamed}), DeleteDocuments: []string{"Ingress/default/api", "Ingress/default/web"}})
		f.eventually(t, call{url: "http://other.test/", want: "404"})
		f.check(t, ownedByWeb...)
	})
	t.Run("without history, the namespace that serves / owns the host", func(t *testing.T) {
		f := start(t, mutual, web, login("", "x.test Prefix /oauth2 a"))
		f.eventually(t, ownedByWeb[0])
		f.check(t, ownedByWeb...)
	})
	t.Run("without history, the oldest keeps a host that works", func(t *testing.T) {
		f := start(t, createdIn(2020, ingress("api", "auth-tls-secret: ca", "x.test Prefix /api c", "tls x.test second")),
			createdIn(2024, ingress("team/web", "", "x.test Prefix / a")))
		f.eventually(t, call{url: "https://x.test/", cert: "client", want: "b", serverCert: "second"})
		f.check(t, call{url: "https://x.test/api", cert: "client", want: "c"}, call{url: "https://x.test/", want: "refused"})
	})
	t.Run("a guest's edit takes no later path of the owner", func(t *testing.T) {
		f := start(t, createdIn(2022, ingress("web", "use-regex: true", "x.test Prefix / a")))
		f.store(t, login("", "x.test Prefix /oauth2 a"))
		f.store(t, createdIn(2023, ingress("admin", "use-regex: true\nwhitelist-source-range: 10.0.0.0/8", "x.test Prefix /admin(/|$)(.*) c")),
			createdIn(2023, ingress("shop", "", "x.test Prefix /shop c")))
		f.store(t, login("", "x.test Prefix /oauth2 a", "x.test Prefix /admin/x a", "x.test Prefix /shop a", "x.test Prefix /new a"))
		f.eventually(t, call{url: "http://x.test/new", want: "b"})
		f.check(t, call{url: "http://x.test/", want: "a"}, call{url: "http://x.test/admin/x", want: "403"}, call{url: "http://x.test/shop", want: "c"})
	})
	t.Run("a protection that cannot apply closes its namespace", func(t *testing.T) {
		f := start(t, login("", "x.test Prefix /oauth2 a"))
		f.store(t, mutual, web)
		f.eventually(t, call{url: "http://other.test/", want: "a"})
		f.check(t,
			call{url: "https://x.test/", want: "500"}, call{url: "http://x.test/", want: "500"},
			call{url: "https://x.test/api", want: "500"}, call{url: "https://x.test/oauth2", want: "b"},
		)
	})
}
