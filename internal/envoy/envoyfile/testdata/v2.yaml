# A static file of the v2 API: everything here has another form in v3.
admin: {access_log_path: /dev/null, address: {socket_address: {address: 127.0.0.1, port_value: 9901}}}
static_resources:
  listeners:
  - name: web
    address: {socket_address: {address: 0.0.0.0, port_value: 8080}}
    listener_filters:
    - name: envoy.listener.tls_inspector
      config: {}
    filter_chains:
    - filters:
      - name: envoy.http_connection_manager
        config:
          codec_type: auto
          stat_prefix: web
          idle_timeout: 60s
          tracing: {operation_name: egress, request_headers_for_tags: [x-user]}
          access_log:
          - name: envoy.file_access_log
            config: {path: /dev/stdout}
          route_config:
            name: web
            virtual_hosts:
            - name: web
              domains: ["*"]
              cors:
                allow_origin: ["*"]
                allow_methods: GET, PUT
                enabled: true
              virtual_clusters:
              - {name: users, pattern: "/users/\\d+", method: GET}
              routes:
              - match: {regex: "/old/.*", headers: [{name: x-v, regex_match: "1.*"}], query_parameters: [{name: q, value: "a+", regex: true}]}
                route:
                  cluster: web
                  host_rewrite: web.example.com
                  request_mirror_policy: {cluster: web}
                  retry_policy:
                    retry_on: 5xx
                    retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts}]
              - match: {prefix: /}
                route: {cluster: web}
                per_filter_config:
                  envoy.buffer: {disabled: true}
          http_filters:
          - name: envoy.cors
          - name: envoy.buffer
            config: {max_request_bytes: 1000}
          - name: envoy.gzip
            config: {memory_level: 3, compression_level: speed, compression_strategy: huffman, content_type: [text/html], disable_on_etag_header: true}
          - name: envoy.lua
            typed_config:
              "@type": type.googleapis.com/envoy.config.filter.http.lua.v2.Lua
              inline_code: "function envoy_on_request(h) end"
          - name: envoy.router
            config: {}
  clusters:
  - name: web
    connect_timeout: 0.25s
    type: STRICT_DNS
    lb_policy: ROUND_ROBIN
    hosts: [{socket_address: {address: localhost, port_value: 8000}}]
    tls_context: {sni: web.example.com}
    health_checks:
    - {timeout: 1s, interval: 5s, unhealthy_threshold: 2, healthy_threshold: 1, http_health_check: {path: /, service_name: web, use_http2: true}}
  - name: original
    connect_timeout: 1s
    type: ORIGINAL_DST
    lb_policy: ORIGINAL_DST_LB
