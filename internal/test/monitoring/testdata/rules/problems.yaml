# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/problems.yaml, ../../../../../deploy/monitoring/rules/xds.yaml, ../../../../../deploy/monitoring/rules/storage.yaml, ../../../../../deploy/monitoring/rules/cluster.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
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
  - name: "ProblemReported fires for an outage beside the proxies of a deleted fleet"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", status="disconnected"}'
        values: '5x20'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", status="rejected"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="ProxiesLost", severity="critical", tenant="t", fleet="edge", subject="edge"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="ProxiesReject", severity="critical", tenant="t", fleet="mesh", subject="mesh"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (subject) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{subject="edge"}'
            value: 1
          - labels: '{subject="mesh"}'
            value: 1
  - name: "ProblemReported fires for a blocked node beside a retired scrape target"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="retired"}'
        values: '0x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="NodeDown", severity="warning", subject="cp-2"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (subject) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{subject="cp-2"}'
            value: 1
  - name: "ProblemReported fires for the sites, sources and certificates that have no alert"
    interval: 1m
    input_series:
      - series: 'ecp_site_failing{job="envoy-control-plane", instance="a", tenant="t", fleet="edge", site="a.test"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="SiteFailing", severity="critical", tenant="t", fleet="edge", subject="a.test"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="SiteFailing", severity="critical", tenant="t", fleet="edge", subject="b.test"}'
        values: '1x20'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="t", source="consul", state="failing"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="SourceFailing", severity="warning", tenant="t", subject="consul"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="SourceFailing", severity="warning", tenant="t", subject="dns"}'
        values: '1x20'
      - series: 'ecp_certificate_state{job="envoy-control-plane", instance="a", tenant="t", certificate="c.test", state="failing"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="CertificateFailing", severity="warning", tenant="t", subject="c.test"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="CertificateFailing", severity="warning", tenant="t", subject="d.test"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (subject) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{subject="b.test"}'
            value: 1
          - labels: '{subject="dns"}'
            value: 1
          - labels: '{subject="d.test"}'
            value: 1
  - name: "ProblemReported fires although an alert that names no fleet may be about the same one"
    interval: 1m
    input_series:
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="envoy_unresponsive"}'
        values: '1x20'
      - series: 'ecp_problem{job="envoy-control-plane", instance="a", code="EnvoyUnresponsive", severity="warning", tenant="t", fleet="edge", subject="edge"}'
        values: '1x20'
    promql_expr_test:
      - expr: count by (subject) (ALERTS{alertname="ProblemReported", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{subject="edge"}'
            value: 1
