# Fields that were retired during the v2 API and have an exact equivalent.
node: {id: a, cluster: a, hidden_envoy_deprecated_build_version: "1"}
rate_limit_service: {cluster_name: rpc, use_data_plane_proto: true}
stats_sinks:
- {name: envoy.metrics_service, config: {grpc_service: {envoy_grpc: {cluster_name: rpc}}}}
static_resources:
  listeners:
  - name: web
    address: {socket_address: {address: 127.0.0.1, port_value: 8080}}
    bugfix_reverse_write_filter_order: true
    filter_chains:
    - filter_chain_match: {source_type: LOCAL}
      filters:
      - name: envoy.ratelimit
        deprecated_v1: {type: read}
        config: {stat_prefix: a, domain: a, descriptors: [{entries: [{key: a, value: b}]}]}
      - name: envoy.http_connection_manager
        config:
          stat_prefix: web
          bugfix_reverse_encode_order: true
          access_log:
          - {name: envoy.file_access_log, config: {path: /dev/null, format: "%DOWNSTREAM_ADDRESS%\n"}}
          - name: envoy.http_grpc_access_log
            config: {common_config: {log_name: a, grpc_service: {envoy_grpc: {cluster_name: rpc}}}}
          route_config:
            virtual_hosts:
            - name: web
              domains: ["*"]
              routes:
              - match: {regex: "/[0-9a-fA-F]{64}/\\w{1,32}", runtime: {runtime_key: shift, default_value: 10}}
                route:
                  cluster: web
                  request_headers_to_add: [{header: {key: x-client, value: "%CLIENT_IP%"}}]
                  response_headers_to_remove: [server]
                  rate_limits: [{actions: [{dynamic_metadata: {descriptor_key: a, metadata_key: {key: a, path: [{key: b}]}}}]}]
                per_filter_config:
                  envoy.filters.http.rbac: {disabled: true}
                  envoy.filters.http.dynamic_forward_proxy: {host_rewrite: a.example.com}
          http_filters:
          - name: envoy.ext_authz
            typed_config:
              "@type": type.googleapis.com/envoy.config.filter.http.ext_authz.v2alpha.ExtAuthz
              http_service:
                server_uri: {uri: "http://web", cluster: web, timeout: 1s}
                allowed_request_headers: [x-token]
                allowed_authorization_headers: [x-user]
                authorization_headers_to_add: [{key: x-proxy, value: edge}]
          - name: envoy.buffer
            typed_config:
              "@type": type.googleapis.com/udpa.type.v1.TypedStruct
              type_url: type.googleapis.com/envoy.config.filter.http.buffer.v2.Buffer
              value: {max_request_bytes: 100, max_request_time: 5s}
          - {name: envoy.rate_limit, config: {domain: web}}
          - {name: envoy.router, deprecated_v1: {type: decoder}}
  - name: datagrams
    address: {socket_address: {address: 127.0.0.1, port_value: 8081, protocol: UDP}}
    udp_listener_config: {udp_listener_name: raw_udp_listener}
    listener_filters:
    - name: envoy.filters.udp_listener.udp_proxy
      typed_config:
        "@type": type.googleapis.com/envoy.config.filter.udp.udp_proxy.v2alpha.UdpProxyConfig
        stat_prefix: datagrams
        cluster: web
  clusters:
  - {name: rpc, http2_protocol_options: {}, hidden_envoy_deprecated_hosts: [{pipe: {path: /rpc}}]}
  - name: web
    type: EDS
    eds_cluster_config: {eds_config: {api_config_source: {api_type: GRPC, cluster_names: [rpc]}}}
    lb_policy: RING_HASH
    ring_hash_lb_config: {deprecated_v1: {use_std_hash: false}}
    tls_context: {common_tls_context: {validation_context: {require_ocsp_staple: true}}}
  - name: polled
    type: EDS
    eds_cluster_config: {eds_config: {api_config_source: {api_type: REST, cluster_name: [rpc], refresh_delay: 5s}}}
    extension_protocol_options:
      envoy.redis_proxy: {auth_password: {environment_variable: PATH}}
  - name: thrift
    typed_extension_protocol_options:
      envoy.filters.network.thrift_proxy:
        "@type": type.googleapis.com/envoy.config.filter.network.thrift_proxy.v2alpha1.ThriftProtocolOptions
        transport: FRAMED
