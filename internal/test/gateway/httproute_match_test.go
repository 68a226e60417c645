package gateway

import "testing"

func TestHTTPRouteMatches(t *testing.T) { run(t, matchScenarios()) }

func matchScenarios() []scenario {
	const uuid = "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}"
	const id = "0b1e7a52-9c3d-4f60-8a7b-5d2c1e0f9a88"
	return []scenario{{
		name: "paths",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {name: exact, matches: [{path: {type: Exact, value: /cart}}, {path: {type: Exact, value: /dir/}}], to: a}
- {matches: [{path: {type: PathPrefix, value: /api}}, {path: {value: /slash/}}], to: b}
- {matches: [{path: {type: RegularExpression, value: "/item/[0-9]+"}}], to: c}
- {matches: [{path: {value: "/a.b+c(d)*$"}}, {path: {type: Exact, value: "/100%25"}}, {path: {value: "/caf%C3%A9"}}], to: a}
- {matches: [{path: {value: "/%7Euser"}}, {path: {type: Exact, value: "/m;v=1"}}], to: b}`,
		calls: []call{
			{url: "http://x.test/cart", want: "a"},
			{url: "http://x.test/cart?x=1", want: "a", saw: seen{URI: "/cart?x=1"}},
			{url: "http://x.test/cart/", want: "404"},
			{url: "http://x.test/Cart", want: "404"},
			{url: "http://x.test/dir/", want: "a"},
			{url: "http://x.test/dir", want: "404"},
			{url: "http://x.test/api", want: "b"},
			{url: "http://x.test/api/", want: "b"},
			{url: "http://x.test/api/v1", want: "b"},
			{url: "http://x.test/api?x=1", want: "b"},
			{url: "http://x.test/apiary", want: "404"},
			{url: "http://x.test/API", want: "404"},
			{url: "http://x.test/v1/api", want: "404"},
			{url: "http://x.test/slash", want: "b"},
			{url: "http://x.test/slash/x", want: "b"},
			{url: "http://x.test/slashes", want: "404"},
			{url: "http://x.test/item/12?x=y", want: "c"},
			{url: "http://x.test/item/12/more", want: "404"},
			{url: "http://x.test/a.b+c(d)*$/x", want: "a"},
			{url: "http://x.test/axbbc", want: "404"},
			{url: "http://x.test/100%25", want: "a"},
			{url: "http://x.test/caf%C3%A9/menu", want: "a"},
			{url: "http://x.test/%7Euser/x", want: "b"},
			{url: "http://x.test/~user", want: "b"},
			{url: "http://x.test/m;v=1", want: "b"},
		},
	}, {
		name: "headers, query parameters and methods",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {matches: [{path: {value: /h}, headers: [{type: Exact, name: X-Plan, value: gold}, {name: x-zone, value: eu}]}], to: a}
- {matches: [{path: {value: /h}, headers: [{type: RegularExpression, name: X-Plan, value: "tier-[0-9]"}]}], to: b}
- {matches: [{path: {value: /first}, headers: [{name: X-Plan, value: gold}, {name: x-plan, value: ignored}]}], to: a}
- {matches: [{path: {value: /host}, headers: [{name: Host, value: x.test}]}], to: a}
- {matches: [{path: {value: /text}, headers: [{name: X-Text, value: '.* "100%" \d'}]}], to: a}
- {matches: [{path: {value: /q}, queryParams: [{type: Exact, name: sort, value: up}, {name: page, value: "1"}]}], to: a}
- {matches: [{path: {value: /q}, queryParams: [{type: RegularExpression, name: Sort, value: "d.wn"}]}], to: b}
- {matches: [{path: {value: /m}, method: POST}, {path: {value: /m}, method: DELETE}], to: c}
- {matches: [{path: {value: /all}, method: PUT, headers: [{name: A, value: "1"}], queryParams: [{name: b, value: "2"}]}], to: a}
- {matches: [{queryParams: [{name: text, value: a%20b}]}], to: a}
- {matches: [{queryParams: [{name: text, value: c d}]}], to: b}
- {matches: [{method: CONNECT}], to: b}`,
		warnings: []string{"c%20d", "CONNECT"},
		calls: []call{
			{url: "http://x.test/h", header: headers{"x-plan: gold", "X-Zone: eu"}, want: "a"},
			{url: "http://x.test/h", header: headers{"X-Plan: gold"}, want: "404"},
			{url: "http://x.test/h", header: headers{"X-Plan: Gold", "X-Zone: eu"}, want: "404"},
			{url: "http://x.test/h", header: headers{"X-Plan: tier-3"}, want: "b"},
			{url: "http://x.test/h", header: headers{"X-Plan: tier-33"}, want: "404"},
			{url: "http://x.test/first", header: headers{"X-Plan: gold"}, want: "a"},
			{url: "http://x.test/host", want: "a"},
			{url: "http://y.test/host", want: "404"},
			{url: "http://x.test/text", header: headers{`X-Text: .* "100%" \d`}, want: "a"},
			{url: "http://x.test/text", header: headers{`X-Text: x "100%" 1`}, want: "404"},
			{url: "http://x.test/q?page=1&other=x&sort=up", want: "a"},
			{url: "http://x.test/q?sort=up", want: "404"},
			{url: "http://x.test/q?sort=upward&page=1", want: "404"},
			{url: "http://x.test/q?sort=up&sort=no&page=1", want: "a"},
			{url: "http://x.test/q?Sort=down", want: "b"},
			{url: "http://x.test/q?sort=down", want: "404"},
			{url: "http://x.test/?text=a%20b", want: "a"},
			{url: "http://x.test/?text=c%20d", want: "404"},
			{url: "http://x.test/m", method: "POST", want: "c"},
			{url: "http://x.test/m", method: "DELETE", want: "c"},
			{url: "http://x.test/m", method: "HEAD", want: "404"},
			{url: "http://x.test/all?b=2", method: "PUT", header: headers{"A: 1"}, want: "a"},
			{url: "http://x.test/all?b=2", header: headers{"A: 1"}, want: "404"},
			{url: "http://x.test/all", method: "PUT", header: headers{"A: 1"}, want: "404"},
		},
	}, {
		// The rules are listed from the lowest precedence to the highest.
		name: "precedence of matches",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {to: a}
- {matches: [{queryParams: [{name: q, value: "1"}]}], to: b}
- {matches: [{queryParams: [{name: q, value: "1"}, {name: r, value: "1"}]}], to: c}
- {matches: [{headers: [{name: H, value: "1"}]}], to: a}
- {matches: [{headers: [{name: H, value: "1"}, {name: I, value: "1"}]}], to: b}
- {matches: [{method: POST}], to: c}
- {matches: [{path: {value: /p}}], to: a}
- {matches: [{path: {value: /p/longer}}], to: b}
- {matches: [{path: {type: RegularExpression, value: "/p/.*/r.*"}}], to: c}
- {matches: [{path: {type: Exact, value: /p/longer/r}}], to: a}
- {matches: [{path: {type: Exact, value: /p/longer/r}}], to: b}`,
		warnings: []string{"rules[10] HTTPRoute/default/app: this match is unreachable"},
		calls: []call{
			{url: "http://x.test/", want: "a"},
			{url: "http://x.test/?q=1", want: "b"},
			{url: "http://x.test/?q=1&r=1", want: "c"},
			{url: "http://x.test/?q=1&r=1", header: headers{"H: 1"}, want: "a"},
			{url: "http://x.test/?q=1&r=1", header: headers{"H: 1", "I: 1"}, want: "b"},
			{url: "http://x.test/", method: "POST", header: headers{"H: 1", "I: 1"}, want: "c"},
			{url: "http://x.test/p", method: "POST", want: "a"},
			{url: "http://x.test/p/longer", want: "b"},
			{url: "http://x.test/p/longer/regex", want: "c"},
			{url: "http://x.test/p/longer/r", want: "a"},
		},
	}, {
		name: "precedence of routes",
		documents: `
--- Gateway edge
listeners: [{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]
--- HTTPRoute a-new
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
rules: [{matches: [{path: {value: /age}}, {path: {value: /age/longer}}], to: a}]
--- HTTPRoute z-old
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
rules: [{matches: [{path: {value: /age}}], to: b}]
--- HTTPRoute team/a
rules: [{matches: [{path: {value: /namespace}}], to: a}]
--- HTTPRoute second
rules: [{matches: [{path: {value: /name}}, {path: {value: /namespace}}], to: a}]
--- HTTPRoute first
rules: [{matches: [{path: {value: /name}}], to: c}]`,
		warnings: []string{"of HTTPRoute/default/z-old takes", "of HTTPRoute/default/first takes", "of HTTPRoute/default/second takes"},
		calls: []call{
			{url: "http://x.test/age", want: "b"},
			{url: "http://x.test/age/longer", want: "a"},
			{url: "http://x.test/name", want: "c"},
			{url: "http://x.test/namespace", want: "a"},
		},
	}, {
		name: "a host falls back to less specific hostnames",
		documents: httpGateway + `
--- HTTPRoute exact
hostnames: [www.eu.shop.test]
rules: [{matches: [{path: {value: /shared}}], to: a}]
--- HTTPRoute narrow
hostnames: ["*.eu.shop.test"]
rules: [{matches: [{path: {type: Exact, value: /shared/x}}, {path: {value: /narrow}}], to: b}]
--- HTTPRoute wide
hostnames: ["*.shop.test", "*.test"]
rules: [{matches: [{path: {value: /narrow/x}}, {path: {value: /wide}}], to: c}]
--- HTTPRoute any
rules: [{matches: [{path: {value: /wide/x}}, {path: {value: /any}}], to: a}]`,
		calls: []call{
			{url: "http://www.eu.shop.test/shared/x", want: "a"},
			{url: "http://www.eu.shop.test/narrow/x", want: "b"},
			{url: "http://www.eu.shop.test/wide/x", want: "c"},
			{url: "http://www.eu.shop.test/any", want: "a"},
			{url: "http://x.y.eu.shop.test/shared/x", want: "b"},
			{url: "http://eu.shop.test/narrow/x", want: "c"},
			{url: "http://eu.shop.test/shared/x", want: "404"},
			{url: "http://example.invalid/wide/x", want: "a"},
			{url: "http://example.invalid/wide", want: "404"},
			{url: "http://WWW.EU.Shop.Test/shared/x", want: "a"},
			{url: "http://x.test/shared", host: "www.eu.shop.test:1234", want: "a", saw: seen{Host: "www.eu.shop.test:1234"}},
			{url: "http://x.test/narrow", host: "x.eu.shop.test:1234", want: "b"},
		},
	}, {
		name: "hostnames intersect with the listener's",
		documents: `
--- Gateway edge
listeners:
- {name: exact, port: 80, protocol: HTTP, hostname: www.blog.test}
- {name: wide, port: 80, protocol: HTTP, hostname: "*.shop.test"}
--- HTTPRoute wildcard
hostnames: ["*.blog.test"]
rules: [{to: a}]
--- HTTPRoute z-exact
hostnames: [www.blog.test]
rules: [{matches: [{path: {value: /z}}], to: b}]
--- HTTPRoute a-wildcard
hostnames: ["*.blog.test"]
rules: [{matches: [{path: {value: /z/longer}}], to: c}]
--- HTTPRoute some
hostnames: [shop.test, eu.shop.test, "*.us.shop.test", other.test, myshop.test]
rules: [{to: b}]
--- HTTPRoute wider
hostnames: ["*.test"]
rules: [{matches: [{path: {value: /wider}}], to: c}]`,
		warnings: []string{"of HTTPRoute/default/z-exact takes"},
		status: `
			Gateway/edge#exact routes=4
			Gateway/edge#wide routes=2`,
		calls: []call{
			{url: "http://www.blog.test/", want: "a"},
			{url: "http://www.blog.test/z/longer", want: "b"},
			{url: "http://old.blog.test/", want: "404"},
			{url: "http://eu.shop.test/", want: "b"},
			{url: "http://x.us.shop.test/", want: "b"},
			{url: "http://us.shop.test/", want: "404"},
			{url: "http://us.shop.test/wider", want: "c"},
			{url: "http://shop.test/", want: "404"},
			{url: "http://myshop.test/", want: "404"},
			{url: "http://other.test/wider", want: "404"},
		},
	}, {
		name: "patterns beyond Envoy's default program size",
		documents: httpGateway + `
--- HTTPRoute app
rules:
- {matches: [{path: {type: RegularExpression, value: "/orders/` + uuid + `/items/[^/]+"}}], to: a}
- {matches: [{headers: [{type: RegularExpression, name: X-Pair, value: "` + uuid + `,` + uuid + `"}]}], to: b}
- {matches: [{queryParams: [{type: RegularExpression, name: pair, value: "` + uuid + `_` + uuid + `"}]}], to: c}
- {matches: [{path: {type: RegularExpression, value: "/dots/.{12}"}}], to: b}
- {matches: [{path: {type: RegularExpression, value: '/bytes/(\\p|[\x{80}-\x{00ff}]|\377|(?<name>é))'}}], to: b}
- matches: [{path: {value: /a-long-prefix/that-is-rewritten/and-has-more-characters/than-the-default-limit/on-the-size-of-a-program}}]
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
  to: a`,
		calls: []call{
			{url: "http://x.test/orders/" + id + "/items/7", want: "a"},
			{url: "http://x.test/", header: headers{"X-Pair: " + id + "," + id}, want: "b"},
			{url: "http://x.test/?pair=" + id + "_" + id, want: "c"},
			{url: "http://x.test/dots/123456789012", want: "b"},
			{
				url:  "http://x.test/a-long-prefix/that-is-rewritten/and-has-more-characters/than-the-default-limit/on-the-size-of-a-program/x",
				want: "a", saw: seen{URI: "/x"},
			},
		},
	}, {
		name: "an invalid rule does not affect other routes", kubernetes: true,
		documents: httpGateway + services("a", "b") + `
--- HTTPRoute good
rules: [{to: a}]
--- HTTPRoute syntax
hostnames: [syntax.test]
rules: [{matches: [{path: {type: RegularExpression, value: "/(?=x)"}}], to: b}]
--- HTTPRoute partly
hostnames: [partly.test]
rules:
- {matches: [{path: {type: RegularExpression, value: '/.{500}'}}], to: b}
- {matches: [{path: {value: /fine}}], to: b}`,
		status: `
			HTTPRoute/syntax#0 Accepted=False/UnsupportedValue
			HTTPRoute/partly#0 Accepted=True PartiallyInvalid=True/UnsupportedValue`,
		calls: []call{{url: "http://x.test/", want: "a"}, {url: "http://partly.test/fine", want: "b"}},
	}}
}
