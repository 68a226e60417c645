package explain

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestAgreesWithEnvoyOnRawResources(t *testing.T) {
	t.Parallel()
	outcomes := compareSeeds(t, 50, 1, func(seed uint64, ports []int) scenario {
		g := newGenerator(seed)
		listener, secure := g.listener(ports[0])
		s := scenario{seed: seed, source: listener}
		s.fleet = fleetOf(t, decodeResources(t, listener, edsCluster("a"), edsCluster("b"), edsCluster("c"), edsCluster("empty")))
		for range 40 {
			s.requests = append(s.requests, g.request(secure != g.chance(5), ports[0]))
		}
		return s
	})
	for _, outcome := range []string{wire.ExplainRedirect, wire.ExplainRespond, wire.ExplainNoListener, wire.ExplainNoRoute} {
		if outcomes[outcome] == 0 {
			t.Errorf("no request had the outcome %s", outcome)
		}
	}
	if unknown, forwarded := outcomes[wire.ExplainUnknown], outcomes[wire.ExplainForward]; unknown*5 > forwarded {
		t.Errorf("%d outcomes are unknown, and only %d requests are forwarded", unknown, forwarded)
	}
}

// generator makes configurations and requests from a small vocabulary, so that they often match.
type generator struct {
	*rand.Rand
	names int
}

func newGenerator(seed uint64) *generator { return &generator{Rand: rand.New(rand.NewPCG(seed, 0))} }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) pick(options ...string) string { return options[g.IntN(len(options))] }

// maybe returns one of the options followed by a comma, or nothing.
func (g *generator) maybe(percent int, options ...string) string {
	if g.chance(percent) {
		return g.pick(options...) + ", "
	}
	return ""
}

// some returns between least and most distinct options.
func (g *generator) some(least, most int, options ...string) []string {
	g.Shuffle(len(options), func(i, j int) { options[i], options[j] = options[j], options[i] })
	return options[:least+g.IntN(most-least+1)]
}

// repeat joins between least and most results of item.
func (g *generator) repeat(least, most int, item func() string) string {
	items := make([]string, least+g.IntN(most-least+1))
	for i := range items {
		items[i] = item()
	}
	return strings.Join(items, ", ")
}

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func (g *generator) hostname() string {
	return g.pick("shop.test", "shop.test", "SHOP.test", "a.shop.test", "b.a.shop.test", "blog.test", "shop.example", "other")
}

func (g *generator) request(secure bool, port int) wire.ExplainRequest {
	path := ""
	for range 1 + g.IntN(3) {
		if g.chance(85) {
			path += "/" + g.pick("api", "api", "api", "v1", "v1", "web", "API", "apis", "12", "")
		} else {
			path += "/" + g.pick("..", ".", "%2e%2E", "a%2Fb", "%5c", `a\b`, "%61pi", "api;v=1", "a|b", "%20", "*", "x.png", "100%", "%00")
		}
	}
	if g.chance(40) {
		path += "?" + g.pick("q=one", "q=ONE", "q", "q=", "q=two&q=one", "r=1&q=one", "q=%6fne", "r=/../a//b", "", "q=a=b")
	}
	scheme := "http"
	if secure {
		scheme = "https"
	}
	in := wire.ExplainRequest{
		URL:    fmt.Sprintf("%s://%s:%d%s", scheme, g.hostname(), port, path),
		Method: g.pick("GET", "GET", "GET", "POST", "OPTIONS"), Headers: map[string]string{},
	}
	set := func(percent int, name string, values ...string) {
		if g.chance(percent) {
			in.Headers[name] = g.pick(values...)
		}
	}
	set(60, "host", g.hostname()+g.pick("", "", "", "", ":80", ":443", ".", ".:80"))
	set(60, "x-a", "one", "one", "ONE", "two", "one,two", "", "5", "+5", "-1", "10")
	set(30, "x-b", "one", "a", "b", "nowhere")
	set(5, "x_c", "one")
	set(15, "cookie", "c=one", `d=1; c="one"`, "c=two; c=one", "c")
	set(10, "content-type", "application/grpc", "application/grpc+proto", "application/grpc-web")
	set(5, "x-forwarded-proto", "http", "https")
	if in.Method == http.MethodOptions {
		set(90, "origin", "https://one.test", "https://two.test")
		set(90, "access-control-request-method", "PUT")
	} else if in.Method == http.MethodGet && g.chance(5) {
		in.Headers["connection"], in.Headers["upgrade"] = "Upgrade", "websocket"
	}
	return in
}

// listener returns a listener, and whether it is meant for TLS.
func (g *generator) listener(port int) (string, bool) {
	secure, fields := g.chance(30), ""
	matches := []string{""}
	if secure {
		if g.chance(95) {
			fields = tlsInspector
		}
		matches = g.some(2, 4, "", "server_names: [shop.test, Blog.test]", `server_names: ["*.shop.test"]`, `server_names: ["*.test"]`,
			"server_names: [a.shop.test], transport_protocol: raw_buffer", "transport_protocol: tls",
			"server_names: [shop.example], application_protocols: [h2, http/1.1]", "destination_port: 1",
			"server_names: [other], application_protocols: [acme-tls/1]")
	} else if g.chance(10) {
		fields = "listener_filters: [" + filter("http", "listener.http_inspector.v3.HttpInspector", "") + "], "
		matches = g.some(1, 3, "", "application_protocols: [h2c, http/1.1]", fmt.Sprint("destination_port: ", port), "transport_protocol: tls")
	}
	chain := func() string {
		socket := ""
		if secure && g.chance(85) {
			socket = terminateTLS
		}
		if g.chance(10) || secure && socket == "" && g.chance(70) {
			return socket + tcpProxy(g.pick("cluster: a", "cluster: b", "cluster: empty", "cluster: nowhere",
				"weighted_clusters: {clusters: [{name: b, weight: 1}, {name: c, weight: 2}]}"))
		}
		return socket + g.manager(port)
	}
	var chains []string
	for _, match := range matches {
		chains = append(chains, fmt.Sprintf("{filter_chain_match: {%s}, %s}", match, chain()))
	}
	if len(matches) > 1 && g.chance(30) {
		fields += "default_filter_chain: {" + chain() + "}, "
	}
	return listenerAt(fmt.Sprint("l", port), "127.0.0.1", port, fields+"filter_chains: ["+strings.Join(chains, ", ")+"]"), secure
}

func (g *generator) manager(port int) string {
	domains := g.some(1, 4, "shop.test", "*.shop.test", "*.test", "shop.*", "s*", "*p.test", "Blog.Test", fmt.Sprint("shop.test:", port), "*:80")
	if g.chance(75) {
		domains = append(domains, "*")
	}
	var hosts []string
	for _, domain := range domains {
		hosts = append(hosts, fmt.Sprintf(`{name: %s, domains: ["%s"], %s%sroutes: [%s]}`,
			g.name("h"), domain, g.maybe(5, "require_tls: ALL"), g.cors(), g.repeat(2, 8, g.route)))
	}
	health := filter("health", "http.health_check.v3.HealthCheck",
		`pass_through_mode: false, headers: [{name: ":path", string_match: {exact: /web}}]`)
	return manager(g.maybe(50, "normalize_path: true") + g.maybe(50, "merge_slashes: true") +
		g.maybe(50, "path_with_escaped_slashes_action: "+g.pick("KEEP_UNCHANGED", "REJECT_REQUEST", "UNESCAPE_AND_REDIRECT", "UNESCAPE_AND_FORWARD")) +
		g.maybe(50, "strip_any_host_port: true", "strip_matching_host_port: true") + g.maybe(30, "strip_trailing_host_dot: true") +
		g.maybe(50, "use_remote_address: true") + g.maybe(20, "xff_num_trusted_hops: 1") +
		g.maybe(5, "scheme_header_transformation: {scheme_to_overwrite: https}") +
		g.maybe(50, "upgrade_configs: [{upgrade_type: websocket}]", "upgrade_configs: [{upgrade_type: websocket, enabled: false}]") +
		g.maybe(50, "common_http_protocol_options: {headers_with_underscores_action: "+g.pick("REJECT_REQUEST", "DROP_HEADER")+"}") +
		"http_filters: [" + g.maybe(20, health) + g.maybe(80, cors, "{disabled: true, "+cors[1:]) + router + "], " +
		"route_config: {" + g.maybe(30, "ignore_port_in_host_matching: true") + g.maybe(15, "ignore_path_parameters_in_path_matching: true") +
		g.cors() + "virtual_hosts: [" + strings.Join(hosts, ", ") + "]}")
}

func (g *generator) cors() string {
	policy := typed("extensions.filters.http.cors.v3.CorsPolicy", g.maybe(40, "forward_not_matching_preflights: false")+
		g.maybe(80, "allow_origin_string_match: ["+g.pick(`{exact: "https://one.test"}`, `{exact: "*"}`, `{suffix: two.test}`)+"]"))
	return g.maybe(25, "typed_per_filter_config: {cors: "+g.pick(policy, policy, policy,
		typed("config.route.v3.FilterConfig", "disabled: true"), typed("config.route.v3.FilterConfig", "config: "+policy))+"}")
}

func (g *generator) stringMatcher() string {
	return "{" + g.maybe(30, "ignore_case: true") + g.pick("exact: one", "exact: one", `exact: ""`, "prefix: O", "suffix: two", "contains: ne") + "}"
}

func (g *generator) headerMatcher() string {
	if g.chance(25) {
		return g.pick(`{name: ":method", string_match: {exact: POST}}`, `{name: ":authority", string_match: {suffix: .test}}`,
			`{name: host, string_match: {exact: shop.test}}`, `{name: ":path", string_match: {contains: "q="}}`,
			`{name: upgrade, string_match: {exact: websocket}}`, `{name: x-forwarded-proto, string_match: {exact: https}}`, `{name: ":scheme", string_match: {exact: http}}`)
	}
	return "{name: " + g.pick("x-a", "x-a", "X-A", "x-b", "x_c") + ", " + g.maybe(30, "invert_match: true") +
		g.maybe(20, "treat_missing_header_as_empty: true") + g.pick("", "present_match: true", "present_match: false",
		"string_match: "+g.stringMatcher(), "string_match: "+g.stringMatcher(), `string_match: {safe_regex: {regex: "o.e|"}}`,
		"range_match: {start: -1, end: 10}", "exact_match: one", `exact_match: ""`, "prefix_match: o", "suffix_match: e",
		"contains_match: w", `safe_regex_match: {regex: '\d+'}`) + "}"
}

func (g *generator) route() string {
	path := g.pick("prefix: /", "prefix: /", `prefix: ""`, "prefix: /api", "prefix: /api/", `prefix: "/api?q"`, "path: /api", "path: /api/v1", "path: /",
		"path_separated_prefix: /api", "path_separated_prefix: /v1/api", `safe_regex: {regex: '/[a-z]+/(v1|\d+)'}`,
		`safe_regex: {regex: '(?i)/api.*'}`, `safe_regex: {regex: '/api|/web'}`, "connect_matcher: {}", "template")
	rewrite := g.maybe(40, "prefix_rewrite: /", "prefix_rewrite: /new", "prefix_rewrite: /new/",
		`regex_rewrite: {pattern: {regex: '^/api(/|$)'}, substitution: /}`, `regex_rewrite: {pattern: {regex: 'i*'}, substitution: /$1}`,
		`regex_rewrite: {pattern: {regex: '/([^/]+)/(v1)?'}, substitution: '/\2-\1\0'}`)
	routeRewrite := rewrite
	if path == "template" {
		path = "path_match_policy: {name: t, typed_config: " + typed("extensions.path.match.uri_template.v3.UriTemplateMatchConfig",
			"path_template: '"+g.pick("/{x}", "/api/{x=**}", "/*/{x=v1/*}", "/{x=*}/**", "/{x=**}.png")+"'") + "}"
		rewrite, routeRewrite = "", g.maybe(60, "path_rewrite_policy: {name: t, typed_config: "+
			typed("extensions.path.rewrite.uri_template.v3.UriTemplateRewriteConfig", "path_template_rewrite: '/new/{x}'")+"}")
	}
	match := path + ", " + g.maybe(20, "case_sensitive: false") + g.maybe(45, "headers: ["+g.repeat(1, 2, g.headerMatcher)+"]") +
		g.maybe(20, "query_parameters: [{name: q, "+g.pick("", "present_match: true", "present_match: false", "string_match: "+g.stringMatcher())+"}]") +
		g.maybe(8, "cookies: [{name: c, "+g.maybe(40, "invert_match: true")+"string_match: "+g.stringMatcher()+"}]") + g.maybe(5, "grpc: {}")
	forward := "route: {" + routeRewrite + g.maybe(10, "cluster_not_found_response_code: NOT_FOUND") +
		g.maybe(20, "upgrade_configs: [{upgrade_type: websocket, enabled: "+g.pick("true", "false")+"}]") +
		g.pick("cluster: a", "cluster: b", "cluster: c", g.pick("cluster: empty", "cluster: nowhere", "cluster_header: x-b"),
			"weighted_clusters: {clusters: [{name: a, weight: 0}, {name: b, weight: 1}, {name: c, weight: 3}]}") + "}"
	if g.chance(5) {
		return fmt.Sprintf("{name: %s, match: {%sruntime_fraction: {default_value: {numerator: %s}}}, direct_response: {status: 500}}, {name: %s, match: {%s}, %s}",
			g.name("r"), match, g.pick("0", "50", "100"), g.name("r"), match, forward)
	}
	redirect := "redirect: {" + g.pick(rewrite, rewrite, "path_redirect: /to, ", `path_redirect: "/to?a=b", `, "path_redirect: to, ") +
		g.maybe(50, "https_redirect: true", "scheme_redirect: http", "scheme_redirect: https") + g.maybe(30, "host_redirect: to.test") +
		g.maybe(30, "port_redirect: 443", "port_redirect: 8080") + g.maybe(30, "strip_query: true") +
		g.maybe(50, "response_code: "+g.pick("FOUND", "SEE_OTHER", "TEMPORARY_REDIRECT", "PERMANENT_REDIRECT")) + "}"
	return fmt.Sprintf("{name: %s, match: {%s}, %s%s}", g.name("r"), match, g.cors(),
		g.pick(forward, forward, forward, redirect, "direct_response: {status: "+g.pick("200", "404", "503")+"}"))
}
