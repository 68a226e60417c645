# Expressions that dashboards, alerts and the metrics adapter query often. Names follow
# level:metric:operation, where the level lists the labels that remain after aggregation.
groups:
  - name: envoy-control-recording
    rules:
      - record: job:http_requests:rate5m
        # Exclude health checks of /ready and /health.
        expr: sum by (job) (rate(http_requests_total{path=~"/api/.*"}[5m]))
      - record: job:http_requests_failed:ratio_rate5m
        # A 503 from a read-only or leaderless cluster counts too: it is a failure for the client.
        expr: |
          (sum by (job) (rate(http_requests_total{path=~"/api/.*", status=~"5.."}[5m])) or 0 * job:http_requests:rate5m)
            / (job:http_requests:rate5m > 0)
      - record: instance:http_requests:rate2m
        expr: sum by (job, instance) (rate(http_requests_total{path=~"/api/.*"}[2m]))
      - record: job:http_request_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, le) (rate(http_request_duration_seconds_bucket{path=~"/api/.*"}[5m])))
      - record: job_path:http_request_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, method, path, le) (rate(http_request_duration_seconds_bucket{path=~"/api/.*"}[5m])))
      - record: job:ecp_raft_commit_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, le) (rate(ecp_raft_commit_seconds_bucket[5m])))
      - record: job:ecp_cluster_voters:max
        expr: max by (job) (ecp_cluster_nodes{role="voter"})
      - record: job:ecp_xds_streams:sum
        expr: sum by (job) (ecp_xds_streams)
      - record: job_type:ecp_xds_push_to_ack_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, type, le) (rate(ecp_xds_push_to_ack_seconds_bucket[5m])))
      - record: job_fleet:ecp_fleet_proxies:max
        # Every node reports the same value. Use max so that a lagging node cannot distort the
        # result.
        expr: max by (job, tenant, fleet, status) (ecp_fleet_proxies)
      - record: job_fleet:ecp_fleet_unreplaced_proxies:max
        # The disconnected proxies that no new proxy has replaced. Nodes with an older version do not
        # count replacements, so their value is used only if no other node reports the fleet.
        expr: |
          max by (job, tenant, fleet, status) (ecp_fleet_proxies{status="disconnected"} - ignoring (status) group_left () ecp_fleet_replaced_proxies)
            or max by (job, tenant, fleet, status) (ecp_fleet_proxies{status="disconnected"})
