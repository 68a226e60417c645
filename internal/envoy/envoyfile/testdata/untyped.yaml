# Extensions of all kinds without a type, as in old tutorials.
static_resources:
  listeners:
  - name: web
    address: {socket_address: {address: 127.0.0.1, port_value: 8080}}
    listener_filters: [{name: envoy.filters.listener.tls_inspector}]
    access_log: [{name: envoy.access_loggers.stderr}]
    filter_chains:
    - transport_socket: {name: envoy.transport_sockets.raw_buffer}
      filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: web
          access_log: [{name: envoy.access_loggers.stdout, typed_config: {}}]
          original_ip_detection_extensions: [{name: envoy.http.original_ip_detection.xff, typed_config: {}}]
          route_config:
            virtual_hosts:
            - name: web
              domains: ["*"]
              routes:
              - match: {prefix: /}
                route:
                  cluster: web
                  retry_policy:
                    retry_on: 5xx
                    retry_host_predicate: [{name: envoy.retry_host_predicates.previous_hosts}]
                    host_selection_retry_max_attempts: 3
          http_filters:
          - name: envoy.filters.http.cors
          - name: envoy.filters.http.grpc_web
            typed_config: {}
          - name: envoy.filters.http.router
  - name: echo
    address: {socket_address: {address: 127.0.0.1, port_value: 8081}}
    filter_chains: [{filters: [{name: envoy.filters.network.echo}]}]
  clusters:
  - name: web
    connect_timeout: 1s
    transport_socket: {name: envoy.transport_sockets.tls}
    load_assignment:
      cluster_name: web
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8000}}}}]}]
    health_checks:
    - {timeout: 1s, interval: 5s, unhealthy_threshold: 2, healthy_threshold: 1, custom_health_check: {name: envoy.health_checkers.redis}}
