# HTTPS listener, with the certificate in the secret "shop". On a server, use 0.0.0.0 and port 443.
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: https
address:
  socket_address: {address: 127.0.0.1, port_value: 10443}
per_connection_buffer_limit_bytes: 32768 # limits the memory that a slow client can occupy
filter_chains:
  - transport_socket_connect_timeout: 10s # for the TLS handshake
    transport_socket:
      name: envoy.transport_sockets.tls
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
        common_tls_context:
          alpn_protocols: [h2, http/1.1] # without this, browsers do not use HTTP/2
          tls_certificate_sds_secret_configs:
            - name: shop
              sds_config: {ads: {}, resource_api_version: V3}
    filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: https
          use_remote_address: true # clients connect directly, so add their address to X-Forwarded-For
          upgrade_configs:
            - upgrade_type: websocket
          stream_idle_timeout: 300s # also closes WebSockets that send nothing, not even pings
          request_headers_timeout: 10s
          common_http_protocol_options: {idle_timeout: 600s}
          http2_protocol_options:
            max_concurrent_streams: 100
            initial_stream_window_size: 65536
            initial_connection_window_size: 1048576
          # Routes and backends must agree on what a path such as /a/../admin or //admin means.
          normalize_path: true
          merge_slashes: true
          access_log:
            - name: envoy.access_loggers.stdout
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
          rds:
            route_config_name: https
            config_source: {ads: {}, resource_api_version: V3}
          http_filters:
            - name: envoy.filters.http.router
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
---
# HTTP listener. On a server, use 0.0.0.0 and port 80.
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: http
address:
  socket_address: {address: 127.0.0.1, port_value: 10088}
per_connection_buffer_limit_bytes: 32768
filter_chains:
  - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: http
          use_remote_address: true
          request_headers_timeout: 10s
          common_http_protocol_options: {idle_timeout: 60s}
          access_log:
            - name: envoy.access_loggers.stdout
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
          rds:
            route_config_name: http
            config_source: {ads: {}, resource_api_version: V3}
          http_filters:
            - name: envoy.filters.http.router
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
