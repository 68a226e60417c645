# These cases last a day, so they evaluate fewer rules, and less often.
rule_files: [../../../../../deploy/monitoring/rules/problems.yaml]
evaluation_interval: 5m
tests:
  - name: "UpgradeUnfinished fires"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="UpgradeUnfinished", severity="warning", subject="cluster"}'
        values: '1x700 stale'
      - series: 'ecp_problem{job="envoy-control-plane", instance="b", code="UpgradeUnfinished", severity="warning", tenant="t", fleet="edge", subject="edge"}'
        values: '_x703 1x800'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpgradeUnfinished", alertstate="firing"})
        eval_time: 1445m
        exp_samples:
          - labels: '{alertname="UpgradeUnfinished"}'
            value: 1
  - name: "UpgradeUnfinished stays silent: less than a day"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="UpgradeUnfinished", severity="warning", subject="cluster"}'
        values: '1x1400'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpgradeUnfinished", alertstate="firing"})
        eval_time: 23h
        exp_samples: []
