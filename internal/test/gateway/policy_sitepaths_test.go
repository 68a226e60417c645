//go:build full

package gateway

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const skipLogin = `metadata: {annotations: {ecp.internal/settings: '{"skipLogin": true}'}}
authorization: {defaultAction: Deny}
`

func (policies) SitePaths() []scenario {
	gateway := httpGateway + "\nallowedListeners: {namespaces: {from: Same}}\n"
	return []scenario{{
		name:  "skipLogin keeps the other settings of the route and the listener",
		setup: func(t *testing.T, f *fleet) { f.serve(t, "login", http.HandlerFunc(httpAuthorizer)) },
		documents: httpGateway + `
--- HTTPRoute app
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: a}, {name: other, matches: [{path: {value: /other}}], to: a}]
--- SecurityPolicy login
extAuth: {http: {path: /check, backendRefs: [{name: login, port: 80}]}}
--- SecurityPolicy claims
target: app
mergeType: StrategicMerge
jwt:
  providers:
  - {name: id, remoteJWKS: {uri: "https://127.0.0.1:1/keys"}, claimToHeaders: [{claim: sub, header: X-Subject}]}
authorization:
  rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.8/32], jwt: {provider: id, scopes: [read]}}}]
--- SecurityPolicy open
` + skipLogin + "target: app#open",
		calls: []call{
			{url: "http://x.test/", from: "127.0.0.8", want: "302"},
			{url: "http://x.test/open", from: "127.0.0.8", header: headers{"X-Subject: ann"}, want: "a", sawHeader: headers{"X-Subject"}},
			{url: "http://x.test/open", from: "127.0.0.9", want: "403"},
		},
		refused: []refusal{
			{"\n--- SecurityPolicy other\n" + skipLogin + "target: app", "skipLogin applies only"},
			{"\n--- SecurityPolicy other\n" + strings.Replace(skipLogin, "Deny", "Allow", 1) + "target: app#other", "skipLogin needs"},
			{"\n--- SecurityPolicy other\n" + skipLogin + "target: app#other\ncors: {}", "skipLogin needs"},
		},
	}, {
		name: "skipLogin with OIDC", newEnvoy: true,
		setup: func(t *testing.T, f *fleet) {
			putClientSecret(t)
			f.serve(t, "tokens", http.HandlerFunc(tokenEndpoint))
		},
		documents: webGateway + `
--- HTTPRoute app
rules: [{to: a}, {name: open, matches: [{path: {value: /open}}], to: a}]
--- SecurityPolicy login
oidc: {` + statedProvider + "}, " + oidcClient + `}
--- SecurityPolicy open
` + skipLogin + "target: app#open",
		await: []call{{url: "https://x.test/", want: "302"}},
		calls: []call{{url: "https://x.test/open", want: "a"}, {url: "https://x.test/open;x", want: "302"}},
	}, {
		name: "another spelling of a public path does not reach a route without its allow list",
		documents: httpGateway + `
--- HTTPRoute rest
rules: [{to: a}]
--- HTTPRoute app
rules: [{name: open, matches: [{path: {value: /open}}], to: a}]
--- SecurityPolicy login
target: app
jwt: {providers: [{name: id, remoteJWKS: {uri: "https://127.0.0.1:1/keys"}}]}
authorization: {rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.8/32]}}]}
--- SecurityPolicy open
` + skipLogin + "target: app#open",
		calls: slices.Concat(gets("x.test", "403", "/open/run", "/open;x/run"), gets("x.test", "a", "/openly")),
	}, {
		name: "paths and public paths", documents: gateway, then: testSitePaths, thenOnOldest: true,
	}, {
		name: "redirect", documents: gateway, then: testSiteRedirect, thenOnOldest: true,
	}}
}

// siteEditor returns a function that runs "ecpctl expose" for a site, and waits for Envoy.
func (f *fleet) siteEditor(t *testing.T, host string) func(args string) {
	return func(args string) {
		t.Helper()
		fixed := []string{"--server", cluster.URLs()[0], "expose", host, "--fleet", f.name, "--strategy", "now"}
		output(t, filepath.Join(bin, "ecpctl"), append(fixed, strings.Fields(args)...)...)
		f.awaitRevision(t, must(api.GetFleet(t.Context(), f.name)).Revision)
	}
}

func testSitePaths(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	f.change(t, f.update(httpGateway+`
allowedListeners: {namespaces: {from: Same}}
metadata: {labels: {ecp.internal/pass-through: "true"}}`))
	expose(backends["a"].address + " --no-tls --path /api=" + backends["b"].address)
	expose("--path /webhooks/git=c")
	expose("--health-check /healthz --auth-url http://" + f.serve(t, "login", http.HandlerFunc(httpAuthorizer)))
	ann := headers{"X-Token: ann", "X-Real-IP: forged"}
	f.eventually(t, gets("x.test", "302", "/", "/api", "/webhooks/git")...)
	f.eventually(t,
		call{url: "http://x.test/api/a%2Fb", header: ann, want: "b", saw: seen{URI: "/api/a%2Fb"}, sawHeader: headers{"X-Real-IP: 127.0.0.1"}},
		call{url: "http://x.test/apis", header: ann, want: "a"},
		// The server would take "admin" for a host, and apply its rule for /health.
		call{url: "http://x.test//admin/health", header: ann, want: "400"},
	)

	expose("--public /webhooks --public /api/status")
	f.eventually(t, slices.Concat(
		unchanged("x.test", "/webhooks", "/webhooks/", "/webhooks/a;b?c=/../", "/webhooks/a%2Fb//c"),
		gets("x.test", "302", "/webhooks;x", "/webhooks%2Fa"), gets("x.test", "b", "/api/status"), gets("x.test", "c", "/webhooks/git/a"),
	)...)
	f.check(t, call{
		url: "http://x.test/webhooks", header: headers{"Remote-User: ann", "Remote_User: ann", "X-Real-IP: forged", "Authorization: Bearer own"},
		want: "a", sawHeader: headers{"Remote-User", "Remote_User", "X-Real-IP: 127.0.0.1", "Authorization: Bearer own"},
	})
	f.check(t, call{url: "http://x.test/job/a%2Fb//c;d", header: ann, want: "a", saw: seen{URI: "/job/a%2Fb//c;d"}})
	f.check(t, forging("http://x.test/webhooks", "Remote.User", "X.Real.IP", "X-Forwarded.Host"))
	for name, config := range f.generated(t, "cluster") {
		if strings.Contains(config, "/healthz") != strings.Contains(name, "gateway/default/x.test/") {
			t.Errorf("only the site's own targets must be checked: %s", config)
		}
	}

	// Unlike an authorization server, a password has no safeguard of its own against hidden dot segments.
	expose("--without auth-url --basic-auth-user ann --hide-credentials")
	f.eventually(t, gets("x.test", "401", "/")...)
	f.check(t,
		call{url: "http://x.test/webhooks", header: headers{"Authorization: Basic YTpi"}, want: "a", sawHeader: headers{"Authorization"}},
		call{url: "http://x.test/webhooks", header: headers{"Authorization: Bearer own"}, want: "a", sawHeader: headers{"Authorization: Bearer own"}})
	for _, rest := range []string{
		"X", ".json", ";x", ";x/y", "%3Bx", "%2Fa", "%20", "/..", "/../a", "/%2e%2E/a", "/.%2e/api", "/..;/a", "/..;x", "/..%3B/a", "/..%2Fa", "/..%5ca",
		`/..\a`, "/..%252Fa", "/%252e%252e/a", "//../../a", "/;/../../a", "/..%00/a", "/git/..;/..;/a", "/../api/status;x", "/../a?/webhooks", "/../Webhooks",
	} {
		if status := f.rawStatus(t, "/webhooks"+rest); status != http.StatusBadRequest && status != http.StatusUnauthorized {
			t.Errorf("/webhooks%s got the status %d", rest, status)
		}
	}

	expose("--allow 127.0.0.8 --rate-limit 1/h --without path=/api")
	f.eventually(t, gets("x.test", "403", "/")...)
	f.check(t, gets("x.test", "403", "/webhooks", "/api/status", "/webhooks/git")...)
	for path, backend := range map[string]string{"/api/status": "a", "/webhooks/git": "c"} {
		f.check(t, call{url: "http://x.test" + path, from: "127.0.0.8", want: backend}, call{url: "http://x.test" + path, from: "127.0.0.8", want: "429"})
	}
	expose("--without allow,rate-limit,public=/webhooks")
	f.eventually(t, append(gets("x.test", "401", "/webhooks", "/webhooks/git"), gets("x.test", "a", "/api/status")...)...)
}

func testSiteRedirect(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "shop.test")
	defer expose("--delete")
	expose("--redirect https://example.test --secret site")
	f.eventually(t,
		redirect("https://shop.test/a/b?c=d", "308", "https://example.test/a/b?c=d"), redirect("http://shop.test/a?b", "308", "https://shop.test/a?b"))
	expose("a --secret site --path /api=b --public /open")
	expose("--redirect http://example.test:8080/blog/")
	f.eventually(t,
		redirect("https://shop.test/a?b", "308", "http://example.test:8080/blog/a?b"),
		redirect("https://shop.test/open/a", "308", "http://example.test:8080/blog/open/a"),
		redirect("http://shop.test/api", "308", "https://shop.test/api"), call{url: "https://shop.test/api", want: "b"})
	expose("--without redirect")
	f.eventually(t, call{url: "https://shop.test/", want: "a"}, call{url: "https://shop.test/open", want: "a"})
}
