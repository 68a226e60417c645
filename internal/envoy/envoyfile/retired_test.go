package envoyfile_test

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// importYAML imports a bootstrap that is written in YAML.
func importYAML(t *testing.T, file string) *envoyfile.Imported {
	t.Helper()
	for raw, err := range envoyfile.Documents(t.Context(), []byte(file), 1<<20) {
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		got, err := importOne(raw)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		return got
	}
	t.Fatal("the file is empty")
	return nil
}

// The following functions return a bootstrap with the given fields in one of its messages.

func inCluster(fields string) string {
	return "static_resources: {clusters: [{name: c, " + fields + "}]}\n"
}

func inListener(fields string) string {
	return "static_resources: {listeners: [{name: l, " + fields + "}]}\n"
}

func inNetworkFilter(fields string) string {
	return inListener("filter_chains: [{filters: [{" + fields + "}]}]")
}

func inManager(fields string) string {
	return inNetworkFilter("name: envoy.http_connection_manager, config: {" + fields + "}")
}

func inHTTPFilter(fields string) string { return inManager("http_filters: [{" + fields + "}]") }

func inRoute(fields string) string {
	return inManager("route_config: {virtual_hosts: [{routes: [{" + fields + "}]}]}")
}

func inEDSSource(fields string) string {
	return inCluster("eds_cluster_config: {eds_config: {api_config_source: {" + fields + "}}}")
}

const grpcApp = "grpc_service: {envoy_grpc: {cluster_name: app}}"

func TestRetiredFieldsAreTranslated(t *testing.T) {
	const header = "{header: {key: a, value: b}}"
	for _, c := range [][2]string{
		{
			inHTTPFilter("name: envoy.rate_limit, config: {}") + "rate_limit_service: {cluster_name: app}",
			inHTTPFilter("name: envoy.rate_limit, config: {rate_limit_service: {transport_api_version: V3, " + grpcApp + "}}"),
		},
		{
			inHTTPFilter("name: envoy.rate_limit, config: {rate_limit_service: {"+grpcApp+"}}") + "rate_limit_service: {cluster_name: other}",
			inHTTPFilter("name: envoy.rate_limit, config: {rate_limit_service: {" + grpcApp + "}}"),
		},
		{
			inHTTPFilter("name: envoy.ext_authz, config: {http_service: {allowed_authorization_headers: [X-A]}}"),
			inHTTPFilter(`name: envoy.ext_authz, config: {http_service: {authorization_response: {
			  allowed_upstream_headers: {patterns: [{exact: X-A, ignore_case: true}]},
			  allowed_client_headers: {patterns: [{exact: X-A, ignore_case: true}]}}}}`),
		},
		{
			inRoute("route: {request_headers_to_add: [" + header + "]}, request_headers_to_add: [{header: {key: c}}]"),
			inRoute("route: {}, request_headers_to_add: [" + header + ", {header: {key: c}}]"),
		},
		{
			inRoute("match: {runtime: {runtime_key: k, default_value: 5}, query_parameters: [{name: q, value: ''}]}"),
			inRoute("match: {runtime_fraction: {runtime_key: k, default_value: {numerator: 5}}, query_parameters: [{name: q}]}"),
		},
		{
			inManager("tracing: {operation_name: egress}"),
			strings.Replace(inManager("tracing: {}"), "name: l", "name: l, traffic_direction: OUTBOUND", 1),
		},
		{
			inEDSSource("api_type: GRPC, cluster_names: [app]"),
			inEDSSource("api_type: GRPC, transport_api_version: V3, grpc_services: [{envoy_grpc: {cluster_name: app}}]"),
		},
		{
			inNetworkFilter("name: envoy.redis_proxy, config: {cluster: a, prefix_routes: {case_insensitive: true}}"),
			inNetworkFilter("name: envoy.redis_proxy, config: {prefix_routes: {case_insensitive: true, catch_all_route: {cluster: a}}}"),
		},
		{inCluster("lb_policy: ORIGINAL_DST_LB"), inCluster("lb_policy: CLUSTER_PROVIDED")},
		{inCluster("hosts: [{pipe: {path: /a}}], load_assignment: {}"), inCluster("load_assignment: {}")},
		{inCluster("tls_context: {}, transport_socket: {name: acme}"), inCluster("transport_socket: {name: acme}")},
	} {
		got, want := importYAML(t, c[0]), importYAML(t, c[1])
		if !reflect.DeepEqual(got.Resources, want.Resources) || got.Problems != nil {
			t.Errorf("%s became\n%s\nwant\n%s\nproblems: %v", c[0], got.Resources[0].Raw, want.Resources[0].Raw, got.Problems)
		}
	}
}

func TestRetiredFieldsAreExplained(t *testing.T) {
	for file, want := range map[string]string{
		inEDSSource("api_type: REST_LEGACY, cluster_names: [sds]"):              `cluster "c": server "sds" uses the v1 API`,
		inEDSSource("api_type: UNSUPPORTED_REST_LEGACY, cluster_names: [sds]"):  `"ads: {}"`,
		inEDSSource("cluster_name: [sds]"):                                      "api_type: REST_LEGACY",
		inCluster("ring_hash_lb_config: {deprecated_v1: {use_std_hash: true}}"): "keys will map to different hosts",
		inCluster("extension_protocol_options: {acme: {}}"):                     "use typed_extension_protocol_options",
		inListener("udp_listener_config: {udp_listener_name: quic}"):            "use quic_options",
		inManager("bugfix_reverse_encode_order: false"):                         "check the order of http_filters",
		inRoute("route: {websocket_config: {idle_timeout: 1s}}"):                `listener "l": websocket_config has no exact equivalent`,
		inRoute("match: {regex: '/(?!admin).*'}"):                               "RE2 rejects the regular expression `/(?!admin).*`",

		inNetworkFilter("name: envoy.tcp_proxy, config: {deprecated_v1: {routes: [{cluster: a}, {cluster: b}]}}"): "filter_chain_match",
		inNetworkFilter("name: envoy.tcp_proxy, config: {deprecated_v1: true, value: {}}"):                        "v1 filter configuration",
		inRoute(`route: {regex_rewrite: {pattern: {regex: '(a)\1'}}}`):                                            "invalid escape sequence `\\1`",
		inRoute("match: {headers: [{name: a, regex_match: 'a(?=b)'}]}"):                                           "`a(?=b)`",
		inCluster("") + "stats_config: {stats_matcher: {exclusion_list: {patterns: [{regex: 'a(?=b)'}]}}}":        ": RE2 rejects",
		inCluster("") + "stats_sinks: [{name: envoy.statsd, config: {tcp_cluster_name: d}}]":                      `: stats_sinks: Envoy needs cluster "d"`,
	} {
		problems := importYAML(t, file).Problems
		if len(problems) != 1 || !strings.Contains(problems[0].Resource+": "+problems[0].Detail, want) {
			t.Errorf("%s: got %v, want %q", file, problems, want)
		}
	}
}

// TestReplacedV1Server: the protocol of the old control plane is irrelevant after the import.
func TestReplacedV1Server(t *testing.T) {
	const source = "api_type: REST_LEGACY, cluster_names: [old]"
	got := importYAML(t, inEDSSource(source)+"dynamic_resources: {cds_config: {api_config_source: {"+source+"}}}")
	if got.Problems != nil || !strings.Contains(string(got.Resources[0].Raw), `"ads"`) ||
		!strings.Contains(strings.Join(got.Remarks, "\n"), `replaces server "old", whose v1 API`) {
		t.Errorf("%s\n%v\n%q", got.Resources[0].Raw, got.Problems, got.Remarks)
	}
}

func TestServersThatNeedV3AreNamed(t *testing.T) {
	const (
		authz    = `server "app" must implement envoy.service.auth.v3.Authorization`
		limits   = `server "app" must implement envoy.service.ratelimit.v3.RateLimitService`
		v3Filter = `name: a, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.ext_authz.v3.ExtAuthz, ` +
			"failure_mode_allow: true, " + grpcApp
		source = "api_type: GRPC, transport_api_version: V2, grpc_services: [{envoy_grpc: {cluster_name: app}}]"
	)
	for file, want := range map[string]struct{ server, warning string }{
		inHTTPFilter("name: envoy.ext_authz, config: {failure_mode_allow: true, " + grpcApp + "}"): {
			authz, `warning: listener "l": ext_authz fails open (failure_mode_allow): if server "app"`,
		},
		inHTTPFilter("name: envoy.ext_authz, config: {" + grpcApp + "}"):                                    {authz, ""},
		inHTTPFilter("name: envoy.ext_authz, config: {transport_api_version: V3, " + grpcApp + "}"):         {},
		inHTTPFilter("name: envoy.ext_authz, config: {failure_mode_allow: true, http_service: {}}"):         {},
		inHTTPFilter("name: envoy.ext_authz, config: {grpcService: {googleGrpc: {targetUri: 'a.test:1'}}}"): {`server "a.test:1"`, ""},
		inNetworkFilter(v3Filter + "}"):                                                                                    {},
		inNetworkFilter(v3Filter + ", transport_api_version: V2}"):                                                         {authz, "fails open"},
		inHTTPFilter("name: envoy.rate_limit, config: {}") + "rate_limit_service: {" + grpcApp + "}":                       {limits, "rate limiting fails open"},
		inNetworkFilter("name: envoy.ratelimit, config: {failure_mode_deny: true, rate_limit_service: {" + grpcApp + "}}"): {limits, ""},
		inManager("access_log: [{name: envoy.http_grpc_access_log, config: {common_config: {" + grpcApp + "}}}]"):          {"AccessLogService", ""},
		inCluster("") + "stats_sinks: [{name: envoy.metrics_service, config: {" + grpcApp + "}}]":                          {"MetricsService", ""},
		inEDSSource(source): {`server "app" must implement the v3 discovery services`, ""},
		inEDSSource(source) + "dynamic_resources: {ads_config: {" + source + "}}":                         {},
		inCluster("") + "hds_config: {" + source + "}\ndynamic_resources: {ads_config: {" + source + "}}": {`server "app"`, ""},
	} {
		remarks := importYAML(t, file).Remarks
		for marker, text := range map[string]string{"must implement": want.server, "warning: ": want.warning} {
			found := ""
			for _, r := range remarks {
				if strings.Contains(r, marker) {
					found += r
				}
			}
			if (found == "") != (text == "") || !strings.Contains(found, text) {
				t.Errorf("%s: got %q, want %q", file, found, text)
			}
		}
	}
}

// TestTranslatedTypesAreKnown: only an extension that Envoy really lacks is reported as missing.
func TestTranslatedTypesAreKnown(t *testing.T) {
	for typeName, want := range map[string]string{
		"envoy.config.filter.http.router.v2.Router":           "",
		"envoy.config.filter.http.ext_authz.v2alpha.ExtAuthz": "",
		"envoy.config.filter.http.squash.v2.Squash":           "unless your build includes it",
		"envoy.config.trace.v2.LightstepConfig":               "use envoy.tracers.opentelemetry",
	} {
		got := importYAML(t, inHTTPFilter(`name: a, typed_config: {"@type": `+strconv.Quote("type.googleapis.com/"+typeName)+"}"))
		remarks := strings.Join(got.Remarks, "\n")
		if strings.Contains(remarks, "remove it") != (want != "") || !strings.Contains(remarks, want) {
			t.Errorf("%s: %s", typeName, remarks)
		}
	}
}
