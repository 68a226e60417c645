admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 0
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: envoy_control_plane
        retry_policy:
          retry_back_off:
            base_interval: 0.2s
            max_interval: 5s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
  lds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
node:
  client_features:
  - xds.config.supports-resource-ttl
  - xds.config.resource-in-sotw
  cluster: edge
  id: edge-1
static_resources:
  clusters:
  - connect_timeout: 1s
    lb_policy: ROUND_ROBIN
    load_assignment:
      cluster_name: envoy_control_plane
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: cp.example.com
                port_value: 18000
    name: envoy_control_plane
    type: STRICT_DNS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 10s
              timeout: 5s
---
# For an Envoy before 1.37, delete max_udp_channel_duration.
typed_dns_resolver_config:
  name: envoy.network.dns_resolver.cares
  typed_config:
    '@type': type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
    max_udp_channel_duration: 5s
    query_timeout_seconds: 1
    query_tries: 2
admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 0
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: envoy_control_plane
        retry_policy:
          retry_back_off:
            base_interval: 0.2s
            max_interval: 5s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
  lds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
node:
  client_features:
  - xds.config.supports-resource-ttl
  - xds.config.resource-in-sotw
  cluster: edge
  id: edge-1
static_resources:
  clusters:
  - connect_timeout: 1s
    lb_policy: ROUND_ROBIN
    load_assignment:
      cluster_name: envoy_control_plane
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: cp.example.com
                port_value: 18000
    name: envoy_control_plane
    type: STRICT_DNS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 10s
              timeout: 5s
---
# For an Envoy before 1.37, delete max_udp_channel_duration.
typed_dns_resolver_config:
  name: envoy.network.dns_resolver.cares
  typed_config:
    '@type': type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
    max_udp_channel_duration: 5s
    query_timeout_seconds: 1
    query_tries: 2
admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 0
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: envoy_control_plane
        retry_policy:
          retry_back_off:
            base_interval: 0.2s
            max_interval: 5s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
  lds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
layered_runtime:
  layers:
  - name: envoy_control_plane
    static_layer:
      envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat: false
      envoy.reloadable_features.oauth2_use_gcm_encryption: true
  - admin_layer: {}
    name: envoy_control_plane_admin
node:
  client_features:
  - xds.config.supports-resource-ttl
  - xds.config.resource-in-sotw
  cluster: edge
  id: edge-1
static_resources:
  clusters:
  - connect_timeout: 1s
    lb_policy: ROUND_ROBIN
    load_assignment:
      cluster_name: envoy_control_plane
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: cp.example.com
                port_value: 18000
    name: envoy_control_plane
    type: STRICT_DNS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 10s
              timeout: 5s
---
# For an Envoy before 1.37, delete max_udp_channel_duration.
typed_dns_resolver_config:
  name: envoy.network.dns_resolver.cares
  typed_config:
    '@type': type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
    max_udp_channel_duration: 5s
    query_timeout_seconds: 1
    query_tries: 2
admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 0
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: envoy_control_plane
        retry_policy:
          retry_back_off:
            base_interval: 0.2s
            max_interval: 5s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
  lds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
layered_runtime:
  layers:
  - name: envoy_control_plane
    static_layer:
      envoy.reloadable_features.filter_chain_drain_uses_configured_strategy: false
      envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat: false
      envoy.reloadable_features.oauth2_use_gcm_encryption: true
  - admin_layer: {}
    name: envoy_control_plane_admin
node:
  client_features:
  - xds.config.supports-resource-ttl
  - xds.config.resource-in-sotw
  cluster: edge
  id: edge-1
static_resources:
  clusters:
  - connect_timeout: 1s
    lb_policy: ROUND_ROBIN
    load_assignment:
      cluster_name: envoy_control_plane
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: cp.example.com
                port_value: 18000
    name: envoy_control_plane
    type: STRICT_DNS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 10s
              timeout: 5s
---
# For an Envoy before 1.37, delete max_udp_channel_duration.
typed_dns_resolver_config:
  name: envoy.network.dns_resolver.cares
  typed_config:
    '@type': type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig
    max_udp_channel_duration: 5s
    query_timeout_seconds: 1
    query_tries: 2
admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 0
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: envoy_control_plane
        retry_policy:
          retry_back_off:
            base_interval: 0.2s
            max_interval: 5s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
  lds_config:
    api_config_source:
      api_type: DELTA_GRPC
      grpc_services:
      - envoy_grpc:
          cluster_name: envoy_control_plane
          retry_policy:
            retry_back_off:
              base_interval: 0.2s
              max_interval: 5s
      set_node_on_first_message_only: true
      transport_api_version: V3
    initial_fetch_timeout: 0s
    resource_api_version: V3
layered_runtime:
  layers:
  - name: envoy_control_plane
    static_layer:
      envoy.reloadable_features.filter_chain_drain_uses_configured_strategy: false
      envoy.reloadable_features.oauth2_legacy_cbc_decrypt_compat: false
      envoy.reloadable_features.oauth2_use_gcm_encryption: true
  - admin_layer: {}
    name: envoy_control_plane_admin
node:
  client_features:
  - xds.config.supports-resource-ttl
  - xds.config.resource-in-sotw
  cluster: edge
  id: edge-1
  metadata:
    live_metrics_only: true
static_resources:
  clusters:
  - connect_timeout: 1s
    lb_policy: ROUND_ROBIN
    load_assignment:
      cluster_name: envoy_control_plane
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: cp.example.com
                port_value: 18000
    name: envoy_control_plane
    type: STRICT_DNS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 10s
              timeout: 5s
stats_flush_interval: 10s
stats_sinks:
- name: envoy.stat_sinks.metrics_service
  typed_config:
    '@type': type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig
    emit_tags_as_labels: true
    grpc_service:
      envoy_grpc:
        cluster_name: envoy_control_plane
    histogram_emit_mode: HISTOGRAM
    transport_api_version: V3
