# Envoy bootstrap: the proxy's identity and the control plane's addresses. All other configuration
# arrives over xDS.
node:
  id: edge-1
  cluster: edge
  metadata: {live_metrics_only: true}
admin:
  address:
    socket_address: {address: 127.0.0.1, port_value: 9901}
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    transport_api_version: V3
    set_node_on_first_message_only: true
    grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          # Reconnect quickly when a node goes down.
          retry_policy:
            retry_back_off: {base_interval: 0.2s, max_interval: 5s}
  cds_config:
    ads: {}
    resource_api_version: V3
    initial_fetch_timeout: 0s
  lds_config:
    ads: {}
    resource_api_version: V3
    initial_fetch_timeout: 0s
# Without metrics, a change that breaks a site is not rolled back.
stats_flush_interval: 10s
stats_sinks:
  - name: envoy.stat_sinks.metrics_service
    typed_config:
      "@type": type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig
      transport_api_version: V3
      emit_tags_as_labels: true
      histogram_emit_mode: HISTOGRAM
      grpc_service: {envoy_grpc: {cluster_name: envoy_control_plane}}
# AES-GCM instead of AES-CBC for the cookies of OIDC policies (CVE-2026-47775).
layered_runtime:
  layers:
    - name: envoy_control_plane
      static_layer:
        envoy.reloadable_features.oauth2_use_gcm_encryption: true
        envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat: false
        # Close the connections of a replaced filter chain after their next response.
        envoy.reloadable_features.filter_chain_drain_uses_configured_strategy: false
    - name: envoy_control_plane_admin
      admin_layer: {}
# Envoy opens no listener until every DNS lookup has succeeded or timed out.
typed_dns_resolver_config:
  name: envoy.network.dns_resolver.cares
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
    query_timeout_seconds: 1
    query_tries: 2
static_resources:
  clusters:
    - name: envoy_control_plane
      type: STRICT_DNS
      connect_timeout: 1s
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: {interval: 10s, timeout: 5s}
      load_assignment:
        cluster_name: envoy_control_plane
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: api-1, port_value: 18000}}}
              - endpoint: {address: {socket_address: {address: api-2, port_value: 18000}}}
              - endpoint: {address: {socket_address: {address: api-3, port_value: 18000}}}
