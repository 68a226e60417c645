package resource_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// TestExtensionsNeedAType: Envoy does not find an extension by its name, so the answer has the line that is missing.
func TestExtensionsNeedAType(t *testing.T) {
	const at = "filter_chains[0].filters[0].typed_config."
	for raw, want := range map[string][2]string{ // path and type
		listener(rds, `{"name": "envoy.filters.http.cors"},`):                                    {at + "http_filters[0].typed_config.@type", "filters.http.cors.v3.Cors"},
		listener(rds, `{"name": "envoy.filters.http.cors", "typed_config": {}},`):                {at + "http_filters[0].typed_config.@type", "filters.http.cors.v3.Cors"},
		listener(rds, `{"name": "envoy.cors", "typed_config": null, "config_discovery": null},`): {at + "http_filters[0].typed_config.@type", "filters.http.cors.v3.Cors"},
		listener(rds, `{"name": "envoy.cors", "typedConfig": {}},`):                              {at + "http_filters[0].typed_config.@type", "filters.http.cors.v3.Cors"},
		listener(rds, `{"name": "envoy.buffer", "typed_config": {"max_request_bytes": 1}},`): {
			at + "http_filters[0].typed_config.@type", "filters.http.buffer.v3.Buffer",
		},
		listener(rds+`, "access_log": {"name": "envoy.access_loggers.stdout"}`, ""): {at + "access_log[0].typed_config.@type", "access_loggers.stream.v3.StdoutAccessLog"},
		listener(rds+`, "tracing": {"provider": {"name": "envoy.tracers.fluentd"}}`, ""): {
			at + "tracing.provider.typed_config.@type", "tracers.fluentd.v3.FluentdConfig",
		},
		listener(routes(`"route": {"cluster": "a"}, "typed_per_filter_config": {"envoy.filters.http.buffer": {}}`), ""): {
			at + `route_config.virtual_hosts[0].routes[0].typed_per_filter_config["envoy.filters.http.buffer"].@type`, "filters.http.buffer.v3.BufferPerRoute",
		},
		listener(routes(`"route": {"cluster": "a"}, "typed_per_filter_config": {"envoy.lua": null}`), ""): {
			at + `route_config.virtual_hosts[0].routes[0].typed_per_filter_config["envoy.lua"].@type`, "filters.http.lua.v3.LuaPerRoute",
		},
		listener(rds, `{"name": "acme"},`): {at + "http_filters[0].typed_config.@type", ""},
		cluster(`, "transport_socket": {"name": "envoy.transport_sockets.tls"}`): {
			"transport_socket.typed_config.@type", "transport_sockets.tls.v3.UpstreamTlsContext",
		},
		strings.Replace(listener(rds, ""), `"filters":`, `"transport_socket": {"name": "tls"}, "filters":`, 1): {
			"filter_chains[0].transport_socket.typed_config.@type", "transport_sockets.tls.v3.DownstreamTlsContext",
		},
		cluster(`, "health_checks": {"timeout": "1s", "interval": "1s", "unhealthy_threshold": 1, "healthy_threshold": 1,
			"custom_health_check": {"name": "envoy.health_checkers.redis"}}`): {"health_checks[0].custom_health_check.typed_config.@type", "health_checkers.redis.v3.Redis"},
		listener(routes(`"route": {"cluster": "a", "retry_policy": {"retry_host_predicate": {"name": "envoy.retry_host_predicates.previous_hosts"}}}`), ""): {
			at + "route_config.virtual_hosts[0].routes[0].route.retry_policy.retry_host_predicate[0].typed_config.@type", "retry.host.previous_hosts.v3.PreviousHostsPredicate",
		},
	} {
		line := "add the extension's @type"
		if want[1] != "" {
			line = `add "@type": type.googleapis.com/envoy.extensions.` + want[1]
		}
		r, problems := resource.New().Decode(t.Context(), "", []byte(raw))
		if r != nil || len(problems) != 1 || problems[0].Path != want[0] || problems[0].Code != wire.CodeUnknownType || !strings.HasSuffix(problems[0].Detail, line) {
			t.Errorf("%s:\n%+v\nwant %s", raw, problems, want)
		}
	}
	for _, raw := range []string{
		listener(rds, `{"name": "envoy.filters.http.cors", "is_optional": true},`),
		listener(rds, `{"name": "envoy.filters.http.cors", "config_discovery": {"config_source": {"ads": {}}, "type_urls": ["type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors"]}},`),
		cluster(`, "lb_policy": "CLUSTER_PROVIDED", "cluster_type": {"name": "envoy.cluster.original_dst"}`),
	} {
		decode(t, raw)
	}
}

// TestEveryMessageWithExtensions: what looks like the name and configuration of an extension is known as such.
func TestEveryMessageWithExtensions(t *testing.T) {
	others := []protoreflect.FullName{
		// Envoy finds these by their name.
		"envoy.config.cluster.v3.Cluster.CustomClusterType", "envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.MetadataCredentialsFromPlugin",
		// Bootstraps have them.
		"envoy.config.metrics.v3.StatsSink", "envoy.config.overload.v3.OverloadAction", "envoy.config.overload.v3.ResourceMonitor",
		// Other builds of Envoy have them.
		"envoy.extensions.filters.network.sip_proxy.v3alpha.SipFilter", "envoy.extensions.reverse_tunnel_reporters.v3alpha.reporters.ReverseConnectionReporterClient",
		// The name is that of a certificate.
		"envoy.extensions.transport_sockets.tls.v3.CommonTlsContext.CertificateProvider",
	}
	protoregistry.GlobalTypes.RangeMessages(func(mt protoreflect.MessageType) bool {
		md := mt.Descriptor()
		config := md.Fields().ByName("typed_config")
		if md.Fields().ByName("name") == nil || config == nil || config.Message() == nil || slices.Contains(others, md.FullName()) {
			return true
		}
		if !envoyfile.NamesExtension(string(md.FullName())) {
			t.Errorf("%s is not known", md.FullName())
		}
		return true
	})
}

// TestFieldsOfTheV2API: who writes an old field is told what to write today.
func TestFieldsOfTheV2API(t *testing.T) {
	for raw, want := range map[string]string{
		cluster(`, "hosts": [{"socket_address": {"address": "a", "port_value": 1}}]`): "hosts: envoy.config.cluster.v3.Cluster has no such field (removed after the v2 API): use load_assignment",
		cluster(`, "tlsContext": {}`):                                                                "use transport_socket",
		listener(rds, `{"name": "envoy.router", "config": {}},`):                                     "use typed_config with an @type",
		listener(routes(`"route": {"cluster": "a"}, "per_filter_config": {}`), ""):                   "use typed_per_filter_config",
		listener(rds+`, "tracing": {"operation_name": "egress"}`, ""):                                "remove it",
		strings.Replace(listener(routes(`"route": {"cluster": "a"}`), ""), `"prefix"`, `"regex"`, 1): "use safe_regex",
	} {
		_, problems := resource.New().Decode(t.Context(), "", []byte(raw))
		if len(problems) == 0 || !strings.HasSuffix(problems[0].Path+": "+problems[0].Detail, want) || problems[0].Code != wire.CodeUnknownField {
			t.Errorf("%s:\n%+v\nwant %s", raw, problems, want)
		}
	}
}
