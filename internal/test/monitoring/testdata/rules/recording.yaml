# Checks the recording rules with small example inputs.
rule_files: [../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: rates and shares of requests leave probes out
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="200"}'
        values: '0+540x30'
      - series: 'http_requests_total{job="envoy-control-plane", instance="b", method="PUT", path="/api/v1/cluster", status="503"}'
        values: '0+60x30'
      - series: 'http_requests_total{job="envoy-control-plane", instance="b", method="GET", path="/ready", status="503"}'
        values: '0+6000x30'
    promql_expr_test:
      - expr: job:http_requests:rate5m
        eval_time: 10m
        exp_samples: [{labels: 'job:http_requests:rate5m{job="envoy-control-plane"}', value: 10}]
      - expr: job:http_requests_failed:ratio_rate5m
        eval_time: 10m
        exp_samples: [{labels: 'job:http_requests_failed:ratio_rate5m{job="envoy-control-plane"}', value: 0.1}]
  - name: no failures are a share of 0, no requests none at all
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="busy", instance="a", method="GET", path="/api/v1/cluster", status="200"}'
        values: '0+60x30'
      - series: 'http_requests_total{job="idle", instance="a", method="GET", path="/api/v1/cluster", status="200"}'
        values: '7x30'
    promql_expr_test:
      - expr: job:http_requests_failed:ratio_rate5m
        eval_time: 10m
        exp_samples: [{labels: 'job:http_requests_failed:ratio_rate5m{job="busy"}', value: 0}]
  - name: proxies of a fleet are counted once, whatever nodes tell
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '10x30'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="b", tenant="default", fleet="edge", status="connected"}'
        values: '10x30'
    promql_expr_test:
      - expr: job_fleet:ecp_fleet_proxies:max
        eval_time: 10m
        exp_samples:
          - labels: 'job_fleet:ecp_fleet_proxies:max{job="envoy-control-plane", tenant="default", fleet="edge", status="connected"}'
            value: 10
