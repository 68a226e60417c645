//go:build full

package gateway

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func (policies) Compression() []scenario {
	const all = "[{type: Gzip, gzip: {}}, {type: Brotli, brotli: {}}, {type: Zstd, zstd: {}}]"
	get := func(host, accept, want string) call {
		return call{
			url: "http://" + host + ".test/", header: headers{"Test-Body: 2000", "Accept-Encoding: " + accept},
			want: "a", gotHeader: headers{"Content-Encoding: " + want},
		}
	}
	return []scenario{{
		name: "encodings",
		documents: httpGateway + trafficTo("a", "new", "compressor: "+all) + trafficTo("a", "old", "compression: "+all) +
			trafficTo("a", "gzip", "compression: [{type: Gzip}]") + trafficTo("a", "none", ""),
		calls: []call{
			get("new", "gzip", "gzip"), get("new", "br", "br"), get("new", "gzip;q=0.5, zstd", "zstd"), get("new", "identity", ""),
			get("old", "br", "br"), get("gzip", "zstd, br, gzip", "gzip"), get("gzip", "br", ""), get("none", "gzip", ""),
			{url: "ws://new.test/", header: headers{"Accept-Encoding: gzip"}, want: "a"},
		},
	}}
}

func (policies) ResponseOverride() []scenario {
	fail := func(status, want, body string, header ...string) call {
		return call{url: "http://pages.test/a?b=c", header: headers{"Test-Fail: " + status + " 1"}, want: want, gotBody: body, gotHeader: header}
	}
	large := strings.Repeat("x", 100_000)
	redirect := func(to string) string {
		return trafficTo("a", "bad", "responseOverride: [{match: {statusCodes: [{value: 404}]}, redirect: {"+to+"}}]")
	}
	return []scenario{{
		name: "pages and redirects",
		documents: httpGateway + "--- ConfigMap page\ndata: {response.body: " + large + "}" + trafficTo("a", "pages", `responseOverride:
- match: {statusCodes: [{type: Value, value: 404}, {value: 502}]}
  response: {contentType: "text/html; a=%", body: {type: Inline, inline: "100% %REQ(host)%"}}
- match: {statusCodes: [{type: Range, range: {start: 489, end: 511}}]}
  response: {statusCode: 503, body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}
- match: {statusCodes: [{value: 401}]}
  redirect: {scheme: https, hostname: login.test, port: 8443, statusCode: 301, path: {type: ReplaceFullPath, replaceFullPath: /a%20b}}
- match: {statusCodes: [{value: 403}]}
  redirect: {hostname: other.test}
- match: {statusCodes: [{value: 410}]}
  redirect: {scheme: https}`) +
			trafficTo("a", "local", "circuitBreaker: {maxParallelRequests: 0}\n"+
				"responseOverride: [{match: {statusCodes: [{value: 503}]}, response: {body: {inline: busy}}}]") +
			withRule("filters: [{type: URLRewrite, urlRewrite: {hostname: inner, path: {type: ReplaceFullPath, replaceFullPath: /inner}}}]",
				trafficTo("a", "rewritten", `responseOverride:
- {match: {statusCodes: [{value: 401}]}, redirect: {path: {type: ReplaceFullPath, replaceFullPath: /login}}}
- {match: {statusCodes: [{value: 403}]}, redirect: {hostname: other.test}}`)) + `
--- ClientTrafficPolicy all
clientIPDetection: {customHeader: {name: Real-Ip}} # makes Envoy keep the client's x-envoy-original-path
headers: {lateResponseHeaders: {add: [{name: Late, value: x}, {name: Gone, value: x}], remove: [gone]}}`,
		calls: []call{
			{url: "http://pages.test/", want: "a"},
			{url: "ws://pages.test/", want: "a"},
			fail("404", "404", "100% %REQ(host)%", "Content-Type: text/html; a=%"), fail("502", "502", "100%"),
			fail("488", "488", ""), fail("489", "503", large), fail("495", "503", large), fail("511", "503", large), fail("512", "512", ""),
			fail("401", "301", "", "Location: https://login.test:8443/a%20b"), fail("403", "302", "", "Location: http://other.test/a?b=c"),
			fail("404", "404", "100%", "Late: x", "Gone"),
			{url: "http://local.test/", want: "503", gotBody: "busy", gotHeader: headers{"Late: x"}},
			{url: "http://rewritten.test/a", header: headers{"Test-Fail: 401 1"}, want: "302", gotHeader: headers{"Location: http://rewritten.test/login"}},
			{url: "http://rewritten.test/a?b", header: headers{"Test-Fail: 403 1"}, want: "302", gotHeader: headers{"Location: http://other.test/a?b"}},
			{url: "http://pages.test/a", header: headers{"Test-Fail: 403 1", "X-Envoy-Original-Path: /x"}, want: "302", gotHeader: headers{"Location: http://other.test/a"}},
			{url: "http://pages.test/a", header: headers{"Test-Fail: 410 1", "X-Envoy-Original-Host: x"}, want: "302", gotHeader: headers{"Location: https://pages.test/a"}},
		},
		refused: []refusal{{redirect(""), "same URL"}, {redirect("port: 8080"), "needs a hostname"}},
	}, {
		name:  "password prompt",
		setup: func(t *testing.T, _ *fleet) { putKeyed(t, "page-users", ".htpasswd", htpasswdLine("ann", "one")) },
		documents: httpGateway + routeWith("SecurityPolicy", "prompt", "basicAuth: {users: {name: page-users}}") + `
--- BackendTrafficPolicy prompt
target: prompt
responseOverride: [{match: {statusCodes: [{type: Range, range: {start: 400, end: 499}}]}, response: {body: {inline: sorry}}}]`,
		await: []call{{url: "http://prompt.test/", header: basicLogin("ann", "one"), want: "a"}},
		calls: []call{
			{url: "http://prompt.test/", want: "401", gotHeader: headers{`WWW-Authenticate: Basic realm="Restricted 34e8f6f5"`}},
			{url: "http://prompt.test/page", want: "401", gotHeader: headers{`WWW-Authenticate: Basic realm="Restricted 34e8f6f5"`}},
			{url: "http://prompt.test/", header: basicLogin("ann", "one", "Test-Fail: 401 1"), want: "401", gotBody: "sorry"},
		},
		then: func(t *testing.T, f *fleet) { f.logged(t, "prompt.test", wire.CauseBackendStatus, "") },
	}}
}

func (policies) RequestBuffer() []scenario {
	post := func(host string, size int, want string, header ...string) call {
		return call{url: "http://" + host + ".test/", method: "POST", body: size, header: header, want: want}
	}
	return []scenario{{
		name: "limit",
		documents: httpGateway + trafficTo("a", "small", "requestBuffer: {limit: 1Ki}") +
			trafficTo("a", "large", "requestBuffer: {limit: 3000000}\nretry: {}") + trafficTo("a", "none", ""),
		warnings: []string{"hold each request in memory", "hold each request in memory"},
		calls: []call{
			post("small", 1024, "a"), post("small", 1025, "413"), post("large", 3_000_000, "a"), post("none", 2000, "a"),
			post("small", 1025, "413", "Upgrade: websocket"),
			{url: "http://small.test/", body: 1025, header: headers{"Upgrade: websocket"}, want: "413"},
			{url: "ws://small.test/", want: "a"},
		},
	}}
}

func (policies) HTTPUpgrade() []scenario {
	upgrade := func(host, want string) call {
		return call{url: "http://" + host + ".test/", header: headers{"Connection: Upgrade", "Upgrade: spdy/3.1"}, want: want}
	}
	return []scenario{{
		name: "types",
		documents: httpGateway + trafficTo("a", "both", "httpUpgrade: [{type: SPDY/3.1}, {type: spdy/3.1}, {type: websocket}]") +
			trafficTo("a", "spdy", "httpUpgrade: [{type: spdy/3.1}]") + trafficTo("a", "none", ""),
		calls: []call{
			upgrade("both", "a"), upgrade("spdy", "a"), upgrade("none", "403"),
			{url: "ws://both.test/", want: "a"},
			{url: "ws://spdy.test/", want: "403"},
		},
		refused: []refusal{{trafficTo("a", "bad", "httpUpgrade: [{type: CONNECT}]"), "CONNECT is not supported"}},
	}}
}
