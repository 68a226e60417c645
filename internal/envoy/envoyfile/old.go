package envoyfile

import (
	"cmp"
	"maps"
	"strings"
)

// oldField is a v2 field that v3 does not have or that Envoy rejects.
type oldField struct {
	now string // the replacement, or "" for none
	// turn stores the value in its new form; nil means that the field was only renamed. If the
	// value has no new form, turn puts the field back and retiredFields explains it.
	turn func(o object, v any)
}

// hiddenPrefix marks v2 fields and enum values in the config dumps of Envoys that had both APIs.
const hiddenPrefix = "hidden_envoy_deprecated_"

// keys is an object that is written into a file.
type keys = map[string]any

// oldFields has the fields that messages of v3 have lost. Those that name an extension have also lost "config".
var oldFields = map[string]map[string]oldField{
	"envoy.config.bootstrap.v3.Bootstrap": {
		"rate_limit_service": {"", leaveOut}, // see nameServers
		"runtime":            {"layered_runtime", putRuntime},
	},
	"envoy.config.cluster.v3.Cluster": {
		"drain_connections_on_host_removal": {now: "ignore_health_on_host_removal"},
		"extension_protocol_options":        {"typed_extension_protocol_options", putProtocolOptions},
		"hosts":                             {"load_assignment", putHosts},
		"tls_context":                       {"transport_socket", putTLS("UpstreamTlsContext")},
	},
	"envoy.config.cluster.v3.Cluster.RingHashLbConfig": {
		"deprecated_v1": {"", func(o object, v any) {
			if settings, _ := v.(keys); isTrue(object(settings).field("use_std_hash")) {
				o["deprecated_v1"] = v
			}
		}},
	},
	apiConfigSource: {"cluster_name": {now: "cluster_names"}},
	"envoy.config.core.v3.HealthCheck": {
		"redis_health_check": {"custom_health_check", func(o object, v any) {
			config, _ := v.(keys)
			config = maps.Clone(config)
			if config == nil {
				config = keys{}
			}
			config["@type"] = typePrefix + "envoy.extensions.health_checkers.redis.v3.Redis"
			o["custom_health_check"] = keys{"name": "envoy.health_checkers.redis", "typed_config": config}
		}},
	},
	"envoy.config.core.v3.HealthCheck.HttpHealthCheck": {
		"service_name": {"service_name_matcher", put("service_name_matcher", "prefix")},
		"use_http2": {"codec_client_type", func(o object, v any) {
			if isTrue(v) {
				o["codec_client_type"] = "HTTP2"
			}
		}},
	},
	"envoy.config.core.v3.Node": {"build_version": {"", leaveOut}},
	"envoy.config.endpoint.v3.ClusterLoadAssignment.Policy": {
		"disable_overprovisioning": {"overprovisioning_factor", func(o object, v any) {
			if isTrue(v) {
				o["overprovisioning_factor"] = 100
			}
		}},
	},
	networkFilter:                               {"deprecated_v1": {"", leaveOut}},
	"envoy.config.listener.v3.FilterChain":      {"tls_context": {"transport_socket", putTLS("DownstreamTlsContext")}},
	"envoy.config.listener.v3.FilterChainMatch": {"sni_domains": {now: "server_names"}},
	"envoy.config.listener.v3.Listener": {
		"bugfix_reverse_write_filter_order": {"", leaveOutIfTrue("bugfix_reverse_write_filter_order")},
	},
	"envoy.config.listener.v3.UdpListenerConfig": {
		"udp_listener_name": {"", func(o object, v any) {
			if v != "raw_udp_listener" {
				o["udp_listener_name"] = v
			}
		}},
	},
	"envoy.config.ratelimit.v3.RateLimitServiceConfig": {
		"cluster_name":         {"grpc_service", put("grpc_service", "envoy_grpc", "cluster_name")},
		"use_data_plane_proto": {"", leaveOut},
	},
	"envoy.config.rbac.v3.Principal.Authenticated": {"name": {"principal_name", put("principal_name", "exact")}},
	"envoy.config.route.v3.CorsPolicy": {
		"allow_origin":       {"allow_origin_string_match", putEach("allow_origin_string_match", exact)},
		"allow_origin_regex": {"allow_origin_string_match", putEach("allow_origin_string_match", safeRegex)},
		"enabled": {"filter_enabled", func(o object, v any) {
			if !isTrue(v) {
				o["filter_enabled"] = keys{"default_value": keys{"numerator": 0}}
			}
		}},
	},
	"envoy.config.route.v3.HeaderMatcher": {
		"regex":       {"string_match", putRegexValue},
		"regex_match": {"string_match", func(o object, v any) { o["string_match"] = safeRegex(v) }},
		"value":       {"string_match", putExactValue},
	},
	"envoy.config.route.v3.QueryParameterMatcher": {
		"regex": {"string_match", putRegexValue},
		"value": {"string_match", putExactValue},
	},
	"envoy.config.route.v3.RateLimit.Action": {"dynamic_metadata": {now: "metadata"}},
	"envoy.config.route.v3.Route":            {"per_filter_config": {now: "typed_per_filter_config"}},
	"envoy.config.route.v3.RouteAction": {
		"auto_host_rewrite_header": {now: "host_rewrite_header"},
		"request_mirror_policy":    {now: "request_mirror_policies"},
		"use_websocket": {"upgrade_configs", func(o object, v any) {
			if isTrue(v) {
				o.add("upgrade_configs", keys{"upgrade_type": "websocket"})
			}
		}},
	},
	"envoy.config.route.v3.RouteAction.RequestMirrorPolicy": {
		"runtime_key": {"runtime_fraction", func(o object, v any) {
			o["runtime_fraction"] = keys{"runtime_key": v, "default_value": keys{"numerator": 0}}
		}},
	},
	"envoy.config.route.v3.RouteMatch": {
		"regex": {"safe_regex", putRegex},
		"runtime": {"runtime_fraction", func(o object, v any) {
			before, _ := v.(keys)
			o.set(object(before).field("runtime_key"), "runtime_fraction", "runtime_key")
			o.set(cmp.Or(object(before).field("default_value"), any(0)), "runtime_fraction", "default_value", "numerator")
		}},
	},
	"envoy.config.route.v3.VirtualCluster": {
		"method":  {"headers", func(o object, v any) { o.add("headers", keys{"name": ":method", "string_match": exact(v)}) }},
		"pattern": {"headers", func(o object, v any) { o.add("headers", keys{"name": ":path", "string_match": safeRegex(v)}) }},
	},
	"envoy.config.route.v3.VirtualHost":                   {"per_filter_config": {now: "typed_per_filter_config"}},
	"envoy.config.route.v3.WeightedCluster.ClusterWeight": {"per_filter_config": {now: "typed_per_filter_config"}},
	"envoy.extensions.filters.common.fault.v3.FaultDelay": {
		"percent": {"percentage", put("percentage", "numerator")},
		"type":    {"", leaveOut},
	},
	"envoy.extensions.filters.http.buffer.v3.Buffer": {"max_request_time": {"", leaveOut}},
	"envoy.extensions.filters.http.dynamic_forward_proxy.v3.PerRouteConfig": {
		"auto_host_rewrite_header": {now: "host_rewrite_header"},
		"host_rewrite":             {now: "host_rewrite_literal"},
	},
	"envoy.extensions.filters.http.ext_authz.v3.ExtAuthz": {"use_alpha": {"", leaveOut}},
	"envoy.extensions.filters.http.ext_authz.v3.HttpService": {
		"allowed_authorization_headers": {"authorization_response", func(o object, v any) {
			o.set(headerPatterns(v), "authorization_response", "allowed_upstream_headers")
			o.set(headerPatterns(v), "authorization_response", "allowed_client_headers")
		}},
		"allowed_request_headers": {"authorization_request.allowed_headers", func(o object, v any) {
			o.set(headerPatterns(v), "authorization_request", "allowed_headers")
		}},
		"authorization_headers_to_add": {"authorization_request.headers_to_add", put("authorization_request", "headers_to_add")},
	},
	"envoy.extensions.filters.http.fault.v3.FaultAbort": {"percent": {"percentage", put("percentage", "numerator")}},
	"envoy.extensions.filters.http.health_check.v3.HealthCheck": {
		"endpoint": {"headers", func(o object, v any) { o.add("headers", keys{"name": ":path", "string_match": exact(v)}) }},
	},
	"envoy.extensions.filters.http.rbac.v3.RBACPerRoute": {"disabled": {"", leaveOutIfTrue("disabled")}},
	connectionManager: {
		"bugfix_reverse_encode_order": {"", leaveOutIfTrue("bugfix_reverse_encode_order")},
		"idle_timeout":                {"common_http_protocol_options", put("common_http_protocol_options", "idle_timeout")},
	},
	httpFilter: {"deprecated_v1": {"", leaveOut}},
	"envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.SetCurrentClientCertDetails": {
		"san": {"uri", func(o object, v any) { o["uri"] = isTrue(v) }},
	},
	"envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.Tracing": {
		"operation_name": {"", leaveOut}, // see moveFields
		"request_headers_for_tags": {"custom_tags", putEach("custom_tags", func(name any) keys {
			return keys{"tag": name, "request_header": keys{"name": name}}
		})},
	},
	"envoy.extensions.filters.network.redis_proxy.v3.RedisProxy": {
		"cluster": {"prefix_routes", put("prefix_routes", "catch_all_route", "cluster")},
	},
	"envoy.extensions.filters.network.redis_proxy.v3.RedisProxy.PrefixRoutes": {
		"catch_all_cluster": {"catch_all_route", put("catch_all_route", "cluster")},
	},
	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy": {"deprecated_v1": {"cluster", putOnlyRoute}},
	"envoy.extensions.transport_sockets.tls.v3.CertificateValidationContext": {
		"require_ocsp_staple":     {"", leaveOut}, // never implemented
		"verify_subject_alt_name": {"match_subject_alt_names", putEach("match_subject_alt_names", exact)},
	},
	"envoy.type.matcher.v3.StringMatcher": {"regex": {"safe_regex", putRegex}},
}

// removedFields has advice to append to the remark about a removed field.
var removedFields = map[string]string{
	"max_request_time":   "; use request_timeout in the HTTP connection manager",
	"rate_limit_service": " from the bootstrap; each rate limit filter needs its own rate_limit_service",
}

const remoteAddress = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"

// oldValues has the renamed enum values and format operators, by message.
var oldValues = map[string][]struct{ field, old, now string }{
	"envoy.config.cluster.v3.Cluster":                       {{"lb_policy", "ORIGINAL_DST_LB", "CLUSTER_PROVIDED"}},
	"envoy.config.core.v3.HeaderValue":                      {{"value", "%CLIENT_IP%", remoteAddress}},
	"envoy.config.listener.v3.FilterChainMatch":             {{"source_type", "LOCAL", "SAME_IP_OR_LOOPBACK"}},
	"envoy.extensions.access_loggers.file.v3.FileAccessLog": {{"format", "%DOWNSTREAM_ADDRESS%", remoteAddress}},
}

// Successor says what to write in place of a field that a v3 message does not have. It returns ""
// if the field is not part of the v2 API.
func Successor(message, field string) string {
	field = Snake(field)
	old, ok := oldFields[message][field]
	_, names := extended[message]
	switch {
	case retiredFields[message][field] != "":
		return retiredFields[message][field]
	case ok && old.now == "":
		return "remove it" + removedFields[field]
	case ok:
		return "use " + old.now
	case names && field == "config":
		return useTypedConfig
	}
	return ""
}

func leaveOut(object, any) {}

// leaveOutIfTrue drops a switch if it is true, which v3 means by leaving it out.
func leaveOutIfTrue(field string) func(o object, v any) {
	return func(o object, v any) {
		if !isTrue(v) {
			o[field] = v
		}
	}
}

// put returns a function that stores a value at a path.
func put(path ...string) func(o object, v any) {
	return func(o object, v any) { o.set(v, path...) }
}

// putEach returns a function that adds each element of a value to a list.
func putEach(field string, turn func(v any) keys) func(o object, v any) {
	return func(o object, v any) {
		for _, element := range list(v) {
			o.add(field, turn(element))
		}
	}
}

func exact(v any) keys { return keys{"exact": v} }

func safeRegex(v any) keys { return keys{"safe_regex": regexMatcher(v)} }

func putRegex(o object, v any) { o["safe_regex"] = regexMatcher(v) }

// putExactValue stores the value of a header or query parameter matcher. Without a value, the
// matcher tests for presence, in v2 as in v3.
func putExactValue(o object, v any) {
	if v != "" {
		o["string_match"] = exact(v)
	}
}

// putRegexValue receives the field "regex", which says whether "value" is a regular expression.
func putRegexValue(o object, v any) {
	if value, ok := o.take("value"); ok && isTrue(v) {
		o["string_match"] = safeRegex(value)
	} else if ok {
		putExactValue(o, value)
	}
}

// headerPatterns returns a ListStringMatcher for header names, or nil if there are none.
func headerPatterns(names any) any {
	var patterns []any
	for _, name := range list(names) {
		patterns = append(patterns, exact(name))
	}
	if patterns == nil {
		return nil
	}
	return keys{"patterns": patterns}
}

// protocolOptions has the types of a cluster's options for network filters.
var protocolOptions = map[string]string{
	"envoy.filters.network.redis_proxy":  "envoy.extensions.filters.network.redis_proxy.v3.RedisProtocolOptions",
	"envoy.filters.network.thrift_proxy": "envoy.extensions.filters.network.thrift_proxy.v3.ThriftProtocolOptions",
}

func putProtocolOptions(o object, v any) {
	all, _ := v.(keys)
	for name, options := range all {
		options, ok := options.(keys)
		if of := protocolOptions[newName(networkFilter, name)]; ok && of != "" {
			options["@type"] = typePrefix + of
			o.set(options, "typed_extension_protocol_options", newName(networkFilter, name))
			delete(all, name)
		}
	}
	if all == nil || len(all) > 0 {
		o["extension_protocol_options"] = v
	}
}

// putOnlyRoute names the cluster of a single route. Several routes are now filter chains, which people must write.
func putOnlyRoute(o object, v any) {
	before, _ := v.(keys)
	routes, _ := before["routes"].([]any)
	if len(routes) == 1 {
		if route, ok := routes[0].(keys); ok && len(route) == 1 {
			o["cluster"] = route["cluster"]
			return
		}
	}
	o["deprecated_v1"] = v
}

// putRuntime makes layers of the folders that had the runtime, as Envoy did.
func putRuntime(o object, v any) {
	before, _ := v.(keys)
	runtime := object(before)
	var layers []any
	if base := runtime.field("base"); base != nil {
		layers = append(layers, keys{"name": "base", "static_layer": base})
	}
	if root := runtime.text("symlink_root"); root != "" {
		layers = append(layers, keys{"name": "root", "disk_layer": keys{"symlink_root": root, "subdirectory": runtime.text("subdirectory")}})
		if override := runtime.text("override_subdirectory"); override != "" {
			layers = append(layers, keys{"name": "override", "disk_layer": keys{
				"symlink_root": root, "subdirectory": override, "append_service_cluster": true,
			}})
		}
	}
	o["layered_runtime"] = keys{"layers": append(layers, keys{"name": "admin", "admin_layer": keys{}})}
}

func putHosts(o object, v any) {
	if o.field("load_assignment") != nil {
		return // it took precedence in v2
	}
	var endpoints []any
	for _, address := range list(v) {
		endpoints = append(endpoints, keys{"endpoint": keys{"address": address}})
	}
	o["load_assignment"] = keys{"cluster_name": o.text("name"), "endpoints": []any{keys{"lb_endpoints": endpoints}}}
}

func putTLS(context string) func(o object, v any) {
	return func(o object, v any) {
		if o.field("transport_socket") != nil {
			return // it took precedence in v2
		}
		config := keys{}
		if v, ok := v.(keys); ok {
			config = v
		}
		config["@type"] = typePrefix + "envoy.extensions.transport_sockets.tls.v3." + context
		o["transport_socket"] = keys{"name": "envoy.transport_sockets.tls", "typed_config": config}
	}
}

// isTrue reads a boolean, which may have the form {"value": true} or be text.
func isTrue(v any) bool {
	switch v := v.(type) {
	case bool:
		return v
	case string:
		return strings.EqualFold(v, "true")
	case keys:
		return isTrue(v["value"])
	}
	return false
}

// list returns the elements of a list. A single value counts as a list.
func list(v any) []any {
	if v, ok := v.([]any); ok {
		return v
	}
	return []any{v}
}
