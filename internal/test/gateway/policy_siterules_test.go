//go:build full

package gateway

import (
	"net/http"
	"path/filepath"
	"slices"
	"testing"
)

func (policies) SiteRules() []scenario {
	return []scenario{{
		name: "headers, responses and stripped prefixes", then: testSiteRules, thenOnOldest: true,
		documents: httpGateway + `
allowedListeners: {namespaces: {from: Same}}
metadata: {labels: {ecp.internal/pass-through: "true"}}`,
	}}
}

func testSiteRules(t *testing.T, f *fleet) {
	expose := func(args ...string) {
		t.Helper()
		fixed := []string{"--server", cluster.URLs()[0], "expose", "x.test", "--fleet", f.name, "--strategy", "now"}
		output(t, filepath.Join(bin, "ecpctl"), append(fixed, args...)...)
		f.awaitRevision(t, must(api.GetFleet(t.Context(), f.name)).Revision)
	}
	defer expose("--delete")
	const text = `%REQ(cookie)% 100% {x} $1 "a", b: c=é`
	harmless := unchanged("x.test", "/job/a%2Fb", "//static//a.js", "/cart;id=1", "/assets/a%2Fb//c", "/docs/a%2Fb")
	expose(backends["a"].address, "--no-tls", "--path", "/api=b", "--strip", "/api",
		"--header", "X-Text: "+text, "--header", "Server:", "--header", "Set-Cookie: site=1", "--header", "/api Server: x",
		"--header", "/assets x-text: assets", "--header", "/api/v1 X-Text:",
		"--request-header", "X-Text: "+text, "--request-header", "X-Real-IP: fixed",
		"--respond", "/=302 /app/", "--respond", "/docs=301 /docs/", "--respond", "/old=308 https://y.test/new?a=b")
	own := headers{"Test-Respond: Server: app", "Test-Respond: Set-Cookie: app=1", "Test-Respond: X-Text: app", "X-Real-IP: forged", "Forwarded: a"}
	f.eventually(t, redirect("http://x.test/", "302", "http://x.test/app/"))
	f.check(t, harmless...)
	f.check(t,
		call{
			url: "http://x.test/a", header: own, want: "a", gotHeader: headers{"X-Text: " + text, "Server", "Set-Cookie: app=1,site=1"},
			sawHeader: headers{"X-Text: " + text, "X-Real-IP: fixed", "Forwarded"},
		},
		call{url: "http://x.test/assets/a", want: "a", gotHeader: headers{"X-Text: assets"}},
		call{url: "http://x.test/api", header: own, want: "b", saw: seen{URI: "/"}, gotHeader: headers{"Server: x"}},
		call{url: "http://x.test/api?q", want: "b", saw: seen{URI: "/?q"}},
		call{url: "http://x.test/api/x?q", want: "b", saw: seen{URI: "/x?q"}},
		call{url: "http://x.test/api/a%2Fb//c", want: "b", saw: seen{URI: "/a%2Fb//c"}},
		call{url: "http://x.test/api/v1/x?q", header: own, want: "b", saw: seen{URI: "/v1/x?q"}, gotHeader: headers{"X-Text", "Server: x"}},
		call{url: "http://x.test/docs?q", want: "301", gotHeader: headers{"Location: http://x.test/docs/?q", "X-Text: " + text, "Server"}},
		call{url: "http://x.test/docs", host: "x.test:9999", want: "301", gotHeader: headers{"Location: http://x.test:9999/docs/"}},
		redirect("http://x.test/old?q", "308", "https://y.test/new?a=b"),
	)

	expose("--respond", "/metrics=404", "--header", "/metrics/a X-A: b", "--public", "/metrics/b,/health,/api/open", "--basic-auth-user", "ann",
		"--respond", "/health=200 "+text, "--respond", `/health/json=200 {"a":1}`, "--header", "/health/json Content-Type: application/json",
		"--request-header", "/api Host: api.test", "--request-header", "/admin X-Role: admin")
	f.eventually(t, gets("x.test", "401", "/", "/metrics", "/docs")...)
	f.check(t,
		call{url: "http://x.test/health", want: "200", gotBody: text, gotHeader: headers{"Content-Type: text/plain", "Server"}},
		call{url: "http://x.test/health/json", want: "200", gotBody: `{"a":1}`, gotHeader: headers{"Content-Type: application/json"}},
		call{url: "http://x.test/api/open/x?q", want: "b", saw: seen{URI: "/open/x?q", Host: "api.test"}},
		call{url: "http://x.test/metrics/b", want: "404"},
		call{url: "http://x.test/a", want: "401", gotHeader: headers{"X-Text: " + text}},
	)

	expose("--without", "basic-auth")
	f.eventually(t, call{url: "http://x.test/a", want: "a", saw: seen{Host: "x.test"}})
	f.check(t, slices.Concat(harmless, gets("x.test", "400", "//admin", "/admin%2Fx"), gets("x.test", "a", "/metricsx"))...)
	for _, path := range []string{
		"/metrics", "/metrics/a", "//metrics", "/./metrics", "/%6detrics", "/x/../metrics", "/metrics;x", "/metrics%2Fa", "/%2Fmetrics",
		"/x%2F..%2Fmetrics", "/assets/..;/metrics", "/metrics/a;x", "/metrics//b",
	} {
		if status := f.rawStatus(t, path); status != http.StatusBadRequest && status != http.StatusNotFound {
			t.Errorf("%s got the status %d", path, status)
		}
	}

	expose("--respond", "/=403 closed")
	f.eventually(t, gets("x.test", "403", "/", "/a", "/assets", "/admin")...)
	f.check(t, call{url: "http://x.test/api/v1", want: "b"})
}
