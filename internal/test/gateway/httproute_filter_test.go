package gateway

import "testing"

func TestHTTPRouteFilters(t *testing.T) { run(t, filterScenarios()) }

func redirect(url, status, location string) call {
	return call{url: url, want: status, gotHeader: headers{"Location: " + location}}
}

const redirectToHTTPS = `
--- HTTPRoute app
hostnames: [a.test, b.test, "*.wild.test"]
rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]`

// forwardedPortCalls are requests for redirectToHTTPS that have come through another port.
func forwardedPortCalls() (calls []call) {
	for host, location := range map[string]string{
		"a.test:8080": "a.test", "b.test:8080": "b.test", "a.test:80": "a.test", "x.wild.test": "x.wild.test", "x.wild.test:8080": "x.wild.test:443",
	} {
		calls = append(calls, call{url: "http://a.test/x?y", host: host, want: "302", gotHeader: headers{"Location: https://" + location + "/x?y"}})
	}
	return calls
}

func rewrite(path, uri string) call {
	return call{url: "http://x.test" + path, want: "a", saw: seen{URI: uri}}
}

func preflight(path, origin, want string, response ...string) call {
	return call{
		url: "http://x.test" + path, method: "OPTIONS", want: want, gotHeader: response,
		header: headers{"Origin: " + origin, "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: x-one,x-two"},
	}
}

func filterScenarios() []scenario {
	const text = `100% %PROTOCOL% %% %REQ(x)% "q" \1 $1 {a}`
	const allowOrigin = "Access-Control-Allow-Origin"
	return []scenario{{
		name: "header modifiers",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- to: a
  filters:
  - type: RequestHeaderModifier
    requestHeaderModifier:
      set: [{name: X-Set, value: new}, {name: x-text, value: '` + text + `'}, {name: User-Agent, value: gateway}]
      add: [{name: x-ADD, value: added}, {name: X-Fresh, value: "1,2"}]
      remove: [x-remove]
  - type: ResponseHeaderModifier
    responseHeaderModifier:
      set: [{name: X-Set, value: out}, {name: X-Text, value: '` + text + `'}]
      add: [{name: X-Add, value: more}]
      remove: [X-REMOVE]
- matches: [{path: {value: /first}}]
  to: a
  filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Set, value: first}, {name: x-set, value: second}]}}]
- matches: [{path: {value: /server}}]
  to: a
  filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Server, value: shop}]}}]
- matches: [{path: {value: /anonymous}}]
  to: a
  filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {remove: [Server]}}]
- matches: [{path: {value: /proto}}]
  to: a
  filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Forwarded-Proto, value: https}]}}]
- matches: [{path: {value: /redirect}}]
  filters:
  - {type: RequestRedirect, requestRedirect: {hostname: y.test}}
  - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Cache-Control, value: no-store}]}}`,
		calls: []call{
			{
				url: "http://x.test/", want: "a",
				sawHeader: headers{"X-Set: new", "X-Add: added", "X-Fresh: 1,2", "X-Text: " + text, "User-Agent: gateway"},
				gotHeader: headers{"X-Set: out", "X-Add: more", "X-Text: " + text},
			},
			{
				url: "http://x.test/", want: "a",
				header: headers{
					"X-Set: 1", "X-Set: 2", "X-Add: own", "X-Remove: 1", "X-Remove: 2", "X-Keep: 1",
					"Test-Respond: X-Set: 1", "Test-Respond: X-Add: own", "Test-Respond: X-Remove: 1", "Test-Respond: X-Keep: 1",
				},
				sawHeader: headers{"X-Set: new", "X-Add: own,added", "X-Remove", "X-Keep: 1"},
				gotHeader: headers{"X-Set: out", "X-Add: own,more", "X-Remove", "X-Keep: 1"},
			},
			{url: "http://x.test/first", want: "a", sawHeader: headers{"X-Set: first"}},
			{url: "http://x.test/server", want: "a", gotHeader: headers{"Server: shop"}},
			{url: "http://x.test/anonymous", header: headers{"Test-Respond: Server: a"}, want: "a", gotHeader: headers{"Server"}},
			{url: "http://x.test/proto", want: "a", sawHeader: headers{"X-Forwarded-Proto: https"}},
			{url: "http://x.test/redirect", want: "302", gotHeader: headers{"Cache-Control: no-store"}},
		},
	}, {
		name: "a redirect for known hostnames drops the port", documents: httpGateway + redirectToHTTPS, calls: forwardedPortCalls(),
	}, {
		name: "redirects",
		documents: `
--- Gateway edge
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: alt, port: 8080, protocol: HTTP}
- {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
- {name: alt-https, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
--- HTTPRoute app
rules:
- {matches: [{path: {value: /host}}], filters: [{type: RequestRedirect, requestRedirect: {hostname: y.test}}]}
- {matches: [{path: {value: /same}}], filters: [{type: RequestRedirect, requestRedirect: {statusCode: 303}}]}
- {matches: [{path: {value: /https}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 308}}]}
- {matches: [{path: {value: /http}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: http, statusCode: 307}}]}
- {matches: [{path: {value: /port}}], filters: [{type: RequestRedirect, requestRedirect: {port: 81, statusCode: 301}}]}
- {matches: [{path: {value: /80}}], filters: [{type: RequestRedirect, requestRedirect: {port: 80, hostname: y.test}}]}
- {matches: [{path: {value: /443}}], filters: [{type: RequestRedirect, requestRedirect: {scheme: https, port: 443, hostname: y.test}}]}
- matches: [{path: {value: /full}}]
  filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /new%20$1}}}]
- matches: [{path: {value: /prefix}}]
  filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
- matches: [{path: {value: /strip/}}]
  filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]`,
		calls: []call{
			redirect("http://x.test/host/a?b=c", "302", "http://y.test/host/a?b=c"),
			redirect("http://x.test:8080/host", "302", "http://y.test:8080/host"),
			redirect("https://x.test/host", "302", "https://y.test/host"),
			redirect("https://x.test:8443/host", "302", "https://y.test:8443/host"),
			redirect("http://x.test/same", "303", "http://x.test/same"),
			redirect("http://x.test:8080/same", "303", "http://x.test:8080/same"),
			redirect("http://x.test/https?a=b", "308", "https://x.test/https?a=b"),
			redirect("https://x.test/http", "307", "http://x.test/http"),
			// Envoy can replace the port in the Host header, but not remove it.
			redirect("http://x.test:8080/https", "308", "https://x.test:443/https"),
			redirect("https://x.test:8443/http", "307", "http://x.test:80/http"),
			redirect("http://x.test:8080/port", "301", "http://x.test:81/port"),
			redirect("http://x.test:8080/80", "302", "http://y.test/80"),
			redirect("https://x.test/80", "302", "https://y.test:80/80"),
			redirect("http://x.test:8080/443", "302", "https://y.test/443"),
			redirect("http://x.test/full/a?b=c", "302", "http://x.test/new%20$1?b=c"),
			redirect("http://x.test/prefix", "302", "http://x.test/new"),
			redirect("http://x.test/prefix/a?b=c", "302", "http://x.test/new/a?b=c"),
			redirect("http://x.test/strip", "302", "http://x.test/"),
			redirect("http://x.test/strip?b=c", "302", "http://x.test/?b=c"),
			redirect("http://x.test/strip/a", "302", "http://x.test/a"),
		},
	}, {
		name: "rewrites",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {matches: [{path: {value: /host}}], to: a, filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}]}
- matches: [{path: {value: /full}}, {path: {type: Exact, value: /exact}}, {path: {type: RegularExpression, value: /re.*}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test, path: {type: ReplaceFullPath, replaceFullPath: /new}}}]
- matches: [{path: {value: /plain}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
- matches: [{path: {value: /slashes/}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new/}}}]
- matches: [{path: {value: /root}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
- matches: [{path: {value: /empty}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: ""}}}]
- matches: [{path: {value: "/v1.0+(x)"}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
- matches: [{path: {value: /text}}]
  to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: '/$1/\1/%25/(.*)'}}}]
- to: a
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /base}}}]`,
		calls: []call{
			{url: "http://x.test/host/a", want: "a", saw: seen{Host: "inner.test", URI: "/host/a"}},
			{url: "http://x.test/full/a?b=c", want: "a", saw: seen{Host: "inner.test", URI: "/new?b=c"}},
			rewrite("/exact", "/new"),
			rewrite("/regex/a", "/new"),
			rewrite("/plain", "/new"),
			rewrite("/plain/", "/new/"),
			rewrite("/plain/plain?b=/plain", "/new/plain?b=/plain"),
			rewrite("/slashes/a", "/new/a"),
			rewrite("/slashes", "/new"),
			rewrite("/root", "/"),
			rewrite("/root/", "/"),
			rewrite("/root?b=c", "/?b=c"),
			rewrite("/root/root/a", "/root/a"),
			rewrite("/empty", "/"),
			rewrite("/empty/a", "/a"),
			rewrite("/v1.0+(x)/a", "/a"),
			rewrite("/text/a", `/$1/\1/%25/(.*)`),
			rewrite("/other/a", "/base/other/a"),
			rewrite("/", "/base/"),
		},
	}, {
		name: "mirrors",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- to: a
  filters:
  - {type: RequestMirror, requestMirror: {backendRef: {group: "", kind: Service, name: b, namespace: default, port: 80}}}
  - {type: RequestMirror, requestMirror: {backendRef: {name: c, port: 80}, percent: 25}}
- matches: [{path: {value: /fraction}}]
  to: a
  filters:
  - {type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}, fraction: {numerator: 2, denominator: 3}}}
  - {type: RequestMirror, requestMirror: {backendRef: {name: c, port: 80}, percent: 0}}`,
		then: func(t *testing.T, f *fleet) {
			f.checkMirror(t, call{url: "http://x.test/", want: "a"}, map[string]int{"b": 100, "c": 25})
			f.checkMirror(t, call{url: "http://x.test/fraction", want: "a"}, map[string]int{"b": 67, "c": 0})
		},
	}, {
		name: "CORS",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- matches: [{path: {value: /listed}}]
  to: a
  filters:
  - type: CORS
    cors:
      allowOrigins: ["https://app.test", "https://*.shop.test", "http://dev.test:3000", "https://port.test:443"]
      allowMethods: [GET, PUT]
      allowHeaders: [x-one, x-two]
      exposeHeaders: [x-three, x-four]
      allowCredentials: true
      maxAge: 600
- matches: [{path: {value: /open}}]
  to: a
  filters: [{type: CORS, cors: {allowOrigins: ["*"], allowMethods: [PUT], exposeHeaders: ["*"]}}]
- matches: [{path: {value: /credentials}}]
  to: a
  filters: [{type: CORS, cors: {allowOrigins: ["*"], allowMethods: ["*"], allowHeaders: ["*"], allowCredentials: true}}]
- matches: [{path: {value: /scheme}}]
  to: a
  filters: [{type: CORS, cors: {allowOrigins: ["https://*"]}}]
- matches: [{path: {value: /redirect}}]
  filters: [{type: CORS, cors: {allowOrigins: ["*"]}}, {type: RequestRedirect, requestRedirect: {hostname: y.test}}]
- to: b`,
		warnings: []string{"no effect on a redirect"},
		calls: []call{
			preflight("/listed", "https://app.test", "200", allowOrigin+": https://app.test",
				"Access-Control-Allow-Methods: GET, PUT", "Access-Control-Allow-Headers: x-one, x-two",
				"Access-Control-Expose-Headers: x-three, x-four", "Access-Control-Allow-Credentials: true",
				"Access-Control-Max-Age: 600"),
			preflight("/listed", "https://a.b.shop.test", "200", allowOrigin+": https://a.b.shop.test"),
			preflight("/listed", "http://dev.test:3000", "200", allowOrigin+": http://dev.test:3000"),
			preflight("/listed", "https://port.test", "200", allowOrigin+": https://port.test"),
			preflight("/listed", "https://shop.test", "200", allowOrigin),
			preflight("/listed", "https://a.shopxtest", "200", allowOrigin),
			preflight("/listed", "https://a.shop.test.example", "200", allowOrigin),
			preflight("/listed", "https://a.shop.test:444", "200", allowOrigin),
			preflight("/listed", "http://app.test", "200", allowOrigin),
			preflight("/open", "https://any.test:1234", "200", allowOrigin+": https://any.test:1234",
				"Access-Control-Allow-Methods: PUT", "Access-Control-Allow-Credentials", "Access-Control-Max-Age: 5"),
			preflight("/credentials", "https://any.test", "200", allowOrigin+": https://any.test",
				"Access-Control-Allow-Methods: PUT", "Access-Control-Allow-Headers: x-one,x-two"),
			preflight("/scheme", "https://any.test", "200", allowOrigin+": https://any.test"),
			preflight("/scheme", "http://any.test", "200", allowOrigin),
			preflight("/none", "https://app.test", "b", allowOrigin),
			{
				url: "http://x.test/listed", header: headers{"Origin: https://app.test"}, want: "a",
				gotHeader: headers{
					allowOrigin + ": https://app.test", "Access-Control-Allow-Credentials: true",
					"Access-Control-Expose-Headers: x-three, x-four",
				},
			},
			{url: "http://x.test/listed", header: headers{"Origin: https://other.test"}, want: "a", gotHeader: headers{allowOrigin}},
		},
	}, {
		name: "filters of a backend",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- matches: [{path: {value: /headers}}]
  filters:
  - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Rule, value: rule}, {name: X-Both, value: rule}]}}
  backendRefs:
  - name: a
    port: 80
    filters:
    - type: RequestHeaderModifier
      requestHeaderModifier: {set: [{name: X-Both, value: 100%}], add: [{name: X-Add, value: a}], remove: [X-Remove]}
    - {type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: X-From, value: a}]}}
- matches: [{path: {value: /split}}]
  backendRefs:
  - name: a
    port: 80
    filters:
    - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-For, value: a}]}}
    - {type: URLRewrite, urlRewrite: {hostname: a.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /a}}}
    - {type: CORS, cors: {allowOrigins: ["*"]}}
  - {name: b, port: 80, weight: 2}
  - {name: c, port: 80, filters: [{type: RequestRedirect, requestRedirect: {hostname: c.test}}]}
- matches: [{path: {value: /mirror}}]
  backendRefs:
  - {name: a, port: 80, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}, percent: 50}}]}
  - {name: a, port: 80, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: c, port: 80}, percent: 50}}]}`,
		calls: []call{{
			url: "http://x.test/headers", header: headers{"X-Add: own", "X-Remove: 1"}, want: "a",
			sawHeader: headers{"X-Rule: rule", "X-Both: 100%", "X-Add: own,a", "X-Remove"}, gotHeader: headers{"X-From: a"},
		}},
		then: func(t *testing.T, f *fleet) {
			want := map[string]int{"a a.test/a/x a https://app.test": 25, "b x.test/split/x  ": 50, "302   ": 25}
			checkShares(t, "/split", want, func() string {
				r := f.send(t.Context(), call{url: "http://x.test/split/x", header: headers{"Origin: https://app.test"}})
				s := seenIn(r.header)
				return r.outcome + " " + s.Host + s.URI + " " + s.Header.Get("X-For") + " " + r.header.Get(allowOrigin)
			})
			f.checkMirror(t, call{url: "http://x.test/mirror", want: "a"}, map[string]int{"b": 25, "c": 25})
		},
	}}
}
