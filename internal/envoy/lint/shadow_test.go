package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// decoded returns the resource of a type with the given YAML fields.
func decoded(t *testing.T, typeURL, fields string) *fsmpb.Resource {
	t.Helper()
	for raw, err := range envoyfile.Documents(t.Context(), fmt.Appendf(nil, `{"@type": %s, %s}`, typeURL, fields), 1<<20) {
		res, errs := resource.New().Decode(t.Context(), "", raw)
		if res == nil {
			t.Fatalf("%s: %v %+v", fields, err, errs)
		}
		return res
	}
	return nil
}

// routes returns a YAML list of routes with the given matches. Each responds with its index.
func routes(matches ...string) string {
	var all []string
	for i, match := range matches {
		all = append(all, fmt.Sprintf(`{match: {%s}, direct_response: {status: 200, body: {inline_string: "%d"}}}`, match, i))
	}
	return "[" + strings.Join(all, ", ") + "]"
}

func host(name string, matches ...string) string {
	return fmt.Sprintf("{name: %s, domains: [%[1]s], routes: %s}", name, routes(matches...))
}

func routeConfig(t *testing.T, hosts ...string) *fsmpb.Resource {
	t.Helper()
	return decoded(t, fsm.TypeRoute, "name: main, virtual_hosts: ["+strings.Join(hosts, ", ")+"]")
}

// unreachable returns the paths of the notices about an update. old is nil for a new resource.
func unreachable(t *testing.T, old, res *fsmpb.Resource) (paths []string) {
	t.Helper()
	var before *fsm.Revision
	if old != nil {
		before = fsm.NewRevision(nil, []*fsmpb.Resource{old})
	}
	for _, n := range shadowedRoutes(t.Context(), before, []edit{{"", res, old == nil}}) {
		paths = append(paths, n.Path)
	}
	return paths
}

const (
	anyCase  = ", case_sensitive: false"
	header   = ", headers: [{name: x-a, string_match: {exact: one}}]"
	query    = ", query_parameters: [{name: q, present_match: true}]"
	fraction = ", runtime_fraction: {default_value: {numerator: 100}, runtime_key: k}"
)

func regex(expr string) string { return "safe_regex: {regex: '" + expr + "'}" }

func template(text string) string {
	return `path_match_policy: {name: t, typed_config: {path_template: "` + text + `", "@type": ` +
		`type.googleapis.com/envoy.extensions.path.match.uri_template.v3.UriTemplateMatchConfig}}`
}

// matchPairs says whether the first match hides the second. TestEnvoyAgreesOnShadowing checks every
// combination of them.
var matchPairs = []struct {
	first, second string
	hides         bool
}{
	{"prefix: /", "prefix: /api", true},
	{"prefix: /api", "prefix: /", false},
	{"prefix: /api", "prefix: /api", true},
	{"prefix: /", `prefix: ""`, true},
	{"prefix: /api", "path: /apis", true},
	{"path: /api", "path: /api", true},
	{"path: /api", "prefix: /api", false},
	{"path: /api", "path_separated_prefix: /api", false},
	{"prefix: /api", "path_separated_prefix: /api", true},
	{"prefix: /api/", "path_separated_prefix: /api", false},
	{"path_separated_prefix: /api", "prefix: /api", false},
	{"path_separated_prefix: /api", "prefix: /api/", true},
	{"path_separated_prefix: /api", "path: /api", true},
	{"path_separated_prefix: /api", "path: /apis", false},

	{"prefix: /api", "prefix: /API", false},
	{"prefix: /API" + anyCase, "prefix: /api/", true},
	{"prefix: /api", "prefix: /API" + anyCase, false},
	{"prefix: /api", "path: /api/1" + anyCase, false},
	{"prefix: /", "prefix: /API" + anyCase, true},

	{"prefix: /" + header, "prefix: /api", false},
	{"prefix: /", "prefix: /api" + header, true},
	{"prefix: /" + header, "prefix: /api" + query + strings.Replace(header, "x-a", "X-A", 1), true},
	{"prefix: /" + header, "prefix: /api" + strings.Replace(header, "one", "ONE", 1), false},
	{"prefix: /" + header, "prefix: /api" + strings.Replace(header, "}}", "}, invert_match: true}", 1), false},
	{"prefix: /" + header + query, "prefix: /api" + header, false},
	{"prefix: /" + query, "prefix: /api", false},
	{"prefix: /, grpc: {}", "prefix: /api", false},
	{"prefix: /, tls_context: {presented: true}", "prefix: /api", false},
	{"prefix: /, cookies: [{name: c, string_match: {exact: d}}]", "prefix: /api", false},
	{"prefix: /" + fraction, "prefix: /api" + fraction, false},
	{"prefix: /", "prefix: /api" + fraction, true},

	{"prefix: /", regex(`.*s`), true},
	{"prefix: /api", regex(`^/api/\d+$`), true},
	{"prefix: /api", regex(`/api/1|/web`), false},
	{"prefix: /api", regex(`/api?`), false},
	{"prefix: /api", regex(`(?i)/api`), false},
	{regex(`.*`), "prefix: /api", true},
	{regex(`/api/(.*)`), "path: /api/1", true},
	{regex(`/api/.*`) + anyCase, "path: /API/1", false},
	{regex(`/api/.+`), "prefix: /api/", false},
	{regex(`/api`), "prefix: /api", false},
	{regex(`^/api/\d+$`), regex(`^/api/\d+$`), true},
	{regex(`^/api/\d+$`), "path: /api/1", true},
	{regex(`^/api/\d+$`), "prefix: /api/1", false},
	{regex(`/api/1|/web`), "path: /api/1/x", false},
	{regex(`.*i/1`), "path: /api/1" + anyCase, false},

	{"path_separated_prefix: /api", template("/api/{id}"), true},
	{template("/api/{id}"), template("/api/{id}"), true},
	{template("/api/{id}"), "prefix: /api/", false},
	{`prefix: ""`, "connect_matcher: {}", false},
	{regex(`.*`), "connect_matcher: {}", false},
	{"connect_matcher: {}", "prefix: /", false},
	{"connect_matcher: {}", "connect_matcher: {}", true},
}

func TestShadowing(t *testing.T) {
	for _, c := range matchPairs {
		if got := unreachable(t, nil, routeConfig(t, host("a", c.first, c.second))); (got != nil) != c.hides {
			t.Errorf("{%s} before {%s}: notices at %v", c.first, c.second, got)
		}
	}
}

func TestShadowingNoticeNamesTheFirstMatchingRoute(t *testing.T) {
	res := routeConfig(t, host("a", "prefix: /api", "prefix: /", "path: /api/v1"))
	const want = `routes[2] (path "/api/v1") of virtual host "a" is unreachable, because routes[0] (prefix "/api") matches`
	if got := shadowedRoutes(t.Context(), nil, []edit{{"upsert[3]", res, true}}); len(got) != 1 ||
		got[0].Path != "upsert[3].virtual_hosts[0].routes[2]" || !strings.HasPrefix(got[0].Detail, want) {
		t.Errorf("%+v", got)
	}
}

func TestShadowingInEveryKindOfResource(t *testing.T) {
	const (
		extension = `{name: x, typed_config: {"@type": type.googleapis.com/google.protobuf.Empty}}`
		last      = "virtual_hosts[0].routes[1]"
	)
	hidden := host("a", "prefix: /", "prefix: /api")
	config := "{virtual_hosts: [" + hidden + "]}"
	manager := `{"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, ` +
		"stat_prefix: s, route_config: " + config + "}"
	chain := "{filters: [{name: h, typed_config: " + manager + "}]}"
	first := func(route string) string {
		return "virtual_hosts: [" + strings.Replace(host("a", "prefix: /api"), "routes: [", "routes: [{match: {prefix: /}, "+route+"}, ", 1) + "]"
	}
	for _, c := range []struct{ typeURL, fields, want string }{
		{fsm.TypeListener, "filter_chains: [{}, " + chain + "]", ".filter_chains[1].filters[0].typed_config.route_config." + last},
		{fsm.TypeListener, "default_filter_chain: " + chain, ".default_filter_chain.filters[0].typed_config.route_config." + last},
		{fsm.TypeListener, "api_listener: {api_listener: " + manager + "}", ".api_listener.api_listener.route_config." + last},
		{fsm.TypeExtension, "typed_config: " + manager, ".typed_config.route_config." + last},
		{fsm.TypeScopedRoute, "key: {fragments: [{string_key: k}]}, route_configuration: " + config, ".route_configuration." + last},
		{fsm.TypeVirtualHost, "route_config: main, domains: [a], routes: " + routes("prefix: /", "prefix: /api"), ".routes[1]"},
		{fsm.TypeRoute, first("route: {cluster: web}"), "." + last},

		{fsm.TypeRoute, "virtual_hosts: [" + host("a", "prefix: /") + ", " + host("b", "prefix: /api") + "]", ""},
		{fsm.TypeRoute, "route_specifiers: [" + extension + "], virtual_hosts: [" + hidden + "]", ""},
		{fsm.TypeRoute, first("route: {cluster: web}, route_specifiers: [" + extension + "]"), ""},
		{fsm.TypeRoute, first("route: {cluster_specifier_plugin: p}"), ""},
	} {
		if got := unreachable(t, nil, decoded(t, c.typeURL, "name: x, "+c.fields)); strings.Join(got, " ") != c.want {
			t.Errorf("%s: notices at %v, want %s", c.fields, got, c.want)
		}
	}
}

func TestOnlyNewShadowingIsReported(t *testing.T) {
	const all, api, web = "prefix: /", "prefix: /api", "prefix: /web"
	old := routeConfig(t, host("a", all, api), host("b", api, all))
	for name, c := range map[string]struct{ hosts, want []string }{
		"shifted":      {[]string{host("b", api, all), host("a", web, all, api)}, nil},
		"renamed":      {[]string{host("c", all, api), host("b", api, all)}, nil},
		"appended":     {[]string{host("a", all, api, web)}, []string{".virtual_hosts[0].routes[2]"}},
		"duplicated":   {[]string{host("a", all, api, api)}, []string{".virtual_hosts[0].routes[2]"}},
		"another host": {[]string{host("a", api, all), host("b", all, api)}, []string{".virtual_hosts[1].routes[1]"}},
	} {
		if got := unreachable(t, old, routeConfig(t, c.hosts...)); !slices.Equal(got, c.want) {
			t.Errorf("%s: notices at %v, want %v", name, got, c.want)
		}
	}
}

// largeTables make route i of tables that defeat a simple index. No route hides another.
var largeTables = map[string]func(i int) *routev3.RouteMatch{
	"prefixes": func(i int) *routev3.RouteMatch {
		return &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: fmt.Sprintf("/service/%d/", i)}}
	},
	"headers": func(i int) *routev3.RouteMatch {
		return &routev3.RouteMatch{
			PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"},
			Headers:       []*routev3.HeaderMatcher{{Name: "a"}, {Name: fmt.Sprint("x-", i)}},
		}
	},
	"regexes and paths": func(i int) *routev3.RouteMatch {
		if i%2 == 0 {
			return &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Path{Path: fmt.Sprintf("/page/%d", i)}}
		}
		return regexMatch(fmt.Sprintf(`/\d+/%d`, i))
	},
}

func regexMatch(expr string) *routev3.RouteMatch {
	return &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: expr}}}
}

// largeTable returns n routes, followed by a copy of the last one.
func largeTable(match func(int) *routev3.RouteMatch, n int) []*routeTable {
	table := &routeTable{}
	for i := range n + 1 {
		table.routes = append(table.routes, &routev3.Route{Match: match(min(i, n-1))})
	}
	return []*routeTable{table}
}

func TestShadowingInLargeTables(t *testing.T) {
	const n = 10_000
	for name, match := range largeTables {
		if got := shadows(t.Context(), largeTable(match, n)); len(got) != 1 || got[0].route != n || got[0].by != n-1 {
			t.Errorf("%s: %d routes are reported, want only the last", name, len(got))
		}
	}
}

func BenchmarkShadowing(b *testing.B) {
	for name, match := range largeTables {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				tables := largeTable(match, n)
				for b.Loop() {
					shadows(b.Context(), tables)
				}
			})
		}
	}
}

// FuzzRegexLiteral checks that the analysis of a regular expression agrees with matching it.
func FuzzRegexLiteral(f *testing.F) {
	f.Add(`^/api/(.*)$`, "/api/x")
	f.Add(`/a|/ab`, "/ab")
	f.Add(`(?i)/a`, "/A")
	f.Fuzz(func(t *testing.T, expr, path string) {
		compiled, err := regexp.Compile(`^(?:` + expr + `)$`)
		if _, invalid := regexp.Compile(expr); invalid != nil || err != nil ||
			!strings.HasPrefix(path, "/") || !isASCII(path) || strings.Contains(path, "\n") {
			return
		}
		m, exact := newRouteMatch(0, regexMatch(expr)), &routeMatch{literal: path, extent: noSuffix}
		if matches := compiled.MatchString(path); matches && !m.coversLiteral(exact) || !matches && m.covers(exact) {
			t.Errorf("%q against %q: match is %v, but the analysis gives %+v", expr, path, matches, m)
		}
	})
}
