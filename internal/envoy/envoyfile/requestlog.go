package envoyfile

import (
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// The settings in this file are those of docs/operate/logs.md.
const (
	typeManager     = typePrefix + "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
	typeFilterState = typePrefix + "envoy.extensions.filters.network.set_filter_state.v3.Config"
	requestLogMark  = "ecp.requests"
)

// addRequestLog makes the HTTP filter chains and connection managers in a resource send their failed
// requests to the nodes. It reports whether the resource needs [requestLogExtension].
func addRequestLog(resource object) (needed bool) {
	if resource.field("api_listener") != nil { // gRPC applications have no access logs
		return false
	}
	visit("", map[string]any(resource), func(key string, o object) {
		if o.text("@type") == typeManager && !slices.Contains(serversIn(o.field("access_log")), xdscluster.Name) {
			if o.field("access_log") == nil {
				o.remove("access_log") // it may be null
			}
			o.add("access_log", requestLogger())
		}
		filters := objects(o.field("filters"))
		if !isFilterChain(key) || !slices.ContainsFunc(filters, isManagerFilter) {
			return
		}
		needed = true
		if !slices.ContainsFunc(filters, func(f object) bool { return f.text("name") == xdscluster.RawRequestLog }) {
			o.set(append([]any{requestLogFilter()}, list(o.field("filters"))...), "filters")
		}
	})
	return needed
}

func isManagerFilter(filter object) bool {
	discovered := list(filter.object("config_discovery").field("type_urls"))
	return filter.object("typed_config").text("@type") == typeManager || slices.Contains(discovered, any(typeManager))
}

// requestLogExtension returns the resource that marks the connections whose requests are logged.
func requestLogExtension() keys {
	mark := keys{
		"object_key": requestLogMark, "factory_key": "envoy.string",
		"format_string": keys{"text_format_source": keys{"inline_string": "1"}},
	}
	return keys{
		"@type": TypeExtension, "name": xdscluster.RawRequestLog,
		"typed_config": keys{"@type": typeFilterState, "on_new_connection": []any{mark}},
	}
}

func requestLogFilter() keys {
	return keys{"name": xdscluster.RawRequestLog, "config_discovery": keys{
		"config_source": fromADS(), "default_config": keys{"@type": typeFilterState}, "type_urls": []any{typeFilterState},
	}}
}

func requestLogger() keys {
	join := func(kind string, filters ...any) keys { return keys{kind: keys{"filters": filters}} }
	atLeast := func(n int) keys { return keys{"comparison": keys{"op": "GE", "value": keys{"default_value": n}}} }
	isGRPC := keys{"name": "content-type", "string_match": keys{"prefix": "application/grpc"}}
	failedOrSlow := join("or_filter",
		keys{"status_code_filter": atLeast(400)},
		keys{"response_flag_filter": keys{}},
		keys{"duration_filter": atLeast(1000)},
		join("and_filter",
			keys{"header_filter": keys{"header": isGRPC}},
			keys{"grpc_status_filter": keys{"statuses": []any{"OK"}, "exclude": true}},
		),
	)
	marked := keys{"extension_filter": keys{"name": "cel", "typed_config": keys{
		"@type":      typePrefix + "envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter",
		"expression": "'" + requestLogMark + "' in filter_state",
	}}}
	return keys{"name": "failed", "filter": join("and_filter", failedOrSlow, marked), "typed_config": keys{
		"@type": typePrefix + "envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig",
		"common_config": keys{
			"log_name": "failed", "transport_api_version": "V3", "buffer_size_bytes": 64 << 10,
			"grpc_service": keys{"envoy_grpc": keys{"cluster_name": xdscluster.Name}},
		},
		"additional_request_headers_to_log":   []any{"x-envoy-original-host"},
		"additional_response_headers_to_log":  []any{"grpc-status"},
		"additional_response_trailers_to_log": []any{"grpc-status"},
	}}
}
