package envoyfile

import (
	"maps"
	"slices"
	"strings"
)

const (
	useTypedConfig = "use typed_config with an @type"
	moveToRoute    = "move it from the route action to the route itself"
	useQUICOptions = "use quic_options for QUIC, or remove it for plain UDP"
)

// retiredFields explains the v2 fields that have no exact equivalent in v3, by message. A field
// that is also in oldFields is translated for some values and explained for the others.
var retiredFields = map[string]map[string]string{
	"envoy.config.cluster.v3.Cluster": {"extension_protocol_options": "use typed_extension_protocol_options"},
	"envoy.config.cluster.v3.Cluster.RingHashLbConfig": {
		"deprecated_v1": "remove it; Envoy no longer supports the std::hash function, so keys will map to different hosts",
	},
	"envoy.config.cluster.v3.LoadBalancingPolicy.Policy": {
		"config":       "use typed_extension_config",
		"name":         "use typed_extension_config",
		"typed_config": "use typed_extension_config",
	},
	"envoy.config.core.v3.GrpcService.GoogleGrpc.CallCredentials.MetadataCredentialsFromPlugin": {"config": useTypedConfig},

	"envoy.config.endpoint.v3.ClusterLoadAssignment.Policy": {"drop_overload": "use drop_overloads"},
	"envoy.config.listener.v3.Listener": {
		"bugfix_reverse_write_filter_order": "remove it and check the order of the filters: write filters always run in reverse order",
	},
	"envoy.config.listener.v3.UdpListenerConfig": {
		"config":            useQUICOptions,
		"typed_config":      useQUICOptions,
		"udp_listener_name": useQUICOptions,
	},
	"envoy.config.route.v3.RouteAction": {
		"request_headers_to_add":     moveToRoute,
		"response_headers_to_add":    moveToRoute,
		"response_headers_to_remove": moveToRoute,
		"websocket_config":           "use the route's upgrade_configs, idle_timeout and retry_policy",
	},
	"envoy.extensions.common.tap.v3.CommonExtensionConfig": {"tapds_config": "use admin_config or static_config"},
	"envoy.extensions.filters.http.ext_authz.v3.HttpService": {
		"response_headers_to_remove": "list the headers to keep in authorization_response.allowed_client_headers",
	},
	"envoy.extensions.filters.http.rbac.v3.RBACPerRoute": {
		"disabled": "to disable the filter for this route, keep the per-route entry but omit its rbac field; to keep the filter enabled, remove the whole entry",
	},
	connectionManager: {
		"bugfix_reverse_encode_order": "remove it and check the order of http_filters: responses always pass through the filters in reverse order",
	},
	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy": {
		"deprecated_v1": "replace each route with a filter chain that has its own filter_chain_match and tcp_proxy cluster",
	},
	"envoy.extensions.transport_sockets.tls.v3.CommonTlsContext":   {"deprecated_v1": "use alpn_protocols"},
	"envoy.extensions.transport_sockets.tls.v3.PrivateKeyProvider": {"config": useTypedConfig},
}

// retiredExtensions has advice for removed extensions, by a lower-case part of their name or type.
var retiredExtensions = [...]struct{ part, advice string }{
	{"lightstep", "use envoy.tracers.opentelemetry"},
	{"opencensus", "use envoy.tracers.opentelemetry"},
	{"dynamic.ot", "use envoy.tracers.opentelemetry"},
	{"dynamic_ot", "use envoy.tracers.opentelemetry"},
	{"dynamicot", "use envoy.tracers.opentelemetry"},
	{"capture", "use envoy.transport_sockets.tap"},
	{"client_ssl_auth", "use envoy.filters.network.rbac with authenticated principals"},
}

// replacementFor returns advice to append to a message about a missing extension, or "".
func replacementFor(extension string) string {
	for _, r := range retiredExtensions {
		if strings.Contains(strings.ToLower(extension), r.part) {
			return " (" + r.advice + " instead)"
		}
	}
	return ""
}

// explainRetired reports what remains of the v1 and v2 APIs in a message after translation.
func (t *translator) explainRetired(message string, o object) {
	if v1, _ := o.field("deprecated_v1").(bool); v1 && o.field("value") != nil {
		t.problem("deprecated_v1: Envoy no longer reads v1 filter configuration: rewrite it as %s", message)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(retiredFields[message])) {
		if o.field(name) != nil {
			t.problem("%s has no exact equivalent in %s: %s", name, message, retiredFields[message][name])
		}
	}
}
