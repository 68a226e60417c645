package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// checkOnMap checks that the map has the route of an explanation. The tests of Explain call it for all
// their requests.
func checkOnMap(t *testing.T, fleet Fleet, x wire.Explanation) {
	t.Helper()
	if len(x.RouteMapIDs) < 2 {
		if len(x.Backends) > 0 {
			t.Errorf("no place on the map for %+v", x)
		}
		return
	}
	m, err := Map(t.Context(), fleet, MapQuery{Pin: x.RouteMapIDs[len(x.RouteMapIDs)-1], Search: "nothing-matches", Limit: 1})
	if err != nil || len(m.Listeners) == 0 {
		t.Fatalf("the map lacks %+v: %v", x, err)
	}
	l := m.Listeners[0]
	if route := l.Hosts[0].Routes[0]; l.Name != x.Listener || l.Hosts[0].ID != x.RouteMapIDs[0] || m.Hosts != 1 ||
		x.Outcome != wire.ExplainUnknown && (route.Name != x.Route || route.Match != x.Match) {
		t.Errorf("the map has %+v for %+v", m, x)
	}
}

// mapLines returns a line for each route of a page, with ' for a quote.
func mapLines(t *testing.T, fleet Fleet, query MapQuery) (lines []string) {
	t.Helper()
	m, err := Map(t.Context(), fleet, query)
	must(t, err)
	for _, l := range m.Listeners {
		for _, h := range l.Hosts {
			for _, r := range h.Routes {
				words := slices.Concat([]string{h.Protocol}, h.Hostnames, h.Notes, []string{h.Problem, "|", r.Match}, r.Conditions,
					[]string{"|", r.Outcome, r.Detail, r.Problem})
				for _, b := range r.Backends {
					c := m.Clusters[slices.IndexFunc(m.Clusters, func(c wire.MappedCluster) bool { return c.Name == b.Cluster })]
					words = append(words, fmt.Sprintf("%s*%d%v", c.Name, b.Weight, c.Endpoints), c.Problem, c.Unknown)
				}
				lines = append(lines, strings.ReplaceAll(strings.Join(strings.Fields(strings.Join(words, " ")), " "), `"`, "'"))
			}
		}
	}
	return lines
}

func checkLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMap(t *testing.T) {
	t.Parallel()
	const web, rds = "forward web*1[10.0.0.5:8080]", "rds: {route_config_name: main, config_source: {ads: {}}}"
	const shop = `{name: shop, domains: [shop.test], routes: [` + toWeb + `]}`
	main := func(fields string) string { return typed("config.route.v3.RouteConfiguration", "name: main, "+fields) }
	sni := func(name, fields string) string {
		return "{filter_chain_match: {server_names: [" + name + "]}, " + fields + "}"
	}
	chains := func(fields string) string { return listenerAt("in", "0.0.0.0", 443, tlsInspector+fields) }
	scoped := func(fields string) string {
		return onPort80(manager(`scoped_routes: {name: s, rds_config_source: {ads: {}},
			scope_key_builder: {fragments: [{header_value_extractor: {name: x-site}}]}, ` + fields + "}"))
	}
	const scope = `name: eu, route_configuration_name: main, key: {fragments: [{string_key: eu}]}`
	for name, c := range map[string]struct{ resources, want []string }{
		"actions": {
			[]string{routes("", `{match: {path: /old}, redirect: {https_redirect: true, path_redirect: /new, response_code: FOUND}},
				{match: {prefix: /down}, direct_response: {status: 503, body: {inline_string: private}}},
				{match: {prefix: /h}, route: {cluster_header: x-to}},
				{match: {prefix: /w}, route: {weighted_clusters: {clusters: [{name: web, weight: 9}, {name: static, weight: 1}]}}},
				{match: {prefix: /, grpc: {}, query_parameters: [{name: q}], headers: [{name: ":method", string_match: {exact: GET}},
					{name: a, present_match: false}, {name: b, invert_match: true, string_match: {prefix: x}}]}, route: {cluster: empty}}`)},
			[]string{
				"http shop.test | exact '/old' | redirect 302 to https://{host}/new",
				"http shop.test | prefix '/down' | respond 503 Service Unavailable",
				"http shop.test | prefix '/h' | unknown header x-to selects the cluster",
				"http shop.test | prefix '/w' | forward web*9[10.0.0.5:8080] static*1[] " +
					"the cluster is not in this revision, but the proxies' bootstrap may define it",
				"http shop.test | prefix '/' method 'GET' header a not present header b not prefix 'x' query q present gRPC | " +
					"forward empty*1[] service empty (cluster empty) has no endpoints, so Envoy fails its traffic",
			},
		},
		"chains that share routes": {
			[]string{main("virtual_hosts: [" + shop + `, {name: any, domains: ["*"]}]`), chains("filter_chains: [" +
				sni("shop.test", strings.Replace(terminateTLS, "name: cert", "name: lost", 1)+manager(rds)) + ", " +
				sni("blog.test", terminateTLS+manager(rds)) + "]")},
			[]string{
				"https shop.test secret lost is missing or not available to this fleet, so TLS handshakes with clients fail " +
					"| prefix '/' | " + web,
				"https * server name shop.test, blog.test | | no_route 404, no routes",
			},
		},
		"TCP and SNI": {
			[]string{chains("filter_chains: [" + sni("db.test", tcpProxy("cluster: web")) +
				", {filter_chain_match: {source_prefix_ranges: [{address_prefix: 10.0.0.0, prefix_len: 8}]}, filters: [" +
				filter("echo", "network.echo.v3.Echo", "") + "]}], default_filter_chain: {}")},
			[]string{
				"tls db.test | | " + web,
				"tcp * from 10.0.0.0/8 | | unknown the map cannot follow network filter echo",
				"tcp * default filter chain | | no_route no route: Envoy closes the connection",
			},
		},
		"UDP": {[]string{udpListener("matcher: {on_no_match: " + udpAction("web") + "}")}, []string{"udp * | | " + web}},
		"VHDS": {
			[]string{
				onPort80(manager(rds)), main("vhds: {config_source: {ads: {}}}"),
				typed("config.route.v3.VirtualHost", "route_config: main, "+strings.Trim(shop, "{}")),
				typed("config.route.v3.VirtualHost", "route_config: other, name: blog, domains: [blog.test]"),
			},
			[]string{"http shop.test on demand (VHDS) | prefix '/' | " + web},
		},
		"inline scopes": {
			[]string{main("virtual_hosts: [" + shop + "]"), scoped("scoped_route_configurations_list: {scoped_route_configurations: [{" + scope + "}]}")},
			[]string{"http shop.test scope key 'eu' | prefix '/' | " + web},
		},
		"discovered scopes": {
			[]string{
				main("virtual_hosts: [" + shop + "]"), scoped("scoped_rds: {scoped_rds_config_source: {ads: {}}}"),
				typed("config.route.v3.ScopedRouteConfiguration", scope),
			},
			[]string{"http shop.test scope key 'eu' | prefix '/' | " + web},
		},
		"missing routes": {
			[]string{onPort80(manager(rds))},
			[]string{"http * | | no_route 404, no route configuration route main: not in this revision"},
		},
		"routes from a file": {
			[]string{onPort80(manager("rds: {route_config_name: main, config_source: {path_config_source: {path: /routes.yaml}}}"))},
			[]string{"http * | | unknown route configuration main does not come from this control plane"},
		},
		"matcher tree": {
			[]string{onPort80(manager(rds)), main("virtual_hosts: [{name: shop, domains: [shop.test], matcher: {}}]")},
			[]string{"http shop.test | | unknown the map cannot follow a matcher tree"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fleet := fleetOf(t, decodeResources(t, append(c.resources, edsCluster("web"), edsCluster("empty"))...))
			checkLines(t, mapLines(t, fleet, MapQuery{Limit: 100}), c.want...)
		})
	}
}

func TestMapOfDocuments(t *testing.T) {
	t.Parallel()
	fleet := translate(t, document.NewValidator(),
		object("Gateway", "gw", "", `gatewayClassName: any, listeners: [
			{name: a, protocol: HTTPS, port: 443, hostname: a.test, tls: {certificateRefs: [{name: cert}]}},
			{name: b, protocol: HTTPS, port: 443, hostname: b.test, tls: {certificateRefs: [{name: cert}]}}]`),
		object("HTTPRoute", "r", "", `parentRefs: [{name: gw, sectionName: b}], rules: [{backendRefs: [
			{name: a, port: 80, weight: 1}, {name: x, namespace: closed, port: 80, weight: 1}, {name: b, port: 80, weight: 2}]}]`))
	checkLines(t, mapLines(t, fleet, MapQuery{Limit: 100}),
		"https b.test | prefix '/' 25% of requests | forward gateway/default/a/80/http*1[10.0.0.5:8080]",
		"https b.test | prefix '/' 25% of requests | respond 500 Internal Server Error "+
			"the rule has an invalid backend or filter; see the conditions of HTTPRoute/default/r",
		"https b.test | prefix '/' | forward gateway/default/b/80/http*1[10.0.0.5:8080]",
		"https a.test | | no_route 404, no routes")
}

// manyHosts returns a fleet whose hosts h0, h1... each have a route /a to "web" and a route / to their own
// cluster. That of h3 has no endpoints.
func manyHosts(t testing.TB, n int) Fleet {
	t.Helper()
	resources := []string{edsCluster("web"), onPort80(manager("rds: {route_config_name: main, config_source: {ads: {}}}"))}
	var hosts strings.Builder
	for i := range n {
		cluster := fmt.Sprint("c", i)
		if i == 3 {
			cluster = "empty"
		}
		resources = append(resources, edsCluster(cluster))
		fmt.Fprintf(&hosts, `{name: h%d, domains: [h%[1]d], routes: [{match: {prefix: /a}, route: {cluster: web}},
			{match: {prefix: /}, route: {cluster: %s}}]}, `, i, cluster)
	}
	config := typed("config.route.v3.RouteConfiguration", "name: main, virtual_hosts: ["+hosts.String()+"]")
	return fleetOf(t, decodeResources(t, append(resources, config)...))
}

func TestMapOrder(t *testing.T) {
	t.Parallel()
	fleet := manyHosts(t, 5)
	pin := explainURL(t, fleet, wire.ExplainRequest{URL: "http://h1/"}).RouteMapIDs[1]
	for want, query := range map[string]MapQuery{
		"h3/ h3/a h0/a h0/ h1/a h1/ h2/a h2/ h4/a h4/": {},
		"h4/ h2/ h3/ h2/a h3/a h4/a h0/a h0/ h1/a h1/": {First: []string{"c4", "c2"}},
		"h1/ h1/a h4/": {Pin: pin, Search: "C4"},
		"h2/a h2/":     {Host: "h2"},
		"h2/a":         {Search: "h2 10.0.0.5 /a"},
		"":             {Search: "h2 c4"},
	} {
		var got []string
		for query.Limit = 1; ; query.Offset++ {
			lines := mapLines(t, fleet, query)
			if len(lines) == 0 {
				break
			}
			words := strings.Fields(lines[0])
			got = append(got, words[1]+strings.Trim(words[4], "'"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %v, want %s", query, got, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Map(ctx, fleet, MapQuery{Limit: 1}); !errors.Is(err, context.Canceled) {
		t.Errorf("after the request has ended: %v", err)
	}
}

func TestMapShowsTheHostnameThatWasFound(t *testing.T) {
	t.Parallel()
	fleet := fleetOf(t, decodeResources(t, onPort80(manager(
		"route_config: {virtual_hosts: [{name: all, domains: [a, b, c, d, e, f, g, h, i, j, k, shop.test]}]}"))))
	m, err := Map(t.Context(), fleet, MapQuery{Search: "shop", Limit: 1})
	must(t, err)
	if h := m.Listeners[0].Hosts[0]; h.Hostnames[0] != "shop.test" || h.MoreHostnames != 2 {
		t.Errorf("%+v", h)
	}
}

func BenchmarkMap5000Hostnames(b *testing.B) {
	fleet := manyHosts(b, 5000)
	for b.Loop() {
		if m, err := Map(b.Context(), fleet, MapQuery{Limit: 50}); err != nil || m.Hosts != 5000 {
			b.Fatal(m.Hosts, err)
		}
	}
}
