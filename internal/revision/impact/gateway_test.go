package impact

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
)

const (
	plain  = `, tls: {mode: none}`
	secure = `, tls: {secret: cert}`
	fresh  = `new.test targets: ["10.0.0.9:80"]`
)

func jwt(route, issuer string) string {
	return object("SecurityPolicy", route, `targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: `+route+`}],
  jwt: {providers: [{name: p, remoteJWKS: {uri: "https://`+issuer+`/keys"}}]}`)
}

func TestExposedSites(t *testing.T) {
	const (
		https   = `a.test targets: ["https://10.0.0.5:80"]`
		auth    = `a.test forward_auth: "http://10.0.0.7:80/check"`
		port    = "a.test / [B] backend 10.0.0.5:80 -> 10.0.0.5:81"
		added   = "new.test / [] added on port 80: backend 10.0.0.9:80"
		withTLS = "new.test / [] added on port 443: backend 10.0.0.9:80; added on port 80: redirect"
	)
	for _, c := range []struct{ name, before, after, changes, unsafe string }{
		{"nothing", "", "", "", ""},
		{"port", "", `a.test targets: ["10.0.0.5:81"]`, port, ""},
		{"port behind a login", auth, auth + `, targets: ["10.0.0.5:81"]`, port, ""},
		{"port behind TLS", "", `b.test targets: ["10.0.0.6:81"]`, "b.test / [B] backend 10.0.0.6:80 -> 10.0.0.6:81", ""},
		{"more targets", "", `a.test targets: ["10.0.0.5:80", "app:80"]`, "a.test / [B] backend 10.0.0.5:80 -> 10.0.0.5:80,app:80", ""},
		{"service", "", `a.test service: web`, "a.test / [B] backend 10.0.0.5:80 -> web", ""},
		{"to https", "", https, "a.test / [BP] backend 10.0.0.5:80 -> https://10.0.0.5:80; backend TLS added", ""},
		{"to http", https, "", "a.test / [BP] backend https://10.0.0.5:80 -> 10.0.0.5:80; backend TLS removed", ""},
		{"https host", https, `a.test targets: ["https://app:80"]`, "a.test / [BP] backend https://10.0.0.5:80 -> https://app:80; backend TLS changed", ""},
		{"verification", https + ", backend_insecure: true", https, "a.test / [PS] backend verification changed; backend TLS changed", "verification"},
		{"health check", "", `a.test health_check: /up`, "a.test / [L] health check changed; load balancing added", ""},
		{"body limit", "", `a.test max_body: 1MB`, "a.test / [S] body limit added", "body limit"},
		{
			"target with options", "a.test max_body: 1MB, sticky_target: true", `a.test max_body: 1MB, sticky_target: true, targets: ["10.0.0.6:80"]`,
			"a.test / [B] backend 10.0.0.5:80 -> 10.0.0.6:80", "",
		},
		{"listener port", "", `a.test http_port: 81`, "a.test / [O] removed from port 80; added on port 81: backend 10.0.0.5:80", "removes"},
		{"allow list", "", `a.test allow: [10.0.0.0/8]`, "a.test / [S] allow list added (10.0.0.0/8)", "allow list of a.test"},
		{
			"other addresses", `a.test allow: [10.0.0.0/8, 192.0.2.7]`, `a.test allow: [192.0.2.7, "2001:db8::/32"]`,
			"a.test / [S] allow list changed (adds 2001:db8::/32 and removes 10.0.0.0/8)", "allow list of a.test",
		},
		{"allow list removed", `a.test allow: [10.0.0.0/8]`, "", "a.test / [S] allow list removed", "allow list of a.test"},
		{"rate limit", `a.test rate_limit: 9/s`, `a.test rate_limit: 1/s`, "a.test / [S] rate limit changed", "rate limit"},
		{"login added", "", auth, "a.test / [S] login added", "login of a.test"},
		{"login removed", auth, "", "a.test / [S] login removed", "login of a.test"},
		{"auth server", auth, `a.test forward_auth: "http://10.0.0.8:80/check"`, "a.test / [S] login changed", "login of a.test"},
		{"JWKS server", jwt("a.test", "one.test"), jwt("a.test", "two.test"), "a.test / [S] login changed", "login of a.test"},
		{"policy without a route", "", jwt("later", "one.test"), "", "SecurityPolicy/default/later"},
		{"certificate", "", `b.test tls: {secret: other}`, "b.test / [O] certificate changed", "certificate of b.test"},
		{"new site", "", fresh + plain, added, ""},
		{"new site with TLS", "", fresh + secure, withTLS, ""},
		{"new site with ACME", "", fresh + ", tls: {secret: new.test}", withTLS, ""},
		{"new site with a limit", "", fresh + plain + ", rate_limit: 1/s", added, ""},
		{"new site with a login", "", fresh + plain + `, forward_auth: "http://10.0.0.7:80/check"`, added, "SecurityPolicy"},
		{"new port", "", fresh + plain + ", http_port: 81", "new.test / [] added on port 81: backend 10.0.0.9:80", ""},
		{"shadow", "", `x.wild.test targets: ["10.0.0.9:80"]` + plain, "x.wild.test / [] added on port 80: backend 10.0.0.9:80", "from *.wild.test"},
		{"deleted", "", "b.test", "b.test / [deleted] no longer served", "removes"},
		{"renamed", `old.test targets: ["10.0.0.9:80"]` + plain, fresh + plain, added + " | old.test / [] no longer served", "removes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			with := func(step string) *fsm.Revision {
				return revisionOf(t, `a.test targets: ["10.0.0.5:80"]`+plain, `b.test targets: ["10.0.0.6:80"]`+secure,
					`*.wild.test targets: ["10.0.0.4:80"]`+plain, step)
			}
			check(t, Compare(with(c.before), with(c.after)), c.changes, c.unsafe)
		})
	}
	check(t, Compare(nil, revisionOf(t, fresh+secure)), withTLS, "")
}

func ruleFor(path, backend, rest string) string {
	return fmt.Sprintf("{matches: [{path: {value: %s}}], backendRefs: [{name: %s, port: 80}], %s}", path, backend, rest)
}

func httpRoute(name, host string, rules ...string) string {
	return object("HTTPRoute", name, fmt.Sprintf("parentRefs: [{name: gw}], hostnames: [%q], rules: [%s]", host, strings.Join(rules, ", ")))
}

var twoPorts = object("Gateway", "gw", `gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80},
  {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}]`)

func script(code string) string {
	return typed("config.core.v3.TypedExtensionConfig", "name: script, typed_config: "+
		typed("extensions.filters.http.lua.v3.Lua", `default_source_code: {inline_string: "`+code+`"}`))
}

const (
	rewrite   = "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]"
	useScript = "filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: script}}]"
)

func TestHTTPRoutes(t *testing.T) {
	api := func(rest string) string { return ruleFor("/api", "api", rest) }
	header := func(name string) string {
		return "{matches: [{headers: [{name: " + name + ", value: hunter2}]}], backendRefs: [{name: api, port: 80}]},"
	}
	with := func(t *testing.T, rules, code string) *fsm.Revision {
		return revisionOf(t, twoPorts, script(code), httpRoute("a", "a.test", strings.TrimSuffix(rules, ","), ruleFor("/", "web", "")),
			object("HTTPRouteFilter", "down", "directResponse: {statusCode: 503}"))
	}
	const failure = "a.test /api [B] backend api -> error 500 (invalid backend, filter or policy)"
	for _, c := range []struct{ name, before, after, changes, unsafe string }{
		{"rewrite added", api(""), api(rewrite), "a.test /api [R] path rewrite added", ""},
		{"rewrite removed", api(rewrite), api(""), "a.test /api [R] path rewrite removed", ""},
		{"rewrite changed", api(rewrite), api(strings.Replace(rewrite, "/v2", "/", 1)), "a.test /api [R] path rewrite changed", ""},
		{"timeout", api(""), api("timeouts: {request: 1s}"), "a.test /api [T] timeout changed", ""},
		{"weights", api(""), ruleFor("/api", "api, port: 80}, {weight: 3, name: v2", ""), "a.test /api [B] backend api -> api (weight 1), v2 (weight 3)", ""},
		{
			"path", api(""), ruleFor("/apx", "api", ""),
			"a.test /api [] rule removed | a.test /apx [] added on port 443: backend api; added on port 80: backend api", "removes the rule /api",
		},
		{"harmless order", api("") + "," + ruleFor("/app", "app", ""), ruleFor("/app", "app", "") + "," + api(""), "", ""},
		{
			"another winner", header("a") + header("b"), header("b") + header("a"),
			"a.test /, header a (de5c) [O] rule order changed | a.test /, header b (0cd4) [O] rule order changed", "rule order",
		},
		{"invalid backend", api(""), ruleFor("/api", "api, namespace: other", ""), failure, "fails closed"},
		{"missing filter", api(""), api(strings.Replace(useScript, "script", "login", 1)), failure, "fails closed"},
		{"Lua", api(""), api(useScript), "a.test /api [O] filter script added", "filter script"},
		{
			"headers", api(""), api("filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: key, value: hunter2}]}}]"),
			"a.test /api [O] request header filter added", "header",
		},
		{
			"maintenance", api(""),
			"{matches: [{path: {value: /api}}], filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: down}}]}",
			"a.test /api [BO fixed] backend api -> fixed response 503; direct response added", "direct response",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			check(t, Compare(with(t, c.before, "--"), with(t, c.after, "--")), c.changes, c.unsafe)
		})
	}
	check(t, Compare(with(t, api(useScript), "-- 1"), with(t, api(useScript), "-- 2")), "a.test /api [O] filter script changed", "script")

	open := []string{twoPorts, httpRoute("a", "a.test", api(""))}
	invalid := object("SecurityPolicy", "a", "targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a}], basicAuth: {users: {name: missing}}")
	check(t, Compare(revisionOf(t, open...), revisionOf(t, append(open, invalid)...)),
		strings.Replace(failure, "[B]", "[BS] invalid policy added;", 1), "invalid policy")
}

func TestNamesFollowRenumberedRules(t *testing.T) {
	root := ruleFor("/", "web", "")
	d := Compare(revisionOf(t, twoPorts, httpRoute("a", "a.test", root, ruleFor("/api", "web", ""))),
		revisionOf(t, twoPorts, httpRoute("a", "a.test", ruleFor("/api", "typo", ""), root)))
	names := func(i string) *Route {
		return &Route{Stats: []string{"a_test.route.HTTPRoute/default/a/" + i}, Logs: []string{"HTTPRoute/default/a/" + i + "/0"}}
	}
	want := Diff{
		Changes: []Change{{
			Site: "a.test", Rule: "/api", Old: names("1"), New: names("0"), Aspects: Backend, Detail: "backend web -> typo",
			Peers: []Peer{{"a.test", "/", *names("0"), *names("1")}},
		}},
		Renamed: []Change{{Site: "a.test", Rule: "/", Old: names("0"), New: names("1")}},
	}
	if !reflect.DeepEqual(d, want) {
		t.Errorf("got %+v\nwant %+v", d, want)
	}
}

func TestPeersShareAnAddress(t *testing.T) {
	sites := []string{fresh + plain, `same.test targets: ["10.0.0.9:80"]` + secure, `other.test targets: ["10.0.0.9:81"]` + plain}
	d := Compare(revisionOf(t, sites...), revisionOf(t, append(sites, `new.test targets: ["10.0.0.9:81"]`)...))
	if peers := d.Changes[0].Peers; len(peers) != 1 || peers[0].Site != "same.test" {
		t.Errorf("the peers are %+v", peers)
	}
}

func BenchmarkCompare(b *testing.B) {
	var sites, moves []string
	for i := range 1000 {
		sites = append(sites, fmt.Sprintf(`s%d.test targets: ["10.0.0.5:%d"]`, i, 1000+i)+secure)
		moves = append(moves, fmt.Sprintf(`s%d.test targets: ["10.0.0.6:80"]`, i))
	}
	before := revisionOf(b, sites...)
	for _, n := range []int{1, 100} {
		after := revisionOf(b, slices.Concat(sites, moves[:n])...)
		b.Run(fmt.Sprint(n, " of 1000"), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if d := Compare(before, after); len(d.Changes) != n || d.Unsafe != "" {
					b.Fatal(len(d.Changes), d.Unsafe)
				}
			}
		})
	}
}
