package explain

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	routePackage   = "envoy.config.route.v3."
	managerPackage = "envoy.extensions.filters.network.http_connection_manager.v3."

	// headerChanges are applied after routing, and cannot change the host or the path.
	headerChanges = " request_headers_to_add request_headers_to_remove response_headers_to_add response_headers_to_remove "
)

// knownFields lists the fields of each message that this package either evaluates (before the
// semicolon) or knows to have no effect on routing (after it). Any other field makes the outcome
// unknown, so a field that Envoy adds later is never silently ignored.
var knownFields = map[protoreflect.FullName]string{
	"envoy.config.listener.v3.Listener": `address additional_addresses bind_to_port filter_chains default_filter_chain
		listener_filters ; name stat_prefix stats_matcher per_connection_buffer_limit_bytes metadata drain_type
		per_connection_buffer_high_watermark_timeout listener_filters_timeout continue_on_listener_filters_timeout
		transparent freebind socket_options tcp_fast_open_queue_length traffic_direction udp_listener_config
		connection_balance_config reuse_port enable_reuse_port access_log tcp_backlog_size enable_mptcp tcp_keepalive
		max_connections_to_accept_per_socket_event ignore_global_conn_limit bypass_overload_manager`,
	"envoy.config.listener.v3.ListenerFilter": `typed_config ; name`,
	"envoy.config.listener.v3.FilterChain": `filter_chain_match filters transport_socket ; name metadata
		transport_socket_connect_timeout`,
	"envoy.config.listener.v3.FilterChainMatch": `destination_port prefix_ranges server_names transport_protocol
		application_protocols direct_source_prefix_ranges source_type source_prefix_ranges source_ports`,

	"envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext": `common_tls_context require_client_certificate ;
		session_ticket_keys session_ticket_keys_sds_secret_config disable_stateless_session_resumption session_timeout
		disable_stateful_session_resumption ocsp_staple_policy full_scan_certs_on_sni_mismatch prefer_client_ciphers`,

	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy": `cluster weighted_clusters stat_prefix ; metadata_match
		idle_timeout downstream_idle_timeout upstream_idle_timeout access_log max_connect_attempts backoff_options
		hash_policy tunneling_config max_downstream_connection_duration access_log_flush_interval access_log_options
		max_downstream_connection_duration_jitter_percentage flush_access_log_on_connected proxy_protocol_tlvs
		proxy_protocol_tlv_merge_policy upstream_connect_mode max_early_data_bytes check_drain_close`,
	"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy.WeightedCluster.ClusterWeight": `name weight ; metadata_match`,
	"envoy.extensions.filters.udp.udp_proxy.v3.UdpProxyConfig": `cluster matcher stat_prefix ; idle_timeout hash_policies
		use_original_src_ip upstream_socket_config use_per_packet_load_balancing access_log proxy_access_log
		access_log_options`,
	"envoy.extensions.filters.udp.udp_proxy.v3.Route":                                  `cluster`,
	"envoy.extensions.matching.input_matchers.consistent_hashing.v3.ConsistentHashing": `threshold modulo seed`,
	"xds.type.matcher.v3.Matcher":                                                      `matcher_list on_no_match`,
	"xds.type.matcher.v3.Matcher.OnMatch":                                              `action`,

	managerPackage + "HttpConnectionManager": `rds route_config http_filters common_http_protocol_options
		http_protocol_options scheme_header_transformation max_request_headers_kb use_remote_address xff_num_trusted_hops
		original_ip_detection_extensions upgrade_configs normalize_path merge_slashes path_with_escaped_slashes_action
		local_reply_config strip_matching_host_port strip_any_host_port strip_trailing_host_dot add_user_agent via
		append_x_forwarded_port early_header_mutation_extensions ;
		codec_type stat_prefix tracing http1_safe_max_connection_duration http2_protocol_options http3_protocol_options
		server_name server_header_transformation stream_idle_timeout stream_flush_timeout request_timeout
		request_headers_timeout drain_timeout drain_timeout_jitter delayed_close_timeout access_log access_log_options
		access_log_flush_interval flush_access_log_on_new_request internal_address_config skip_xff_append
		generate_request_id preserve_external_request_id always_set_request_id_in_response forward_client_cert_details
		set_current_client_cert_details forward_client_cert_matcher proxy_100_continue request_id_extension
		represent_ipv4_remote_address_as_ipv4_mapped_ipv6 stream_error_on_invalid_http_message proxy_status_config
		append_local_overload add_proxy_protocol_connection_state record_route_resolution_stats`,
	managerPackage + "HttpFilter": `name typed_config config_discovery disabled ; is_optional`,
	"envoy.config.core.v3.HttpProtocolOptions": `headers_with_underscores_action max_headers_count ; idle_timeout
		max_connection_duration max_connection_duration_jitter max_response_headers_kb max_stream_duration
		max_requests_per_connection`,
	"envoy.config.core.v3.Http1ProtocolOptions": `allow_custom_methods ignore_http_11_upgrade ; allow_absolute_url
		accept_http_10 default_host_for_http_10 header_key_format enable_trailers allow_chunked_length use_balsa_parser
		override_stream_error_on_invalid_http_message send_fully_qualified_url`,
	"envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation": `mutations`,
	"envoy.config.common.mutation_rules.v3.HeaderMutation":                          `remove_on_match remove append`,
	"envoy.config.core.v3.HeaderValueOption":                                        `header append_action keep_empty_value`,
	"envoy.extensions.filters.http.router.v3.Router": `; dynamic_stats start_child_span upstream_log upstream_log_options
		suppress_envoy_headers respect_expected_rq_timeout suppress_grpc_request_failure_code_stats
		reject_connect_request_early_data`,
	"envoy.extensions.filters.http.health_check.v3.HealthCheck": `pass_through_mode headers`,
	"envoy.extensions.filters.http.cors.v3.CorsPolicy": `allow_origin_string_match filter_enabled
		forward_not_matching_preflights ; allow_methods allow_headers expose_headers max_age allow_credentials
		shadow_enabled allow_private_network_access`,

	routePackage + "RouteConfiguration": `virtual_hosts internal_only_headers ignore_port_in_host_matching vhost_header
		ignore_path_parameters_in_path_matching typed_per_filter_config ; name most_specific_header_mutations_wins
		validate_clusters max_direct_response_body_size_bytes cluster_specifier_plugins request_mirror_policies
		metadata` + headerChanges,
	routePackage + "VirtualHost": `name domains routes require_tls cors typed_per_filter_config ; virtual_clusters
		rate_limits include_request_attempt_count include_attempt_count_in_response retry_policy retry_policy_typed_config
		hedge_policy include_is_timeout_retry_header per_request_buffer_limit_bytes request_body_buffer_limit
		request_mirror_policies metadata` + headerChanges,
	routePackage + "Route": `name match route redirect direct_response typed_per_filter_config ; metadata decorator tracing
		per_request_buffer_limit_bytes stat_prefix request_body_buffer_limit` + headerChanges,
	routePackage + "RouteMatch": `prefix path safe_regex path_separated_prefix path_match_policy connect_matcher
		case_sensitive runtime_fraction headers query_parameters cookies grpc`,
	routePackage + "HeaderMatcher": `name exact_match safe_regex_match range_match present_match prefix_match suffix_match
		contains_match string_match invert_match treat_missing_header_as_empty`,
	routePackage + "QueryParameterMatcher": `name string_match present_match`,
	routePackage + "CookieMatcher":         `name string_match invert_match`,
	routePackage + "RouteAction": `cluster cluster_header weighted_clusters cluster_not_found_response_code prefix_rewrite
		regex_rewrite path_rewrite_policy cors upgrade_configs ; metadata_match host_rewrite_literal auto_host_rewrite
		host_rewrite_header host_rewrite_path_regex host_rewrite append_x_forwarded_host timeout idle_timeout flush_timeout
		early_data_policy retry_policy retry_policy_typed_config request_mirror_policies priority rate_limits
		include_vh_rate_limits hash_policy max_grpc_timeout grpc_timeout_offset internal_redirect_policy
		internal_redirect_action max_internal_redirects hedge_policy max_stream_duration`,
	routePackage + "WeightedCluster": `clusters runtime_key_prefix header_name ; total_weight use_hash_policy`,
	routePackage + "WeightedCluster.ClusterWeight": `name cluster_header weight typed_per_filter_config ; metadata_match
		host_rewrite_literal` + headerChanges,
	routePackage + "RedirectAction": `https_redirect scheme_redirect host_redirect port_redirect path_redirect
		prefix_rewrite regex_rewrite response_code strip_query`,
	routePackage + "DirectResponseAction": `status ; body body_format`,
	routePackage + "FilterConfig":         `config disabled ; is_optional`,

	"envoy.type.matcher.v3.StringMatcher":                                    `exact prefix suffix safe_regex contains ignore_case`,
	"envoy.extensions.path.match.uri_template.v3.UriTemplateMatchConfig":     `path_template`,
	"envoy.extensions.path.rewrite.uri_template.v3.UriTemplateRewriteConfig": `path_template_rewrite`,
}

// understood returns an error if one of the messages has a field that knownFields does not list. It
// does not descend into nested messages, because most of them are irrelevant for a given request.
func understood(messages ...proto.Message) error {
	for _, message := range messages {
		m := message.ProtoReflect()
		if !m.IsValid() {
			continue
		}
		kind := m.Descriptor()
		if len(m.GetUnknown()) > 0 {
			return fmt.Errorf("%s has a field that is newer than this control plane node", kind.Name())
		}
		for i := range kind.Fields().Len() {
			if field := kind.Fields().Get(i); m.Has(field) && !hasWord(knownFields[kind.FullName()], string(field.Name())) {
				return fmt.Errorf("explain cannot evaluate %s.%s", kind.Name(), field.Name())
			}
		}
	}
	return nil
}

// hasWord reports whether a list separated by white space contains a word.
func hasWord(list, word string) bool {
	for w := range strings.FieldsSeq(list) {
		if w == word {
			return true
		}
	}
	return false
}
