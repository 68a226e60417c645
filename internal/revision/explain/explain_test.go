package explain

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The comparisons with Envoy cover matching and rewriting. These tables cover what Envoy cannot
// confirm: messages, limits, and the cases that must be unknown.

const toWeb = `{match: {prefix: /}, route: {cluster: web}}`

func onPort80(chain string) string {
	return listenerAt("in", "0.0.0.0", 80, "filter_chains: [{"+chain+"}]")
}

func routes(fields, routes string) string {
	return onPort80(manager(fields + `route_config: {virtual_hosts: [{name: shop, domains: [shop.test], routes: [` + routes + `]}]}`))
}

func withFilters(filters, route string) string {
	return routes("http_filters: ["+filters+", "+router+"], ", route)
}

func udpListener(fields string) string {
	return typed("config.listener.v3.Listener", `name: dns, address: {socket_address: {protocol: UDP, address: 0.0.0.0, port_value: 53}},
		listener_filters: [`+filter("udp", "udp.udp_proxy.v3.UdpProxyConfig", "stat_prefix: dns, "+fields)+"]")
}

func udpAction(cluster string) string {
	return "{action: " + filter("route", "udp.udp_proxy.v3.Route", "cluster: "+cluster) + "}"
}

func udpShare(threshold int, cluster string) string {
	return fmt.Sprintf(`{predicate: {single_predicate: {input: {name: i, typed_config: %s}, custom_match: {name: m, typed_config: %s}}}, on_match: %s}`,
		typed("extensions.matching.common_inputs.network.v3.SourcePortInput", ""),
		typed("extensions.matching.input_matchers.consistent_hashing.v3.ConsistentHashing", fmt.Sprint("modulo: 10, threshold: ", threshold)),
		udpAction(cluster))
}

type explainCase struct {
	name      string
	resources []string
	// request is a URL, followed by headers as NAME=VALUE.
	request string
	// want are parts of the explanation's JSON, with ' for a quote. They must be absent after "!".
	want []string
}

func runCases(t *testing.T, outcome string, cases []explainCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			resources := decodeResources(t, append(c.resources, edsCluster("web"), edsCluster("empty"))...)
			resources = append(resources, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: "HTTPRoute/default/shop"})
			words := strings.Fields(c.request)
			in := wire.ExplainRequest{URL: words[0], Headers: map[string]string{}}
			for _, header := range words[1:] {
				name, value, _ := strings.Cut(header, "=")
				in.Headers[name] = value
			}
			fleet := fleetOf(t, resources)
			x := explainURL(t, fleet, in)
			checkOnMap(t, fleet, x)
			x.RouteMapIDs = nil
			raw, _ := json.Marshal(x)
			got := strings.NewReplacer(`\"`, "'", `"`, "'").Replace(string(raw))
			for _, want := range append(c.want, "'outcome':'"+outcome) {
				if part, absent := strings.CutPrefix(want, "!"); strings.Contains(got, part) == absent {
					t.Errorf("want %s in %s", want, got)
				}
			}
		})
	}
}

func TestForward(t *testing.T) {
	t.Parallel()
	lua, jwt := filter("lua", "http.lua.v3.Lua", ""), filter("jwt", "http.jwt_authn.v3.JwtAuthentication", "")
	perRoute := func(filter, config string) string {
		return `{match: {prefix: /}, route: {cluster: web}, typed_per_filter_config: {` + filter + ": " + config + "}}"
	}
	many := strings.Repeat(`{match: {path: /other}, route: {cluster: web}}, `, 30)
	endpoints := strings.Repeat(`{health_status: DRAINING, endpoint: {address: {socket_address: {address: "::1", port_value: 1}}}}, `, 25)
	runCases(t, wire.ExplainForward, []explainCase{
		{
			"document",
			[]string{routes("", `
			{name: HTTPRoute/default/beta/0/0, match: {prefix: /, headers: [{name: beta}]}, route: {cluster: web}},
			{name: HTTPRoute/default/shop/2/0, match: {path_separated_prefix: /api}, route: {cluster: web, prefix_rewrite: /v2}}`)},
			"http://shop.test/api/cart?id=1#top",
			[]string{
				`{'revision':7,'outcome':'forward','listener':'in','virtual_host':'shop','route':'HTTPRoute/default/shop/2/0',` +
					`'match':'segment prefix '/api'','document':'HTTPRoute/default/shop','rule':2,'path':'/v2/cart?id=1',` +
					`'backends':[{'cluster':'web','weight':1,'endpoints':['10.0.0.5:8080']}],` +
					`'skipped':[{'route':'HTTPRoute/default/beta/0/0','reason':'header beta is missing'}]}`,
			},
		},
		{
			"raw route with a name like a generated one",
			[]string{routes("", `{name: HTTPRoute/default/x/0/0, `+toWeb[1:])},
			"http://shop.test",
			[]string{"!document", "!rule"},
		},
		{"RDS", []string{
			onPort80(manager("rds: {route_config_name: main, config_source: {ads: {}}}")),
			typed("config.route.v3.RouteConfiguration", `name: main, virtual_hosts: [{name: all, domains: ["*"], routes: [`+toWeb+`]}]`),
		}, "http://shop.test/é", []string{"'route':'routes[0]'", "'path':'/%C3%A9'"}},
		{
			"skipped routes prefer near misses",
			[]string{routes("", many+`{name: near, match: {prefix: /, grpc: {}}, route: {cluster: web}}, `+toWeb)},
			"http://shop.test",
			[]string{"routes[18]", "!routes[19]", "{'route':'near'", "'more_skipped':11"},
		},
		{
			"a failed condition outweighs an unknown one",
			[]string{routes("",
				`{match: {prefix: /, tls_context: {presented: true}, headers: [{name: x-request-id}, {name: a}]}, route: {cluster: web}}, `+toWeb)},
			"http://shop.test",
			[]string{"header a is missing"},
		},
		{
			"failing share",
			[]string{routes("",
				`{match: {prefix: /, runtime_fraction: {default_value: {numerator: 2500, denominator: TEN_THOUSAND}}}, direct_response: {status: 500}}, `+toWeb)},
			"http://shop.test",
			[]string{"'weight':3", "'other_responses':[{'percent':25,'status':500}]", "!skipped"},
		},
		{
			"branches of one rule",
			[]string{routes("", `
			{name: r, match: {prefix: /, runtime_fraction: {default_value: {numerator: 166666, denominator: MILLION}}}, redirect: {path_redirect: /to}},
			{name: r, match: {prefix: /, runtime_fraction: {default_value: {numerator: 500000, denominator: MILLION}}}, route: {cluster: empty, prefix_rewrite: /v2}},
			{name: r, match: {prefix: /}, route: {cluster: web}}`)},
			"http://shop.test",
			[]string{
				"'path':'/','backends':[{'cluster':'empty','weight':2,'endpoints':[],'path':'/v2'},{'cluster':'web','weight':3,",
				"'other_responses':[{'percent':16.6666,'status':301,'location':'http://shop.test/to'}]",
			},
		},
		{
			"missing cluster and endpoints",
			[]string{routes("", `{match: {prefix: /}, route: {weighted_clusters: {clusters: [
			{name: empty, weight: 1}, {name: gone, weight: 2}, {name: unused, weight: 0}]}}}`)},
			"http://shop.test",
			[]string{
				"service empty (cluster empty) has no endpoints, so Envoy responds with 503", "cluster gone is not in this revision",
				"'endpoints':[]", "!cluster unused",
			},
		},
		{"many endpoints", []string{
			onPort80(tcpProxy("cluster: static")),
			typed("config.cluster.v3.Cluster", "name: static, load_assignment: {cluster_name: s, endpoints: [{lb_endpoints: ["+endpoints+"]}]}"),
		}, "tcp://shop.test:80", []string{"'[::1]:1'],'more_endpoints':5", "marked unhealthy or draining"}},
		{
			"missing secret",
			[]string{onPort80(strings.Replace(terminateTLS, "name: cert", "name: lost", 1) + tcpProxy("cluster: web"))},
			"tls://shop.test:80",
			[]string{"secret lost is missing"},
		},
		{"passthrough", []string{onPort80(tcpProxy("cluster: web"))}, "https://shop.test:80/a", []string{"does not terminate TLS", "!'path'"}},
		{"active filters", []string{withFilters(lua+", "+cors+", "+jwt, toWeb)}, "http://shop.test", []string{"'filters':['lua','jwt']"}},
		{"filter disabled in the listener", []string{withFilters("{disabled: true, "+lua[1:], toWeb)}, "http://shop.test", []string{"!filters"}},
		{
			"filter enabled by the route",
			[]string{withFilters("{disabled: true, "+lua[1:], perRoute("lua", typed("config.route.v3.FilterConfig", "config: {}")))},
			"http://shop.test",
			[]string{"'filters':['lua']"},
		},
		{
			"filter disabled by its own message",
			[]string{withFilters(lua, perRoute("lua", typed("extensions.filters.http.lua.v3.LuaPerRoute", "disabled: true")))},
			"http://shop.test",
			[]string{"!filters"},
		},
		{
			"port offset",
			[]string{listenerAt("gateway/tcp-80", "0.0.0.0", 10080, "filter_chains: [{"+tcpProxy("cluster: web")+"}]")},
			"http://shop.test",
			[]string{"binds port 10080"},
		},
		{
			"the bound port wins",
			[]string{listenerAt("gateway/tcp-80", "0.0.0.0", 10080, "filter_chains: [{}]"), onPort80(tcpProxy("cluster: web"))},
			"http://shop.test",
			[]string{"'listener':'in'"},
		},
		{
			"a specific address wins",
			[]string{onPort80(""), listenerAt("own", "10.0.0.1", 80, "filter_chains: [{"+tcpProxy("cluster: web")+"}]")},
			"http://10.0.0.1",
			[]string{"'listener':'own'"},
		},
		{"UDP", []string{udpListener("matcher: {on_no_match: " + udpAction("web") + "}")}, "udp://dns.test:53", []string{"'cluster':'web','weight':1"}},
		{
			"UDP split",
			[]string{udpListener("matcher: {matcher_list: {matchers: [" + udpShare(7, "web") + ", " + udpShare(2, "empty") + "]}}")},
			"udp://dns.test:53",
			[]string{"'cluster':'web','weight':3", "'cluster':'empty','weight':5", "datagrams of 20% of clients"},
		},
	})
}

func TestNoListener(t *testing.T) {
	t.Parallel()
	bySNI := "filter_chains: [{filter_chain_match: {server_names: [shop.test]}, " + tcpProxy("cluster: web") + "}]"
	inspected := listenerAt("in", "0.0.0.0", 443, tlsInspector+bySNI)
	runCases(t, wire.ExplainNoListener, []explainCase{
		{"none", nil, "http://shop.test", []string{"has no listener"}},
		{"other transport", []string{onPort80(""), udpListener("cluster: web")}, "tcp://a:53", []string{"no listener binds tcp/53; the fleet listens on tcp/80, udp/53"}},
		{"other address", []string{listenerAt("own", "127.0.0.1", 80, "filter_chains: [{}]")}, "http://10.0.0.1", []string{"own (127.0.0.1:80)"}},
		{"other server name", []string{inspected}, "https://blog.test", []string{"server name blog.test; the listener serves shop.test"}},
		{"no server name", []string{inspected}, "https://10.0.0.1 host=shop.test", []string{"no server name (SNI) for an IP address"}},
		{"no inspector", []string{listenerAt("in", "0.0.0.0", 443, bySNI)}, "https://shop.test", []string{"no tls_inspector"}},
		{"plaintext to TLS", []string{inspected}, "http://shop.test:443", []string{"expects TLS"}},
		{"TLS to plaintext", []string{routes("", toWeb)}, "https://shop.test:80", []string{"expects plaintext"}},
	})
}

func TestNoRoute(t *testing.T) {
	t.Parallel()
	runCases(t, wire.ExplainNoRoute, []explainCase{
		{"host", []string{routes("", toWeb)}, "http://blog.test", []string{"no virtual host matches blog.test; the listener serves shop.test", "'status':404"}},
		{
			"virtual host without routes",
			[]string{onPort80(manager(`route_config: {virtual_hosts: [{name: any, domains: ["*"]}, {name: shop, domains: [shop.test], routes: [` + toWeb + `]}]}`))},
			"http://shpo.test",
			[]string{"there are no routes for shpo.test; the listener has routes for shop.test"},
		},
		{"port in the host", []string{routes("", toWeb)}, "http://shop.test Host=shop.test:80", []string{"strip_any_host_port"}},
		{
			"missing route configuration",
			[]string{onPort80(manager("rds: {route_config_name: main, config_source: {ads: {}}}"))},
			"http://shop.test",
			[]string{"route configuration main is not in this revision"},
		},
		{"a filter may answer", []string{withFilters(filter("lua", "http.lua.v3.Lua", ""), "")}, "http://shop.test", []string{"'filters':['lua']"}},
	})
}

func TestUnknown(t *testing.T) {
	t.Parallel()
	match := func(fields string) []string {
		return []string{routes("", "{name: r, match: {"+fields+"}, route: {cluster: web}}, "+toWeb)}
	}
	chain := func(match string) []string {
		return []string{listenerAt("in", "0.0.0.0", 80, tlsInspector+"filter_chains: [{filter_chain_match: {"+match+"}, "+tcpProxy("cluster: web")+"}]")}
	}
	runCases(t, wire.ExplainUnknown, []explainCase{
		{"two addresses", []string{onPort80(""), listenerAt("own", "10.0.0.1", 80, "filter_chains: [{}]")}, "http://shop.test", []string{"own (10.0.0.1:80)"}},
		{"source", chain("source_type: EXTERNAL"), "http://shop.test", []string{"client's address"}},
		{"destination", chain("prefix_ranges: [{address_prefix: 10.0.0.0, prefix_len: 8}]"), "http://shop.test", []string{"destination address"}},
		{"ALPN", chain("application_protocols: [h2]"), "https://shop.test:80", []string{"ALPN"}},
		{"network filter", []string{onPort80("filters: [" + filter("sni", "network.sni_cluster.v3.SniCluster", "") + "]")}, "tls://a:80", []string{"filter sni"}},
		{"TCP to HTTP", []string{routes("", toWeb)}, "tcp://shop.test:80", []string{"use an http or https URL"}},
		{
			"routes from a file",
			[]string{onPort80(manager("rds: {route_config_name: main, config_source: {path_config_source: {path: /r}}}"))},
			"http://shop.test",
			[]string{"does not come from this control plane"},
		},
		{"VHDS", []string{onPort80(manager("route_config: {vhds: {config_source: {ads: {}}}}"))}, "http://shop.test", []string{"RouteConfiguration.vhds"}},
		{"unsupported matcher", match("prefix: /, tls_context: {presented: true}"), "http://shop.test", []string{"route r: ", "RouteMatch.tls_context"}},
		{"header from Envoy", match("prefix: /, headers: [{name: X-Forwarded-For}]"), "http://shop.test", []string{"x-forwarded-for"}},
		{"chance", match("prefix: /, runtime_fraction: {default_value: {numerator: 10}}"), "http://shop.test", []string{"a random 10%"}},
		{"runtime layer", append(match("prefix: /, runtime_fraction: {runtime_key: routes.beta, default_value: {numerator: 0}}"),
			typed("service.runtime.v3.Runtime", "name: flags, layer: {routes: {beta: 100}}")), "http://shop.test", []string{"flags may override routes.beta"}},
		{"dots with parameters", []string{routes("normalize_path: true, ", toWeb)}, "http://shop.test/a/..;/b", []string{"version of Envoy"}},
		{
			"expensive rewrite",
			[]string{routes("", `{match: {prefix: /}, route: {cluster: web, regex_rewrite: {pattern: {regex: "a*b|a"}, substitution: x}}}`)},
			"http://shop.test/" + strings.Repeat("a", 8000),
			[]string{"too expensive", "!backends"},
		},
		{
			"health check with an upgrade",
			[]string{withFilters(filter("health", "http.health_check.v3.HealthCheck", "pass_through_mode: false"), "")},
			"http://shop.test connection=upgrade upgrade=websocket",
			[]string{"filter health"},
		},
		{
			"local reply",
			[]string{routes(`local_reply_config: {mappers: [{filter: {response_flag_filter: {}}, status_code: 503}]}, `, "")},
			"http://shop.test",
			[]string{"may change the status", "!'status'"},
		},
	})
}

func TestFieldsFromNewerEnvoysAreUnknown(t *testing.T) {
	t.Parallel()
	var match routev3.RouteMatch
	must(t, proto.Unmarshal(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1), &match))
	if understood(&match) == nil {
		t.Error("an unknown field was ignored")
	}
}

func TestKnownFieldsExist(t *testing.T) {
	t.Parallel()
	for name, fields := range knownFields {
		kind, err := protoregistry.GlobalTypes.FindMessageByName(name)
		must(t, err)
		for field := range strings.FieldsSeq(strings.Replace(fields, ";", "", 1)) {
			if kind.Descriptor().Fields().ByName(protoreflect.Name(field)) == nil {
				t.Errorf("%s has no field %s", name, field)
			}
		}
	}
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	const url = "http://shop.test"
	tooMany := map[string]string{}
	for i := range maxHeaders + 1 {
		tooMany[fmt.Sprint("h", i)] = ""
	}
	for want, in := range map[string]wire.ExplainRequest{
		"url: must start with http://":    {URL: "shop.test/cart"},
		"url: must have a port":           {URL: "tcp://db.test"},
		"url: must be at most":            {URL: url + "/" + strings.Repeat("a", maxURLBytes)},
		`url: "bücher.test" is not`:       {URL: "http://bücher.test"},
		"url: must not contain a user":    {URL: "http://ann@shop.test"},
		"url: only http and https":        {URL: "udp://dns.test:53/a"},
		`method: "GET /" is not`:          {URL: url, Method: "GET /"},
		"method: only http and https":     {URL: "tls://a", Method: "PUT"},
		"headers: only http and https":    {URL: "tls://a", Headers: map[string]string{"a": ""}},
		`headers: ":path" is not`:         {URL: url, Headers: map[string]string{":path": "/"}},
		"headers: header a has":           {URL: url, Headers: map[string]string{"a": "1\r\nb: 2"}},
		"headers: header a is given":      {URL: url, Headers: map[string]string{"a": "1", "A": "2"}},
		"headers: at most 64":             {URL: url, Headers: tooMany},
		"headers: must be at most 16384 ": {URL: url, Headers: map[string]string{"a": strings.Repeat("a", maxHeaderBytes)}},
	} {
		if req, errs := ParseRequest(in); req != nil || !strings.HasPrefix(errs[0].Path+": "+errs[0].Detail, want) {
			t.Errorf("got %v, want %s", errs, want)
		}
	}
}

// FuzzExplain checks that any request and any stored route configuration give a valid outcome.
func FuzzExplain(f *testing.F) {
	fixed := decodeResources(f, edsCluster("a"), onPort80(manager(`normalize_path: true, merge_slashes: true, http_filters: [`+cors+", "+router+`],
		path_with_escaped_slashes_action: UNESCAPE_AND_FORWARD, rds: {route_config_name: main, config_source: {ads: {}}}`)))
	fleet := fleetOf(f, nil)
	for seed := range uint64(20) {
		g := newGenerator(seed)
		config := typed("config.route.v3.RouteConfiguration", `name: main, virtual_hosts: [{name: h, domains: ["*"], routes: [`+g.repeat(5, 5, g.route)+"]}]")
		in := g.request(false, 80)
		f.Add(decodeResources(f, config)[0].GetBody(), in.URL, in.Method, "x-a", in.Headers["x-a"])
	}
	f.Fuzz(func(t *testing.T, routes []byte, url, method, name, value string) {
		req, _ := ParseRequest(wire.ExplainRequest{URL: url, Method: method, Headers: map[string]string{name: value}})
		if req == nil {
			return
		}
		fleet := fleet
		fleet.Revision = fsm.NewRevision(&fsmpb.Revision{}, append([]*fsmpb.Resource{{TypeUrl: fsm.TypeRoute, Name: "main", Body: routes}}, fixed...))
		x := Explain(fleet, req)
		checkOnMap(t, fleet, x)
		if forward := x.Outcome == wire.ExplainForward; x.Outcome == "" || forward != (x.Detail == "") || len(x.Skipped) > maxSkipped {
			t.Errorf("%+v", x)
		}
	})
}

func BenchmarkExplain5000Hostnames(b *testing.B) {
	var hosts strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&hosts, `{name: h%d.example.com, domains: [h%[1]d.example.com], routes: [{name: HTTPRoute/default/h%[1]d/0/0,
			match: {prefix: /}, route: {cluster: web, timeout: 0s, retry_policy: {retry_on: connect-failure}}}]}, `, i)
	}
	fleet := fleetOf(b, decodeResources(b, edsCluster("web"), onPort80(manager("rds: {route_config_name: main, config_source: {ads: {}}}")),
		typed("config.route.v3.RouteConfiguration", "name: main, virtual_hosts: ["+hosts.String()+"]")))
	for b.Loop() {
		if x := explainURL(b, fleet, wire.ExplainRequest{URL: "http://h4999.example.com"}); x.Outcome != wire.ExplainForward {
			b.Fatal(x)
		}
	}
}
