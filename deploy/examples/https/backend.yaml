# The site's backend cluster and its endpoints.
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: shop
type: EDS
eds_cluster_config:
  eds_config: {ads: {}, resource_api_version: V3}
connect_timeout: 1s
per_connection_buffer_limit_bytes: 32768
# A backend that is down or hangs stops receiving requests after two failed checks.
health_checks:
  - interval: 2s
    no_traffic_interval: 2s # the default is a minute
    timeout: 2s
    unhealthy_threshold: 2
    healthy_threshold: 2
    http_health_check:
      host: shop.example.com
      path: / # use your backend's health endpoint, if it has one
      expected_statuses: [{start: 200, end: 500}]
# Without this, an endpoint that you remove keeps receiving requests while it passes its checks.
ignore_health_on_host_removal: true
circuit_breakers:
  thresholds:
    # By default, each Envoy allows 1,024 connections, including WebSockets, and only 3 concurrent retries.
    - {max_connections: 10000, max_pending_requests: 10000, max_requests: 10000, max_retries: 1000}
---
"@type": type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment
cluster_name: shop
endpoints:
  - lb_endpoints:
      - endpoint:
          address:
            socket_address: {address: 127.0.0.1, port_value: 10080}
      - endpoint:
          address:
            socket_address: {address: 127.0.0.1, port_value: 10081}
