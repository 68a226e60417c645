package envoyfile_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// An HTTP listener with a part in it, and the same with the types of v3.
const (
	oldHTTP = `{"static_resources": {"listeners": [{"name": "l", "filter_chains": [{"filters": [{"name": "envoy.http_connection_manager", "config": {%}}]}]}]}}`
	newHTTP = `{"static_resources": {"listeners": [{"name": "l", "filter_chains": [{"filters": [{"name": "envoy.filters.network.http_connection_manager",
	  "typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager", %}}]}]}]}}`
	oneCluster  = `{"static_resources": {"clusters": [{"name": "c", %}]}}`
	oneRoute    = `"route_config": {"virtual_hosts": [{"routes": [{%}]}]}`
	oneHost     = `"route_config": {"virtual_hosts": [{%}]}`
	extension   = `{"@type": "type.googleapis.com/envoy.extensions.`
	oldTypedTCP = `{"static_resources": {"listeners": [{"name": "l", "filter_chains": [{%, "filters": [{"name": "envoy.tcp_proxy",
	  "typed_config": {"@type": "type.googleapis.com/envoy.config.filter.network.tcp_proxy.v2.TcpProxy", "cluster": "c"}}]}]}]}}`
	newTypedTCP = `{"static_resources": {"listeners": [{"name": "l", "filter_chains": [{%, "filters": [{"name": "envoy.filters.network.tcp_proxy",
	  "typed_config": ` + extension + `filters.network.tcp_proxy.v3.TcpProxy", "cluster": "c"}}]}]}]}}`
)

// TestImportTranslates: a file of the v2 API becomes the same as its translation.
func TestImportTranslates(t *testing.T) {
	fill := func(template, part string) string { return strings.Replace(template, "%", part, 1) }
	cluster := func(part string) string { return fill(oneCluster, part) }
	for _, c := range [][2]string{
		{cluster(`"hosts": [{"pipe": {"path": "/a"}}, {"pipe": {"path": "/b"}}]`), cluster(`"load_assignment": {"cluster_name": "c",
			"endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"pipe": {"path": "/a"}}}}, {"endpoint": {"address": {"pipe": {"path": "/b"}}}}]}]}`)},
		{cluster(`"hosts": {"pipe": {"path": "/a"}}`), cluster(`"load_assignment": {"cluster_name": "c", "endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"pipe": {"path": "/a"}}}}]}]}`)},
		{cluster(`"tlsContext": {"sni": "a"}`), cluster(`"transport_socket": {"name": "envoy.transport_sockets.tls", "typed_config": ` + extension + `transport_sockets.tls.v3.UpstreamTlsContext", "sni": "a"}}`)},
		{cluster(`"tls_context": {}, "lb_policy": "original_dst_lb"`), cluster(`"lb_policy": "CLUSTER_PROVIDED", "transport_socket": {"name": "envoy.transport_sockets.tls", "typed_config": ` + extension + `transport_sockets.tls.v3.UpstreamTlsContext"}}`)},
		{cluster(`"health_checks": [{"http_health_check": {"use_http2": true, "service_name": "s"}}]`), cluster(`"health_checks": [{"http_health_check": {"codec_client_type": "HTTP2", "service_name_matcher": {"prefix": "s"}}}]`)},
		{fill(oldTypedTCP, `"tls_context": {"common_tls_context": {"validation_context": {"verify_subject_alt_name": ["a"]}}}`), fill(newTypedTCP, `"transport_socket": {"name": "envoy.transport_sockets.tls", "typed_config": `+
			extension+`transport_sockets.tls.v3.DownstreamTlsContext", "common_tls_context": {"validation_context": {"match_subject_alt_names": [{"exact": "a"}]}}}}`)},
		{fill(oldHTTP, `"http_filters": [{"name": "envoy.router"}, {"name": "envoy.buffer", "config": {"max_request_bytes": 5}}]`), fill(newHTTP, `"http_filters": [{"name": "envoy.filters.http.router", "typed_config": `+
			extension+`filters.http.router.v3.Router"}}, {"name": "envoy.filters.http.buffer", "typed_config": `+extension+`filters.http.buffer.v3.Buffer", "max_request_bytes": 5}}]`)},
		{fill(oldHTTP, `"idle_timeout": "5s", "tracing": {"operation_name": "ingress", "request_headers_for_tags": ["a"]}`), fill(newHTTP, `"common_http_protocol_options": {"idle_timeout": "5s"}, "tracing": {"custom_tags": [{"tag": "a", "request_header": {"name": "a"}}]}`)},
		{fill(oldHTTP, `"http_filters": [{"name": "envoy.gzip", "config": {"window_bits": 10, "compression_level": "best", "content_length": 5}}]`), fill(newHTTP, `"http_filters": [{"name": "envoy.filters.http.compressor",
			"typed_config": `+extension+`filters.http.compressor.v3.Compressor", "content_length": 5, "compressor_library": {"name": "gzip", "typed_config": `+extension+`compression.gzip.compressor.v3.Gzip",
			"window_bits": 10, "compression_level": "BEST_COMPRESSION"}}}}]`)},
		{fill(oldHTTP, `"http_filters": [{"name": "envoy.ext_authz", "config": {"transport_api_version": "V2"}}]`), fill(newHTTP, `"http_filters": [{"name": "envoy.filters.http.ext_authz",
			"typed_config": `+extension+`filters.http.ext_authz.v3.ExtAuthz", "transport_api_version": "V3"}}]`)},
		{
			cluster(`"tls_context": null, "health_checks": [{"redis_health_check": {"key": "a"}}]`),
			cluster(`"health_checks": [{"custom_health_check": {"name": "envoy.health_checkers.redis", "typed_config": ` + extension + `health_checkers.redis.v3.Redis", "key": "a"}}}]`),
		},
		{
			strings.Replace(fill(oldTypedTCP, `"name": "x"`), `"cluster": "c"`, `"deprecated_v1": {"routes": [{"cluster": "c"}]}`, 1),
			fill(newTypedTCP, `"name": "x"`),
		},
		{
			fill(oldHTTP, `"tracing": {"provider": {"name": "envoy.zipkin", "config": {"collector_cluster": "z", "collector_endpoint": "/api/v1/spans"}}}`),
			fill(newHTTP, `"tracing": {"provider": {"name": "envoy.tracers.zipkin", "typed_config": {"@type": "type.googleapis.com/envoy.config.trace.v3.ZipkinConfig",
			  "collector_cluster": "z", "collector_endpoint": "/api/v2/spans", "collector_endpoint_version": "HTTP_JSON"}}}`),
		},
		{fill(oldHTTP, fill(oneRoute, `"route": {"use_websocket": true}`)), fill(newHTTP, fill(oneRoute, `"route": {"upgrade_configs": [{"upgrade_type": "websocket"}]}`))},
		{fill(oldHTTP, fill(oneRoute, `"match": {"regex": "/a.*"}, "route": {"host_rewrite": "h"}`)), fill(newHTTP, fill(oneRoute, `"match": {"safe_regex": {"regex": "/a.*"}}, "route": {"host_rewrite_literal": "h"}`))},
		{
			fill(oldHTTP, fill(oneRoute, `"match": {"query_parameters": [{"name": "a", "value": "b"}, {"name": "a", "value": "b", "regex": true}], "headers": [{"name": "a", "regex_match": "b"}]}`)),
			fill(newHTTP, fill(oneRoute, `"match": {"query_parameters": [{"name": "a", "string_match": {"exact": "b"}}, {"name": "a", "string_match": {"safe_regex": {"regex": "b"}}}], "headers": [{"name": "a", "string_match": {"safe_regex": {"regex": "b"}}}]}`)),
		},
		{fill(oldHTTP, fill(oneRoute, `"per_filter_config": {"envoy.buffer": {"disabled": true}}`)), fill(newHTTP, fill(oneRoute, `"typed_per_filter_config": {"envoy.filters.http.buffer": `+extension+`filters.http.buffer.v3.BufferPerRoute", "disabled": true}}`))},
		{fill(oldHTTP, fill(oneHost, `"cors": {"allow_origin": ["*", "a"], "allow_origin_regex": ["b"], "enabled": false}`)), fill(newHTTP, fill(oneHost, `"cors": {
			"allow_origin_string_match": [{"exact": "*"}, {"exact": "a"}, {"safe_regex": {"regex": "b"}}], "filter_enabled": {"default_value": {"numerator": 0}}}`))},
		{fill(oldHTTP, fill(oneHost, `"virtual_clusters": [{"name": "v", "pattern": "/a", "method": "GET"}]`)), fill(newHTTP, fill(oneHost, `"virtual_clusters": [{"name": "v", "headers": [
			{"name": ":method", "string_match": {"exact": "GET"}}, {"name": ":path", "string_match": {"safe_regex": {"regex": "/a"}}}]}]`))},
	} {
		got, remarks := imported(t, c[0])
		want, none := imported(t, c[1])
		if !reflect.DeepEqual(got, want) || !slices.ContainsFunc(remarks, func(r string) bool { return strings.HasPrefix(r, "translated: ") }) {
			t.Errorf("%s became\n%v\nwant\n%v\nremarks %q", c[0], got, want, remarks)
		}
		if len(none) > 0 {
			t.Errorf("a file of v3 is translated: %q", none)
		}
	}
}

// TestImportKeepsV3: what means something in v3 stays, also where it looks like the v2 API.
func TestImportKeepsV3(t *testing.T) {
	for _, file := range []string{
		strings.Replace(newHTTP, "%", `"http_filters": [{"name": "envoy.router", "typed_config": `+extension+`filters.http.router.v3.Router"}},
		  {"name": "envoy.cors", "is_optional": true}, {"name": "acme", "config_discovery": {}}], `+
			strings.Replace(oneRoute, "%", `"match": {"path": "/shop.v2.Orders/"}, "route": {"host_rewrite": "api.v2.example.com"}, "metadata": {"filter_metadata": {"a": {"hosts": "b"}}}`, 1), 1),
		strings.Replace(oneCluster, "%", `"cluster_type": {"name": "envoy.clusters.redis"}, "metadata": {"filter_metadata": {"a": {"@type": "envoy.api.v2.Cluster", "tls_context": {}}}}`, 1),
	} {
		var want struct {
			Static map[string][]map[string]any `json:"static_resources"`
		}
		if err := json.Unmarshal([]byte(file), &want); err != nil {
			t.Fatal(err)
		}
		got, remarks := imported(t, file)
		delete(got[0], "@type")
		if all := slices.Concat(want.Static["listeners"], want.Static["clusters"]); !reflect.DeepEqual(got, all) || len(remarks) > 0 {
			t.Errorf("got\n%v\nwant\n%v\nremarks %q", got, all, remarks)
		}
	}
}

func imported(t *testing.T, file string) (resources []map[string]any, remarks []string) {
	t.Helper()
	got, err := importOne([]byte(file))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	for _, r := range got.Resources {
		var o map[string]any
		if err := json.Unmarshal(r.Raw, &o); err != nil {
			t.Fatal(err)
		}
		resources = append(resources, o)
	}
	return resources, got.Remarks
}
