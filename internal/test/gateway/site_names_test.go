//go:build full

package gateway

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestSiteNames checks the aliases of "ecpctl expose", and its sites that are named :PORT.
func TestSiteNames(t *testing.T) {
	proxy := startEdgeProxy(t, "site-names-"+strings.ToLower(rand.Text()), "")
	runOn(t, proxy.name, proxy.envoy, []scenario{{
		name: "aliases and ports",
		documents: httpGateway + `
allowedListeners: {namespaces: {from: Same}}
--- HTTPRoute own
hostnames: [own.test]
rules: [{matches: [{path: {value: /own}}], to: c}]`,
		then: func(t *testing.T, f *fleet) {
			testAliases(t, f)
			testPortSites(t, f)
			testAliasesOfAttachedRoutes(t, f)
			testAliasesKeepPrecedence(t, f)
		},
	}})
}

func testAliases(t *testing.T, f *fleet) {
	login := basicLogin("ann", "one")
	expose := f.siteEditor(t, "shop.test")
	// The test's certificate does not cover the alias.
	expose("a --secret site --alias www.test --force --rate-limit 2/h --basic-auth " + passwordFile(t, "-s"))
	f.eventually(t, call{url: "https://www.test/", from: "127.0.0.9", want: "401"})
	f.check(t,
		call{url: "http://www.test/x", want: "308"},
		call{url: "https://www.test/", header: login, want: "a"},
		call{url: "https://www.test/", header: login, want: "a"},
		call{url: "https://www.test/", header: login, want: "429"},
	)

	// A later route protects only the main name.
	f.change(t, f.update(`
--- HTTPRoute admin
parentRefs: [{kind: ListenerSet, name: shop.test, sectionName: https}]
hostnames: [shop.test]
rules: [{matches: [{path: {value: /admin}}], to: a}]
--- SecurityPolicy admin
target: admin
authorization: {defaultAction: Deny}`))
	f.eventually(t, call{url: "https://www.test/admin", from: "127.0.0.8", header: login, want: "403"})
}

// testAliasesOfAttachedRoutes has a route that is attached to the listeners of the aliases, but whose
// hostnames do not give it the precedence that it has on the main name.
func testAliasesOfAttachedRoutes(t *testing.T, f *fleet) {
	f.siteEditor(t, "app.one.test")("a --no-tls --alias *.one.test,www.two.test --force") // it takes names from the site :80
	f.change(t, f.update(`
--- HTTPRoute app-admin
parentRefs: [{kind: ListenerSet, name: app.one.test}]
hostnames: [app.one.test, "*.two.test"]
rules: [{matches: [{path: {value: /admin}}], to: a}]
--- SecurityPolicy app-admin
target: app-admin
authorization: {defaultAction: Deny}`))
	f.eventually(t, call{url: "http://app.one.test/admin", want: "403"}, call{url: "http://x.one.test/", want: "a"})
	f.eventually(t,
		call{url: "http://x.one.test/admin", want: "403"},
		call{url: "http://www.two.test/admin", want: "403"},
		call{url: "http://www.two.test/", want: "a"},
	)
}

// testAliasesKeepPrecedence has a route that the site's blocked path outranks, and one that puts a part of a
// public path behind the login again.
func testAliasesKeepPrecedence(t *testing.T, f *fleet) {
	f.siteEditor(t, "app.three.test")("a --no-tls --alias www.four.test --force --respond /admin=403 --public /open --basic-auth " +
		passwordFile(t, "-s"))
	f.change(t, f.update(`
--- HTTPRoute wildcard
parentRefs: [{kind: ListenerSet, name: app.three.test}]
hostnames: ["*.three.test"]
rules: [{matches: [{path: {value: /admin/x}}], to: b}]
--- BackendTrafficPolicy wildcard
target: wildcard
timeout: {http: {requestTimeout: 1m}}
--- HTTPRoute secret
parentRefs: [{kind: ListenerSet, name: app.three.test}]
hostnames: [app.three.test]
rules: [{matches: [{path: {value: /open/secret}}], to: a}]`))
	f.eventually(t, call{url: "http://app.three.test/open/secret", want: "401"})
	for _, host := range []string{"app.three.test", "www.four.test"} {
		f.check(t,
			call{url: "http://" + host + "/open", want: "a"},
			call{url: "http://" + host + "/open/secret", want: "401"},
			call{url: "http://" + host + "/admin/x", header: basicLogin("ann", "one"), want: "403"},
		)
	}
}

func testPortSites(t *testing.T, f *fleet) {
	f.siteEditor(t, ":80")("b --allow 127.0.0.7")
	f.siteEditor(t, ":81")("a --gateway default/edge --allow 127.0.0.1")
	f.eventually(t, call{url: "http://shop.test:81/", want: "a"}, call{url: "http://192.0.2.1/", from: "127.0.0.7", want: "b"})
	f.check(t,
		call{url: "http://other.test/", want: "403"},
		call{url: "http://own.test/own", want: "c"},
		call{url: "http://own.test/", from: "127.0.0.7", want: "404"},
		call{url: "http://shop.test/", want: "308"},
		call{url: "http://www.test/", want: "308"},
	)
	var got []string
	for _, s := range must(api.Sites(t.Context(), client.SitesQuery{Fleet: f.name})).Items {
		got = append(got, fmt.Sprint(s.Host, " ", s.Source, " ", s.AliasOf))
	}
	slices.Sort(got)
	want := []string{":80 expose ", ":81 expose ", "own.test documents ", "shop.test expose ", "www.test expose shop.test"}
	if !slices.Equal(got, want) {
		t.Errorf("the sites are %q, want %q", got, want)
	}
	testkit.Eventually(t, "the request is logged", func() error {
		f.send(t.Context(), call{url: "http://shop.test:81/", from: "127.0.0.7"}) // only failures are logged
		log := must(api.RequestLog(t.Context(), f.name, client.RequestLogOptions{Host: ":81"}))
		if !slices.ContainsFunc(log.Items, func(e wire.LoggedRequest) bool { return e.Site == ":81" }) {
			return fmt.Errorf("the log of :81 is %+v", log.Items)
		}
		return nil
	})
}
