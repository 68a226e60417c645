# Each alert fires on its condition and stays silent on near misses.
rule_files: [../rules/problems.yaml, ../rules/xds.yaml, ../rules/storage.yaml]
evaluation_interval: 1m
tests:
  - name: "ProblemReported fires"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="ProxiesLost", severity="critical", tenant="t", fleet="edge", subject="edge"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="ProblemReported"}'
            value: 1
  - name: "ProblemReported fires although another fleet has the alert"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="RolloutStopped", severity="warning", tenant="t", fleet="other", subject="other"}'
        values: '1x20'
      - series: 'ecp_fleet_rollout{job="envoy-control-plane", instance="a", tenant="t", fleet="edge", state="paused"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="ProblemReported"}'
            value: 1
  - name: "ProblemReported stays silent: other alerts are pending or firing"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="RolloutStopped", severity="warning", tenant="t", fleet="edge", subject="edge"}'
        values: '1x20'
      - series: 'ecp_fleet_rollout{job="envoy-control-plane", instance="a", tenant="t", fleet="edge", state="paused"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="EnvoyUnresponsive", severity="warning", tenant="t", fleet="edge", subject="edge"}'
        values: '1x20'
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="envoy_unresponsive"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="BackupTooOld", severity="warning", subject="cluster"}'
        values: '1x20'
      - series: 'ecp_backup_failures_total{job="envoy-control-plane", instance="a"}'
        values: '0+1x20'
      - series: 'ecp_backups_total{job="envoy-control-plane", instance="a"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "ProblemReported stays silent: only an unfinished upgrade"
    interval: 1m
    input_series:
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="UpgradeUnfinished", severity="warning", subject="cluster"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
