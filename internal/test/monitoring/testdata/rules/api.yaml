# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/api.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "HighErrorRate fires"
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="200"}'
        values: '0+1200x60'
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="503"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighErrorRate", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="HighErrorRate"}'
            value: 1
  - name: "HighErrorRate stays silent: under one percent, and probes of a node that is not ready"
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="200"}'
        values: '0+1200x60'
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="503"}'
        values: '0+10x60'
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/ready", status="503"}'
        values: '0+1000x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighErrorRate", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "HighErrorRate fires"
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="500"}'
        values: '0+120x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighErrorRate", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="HighErrorRate"}'
            value: 1
  - name: "HighErrorRate stays silent: half a request a second"
    interval: 1m
    input_series:
      - series: 'http_requests_total{job="envoy-control-plane", instance="a", method="GET", path="/api/v1/cluster", status="500"}'
        values: '0+30x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighErrorRate", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "HighLatency fires"
    interval: 1m
    input_series:
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="0.5", method="GET", path="/api/v1/cluster"}'
        values: '0+90x60'
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="1", method="GET", path="/api/v1/cluster"}'
        values: '0+100x60'
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="+Inf", method="GET", path="/api/v1/cluster"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighLatency", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="HighLatency"}'
            value: 1
  - name: "HighLatency stays silent: all within half a second"
    interval: 1m
    input_series:
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="0.5", method="GET", path="/api/v1/cluster"}'
        values: '0+100x60'
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="1", method="GET", path="/api/v1/cluster"}'
        values: '0+100x60'
      - series: 'http_request_duration_seconds_bucket{job="envoy-control-plane", le="+Inf", method="GET", path="/api/v1/cluster"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HighLatency", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "EventSubscribersCut fires"
    interval: 1m
    input_series:
      - series: 'ecp_event_subscribers_cut_total{job="envoy-control-plane", instance="a", reason="too_slow"}'
        values: '0+12x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EventSubscribersCut", alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - labels: '{alertname="EventSubscribersCut"}'
            value: 1
  - name: "EventSubscribersCut stays silent: one a minute; a node that stops"
    interval: 1m
    input_series:
      - series: 'ecp_event_subscribers_cut_total{job="envoy-control-plane", instance="a", reason="too_slow"}'
        values: '0+1x60'
      - series: 'ecp_event_subscribers_cut_total{job="envoy-control-plane", instance="a", reason="stopping"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EventSubscribersCut", alertstate="firing"})
        eval_time: 22m
        exp_samples: []
