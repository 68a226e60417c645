# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/xds.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "ProxiesReject fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '9x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '1x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="b", tenant="default", fleet="edge", status="rejected"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesReject", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="ProxiesReject"}'
            value: 1
  - name: "ProxiesReject stays silent: all accept"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '10x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesReject", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "ProxiesLost fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '8x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLost", alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - labels: '{alertname="ProxiesLost"}'
            value: 1
  - name: "ProxiesLost stays silent: two of a hundred"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '98x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLost", alertstate="firing"})
        eval_time: 7m
        exp_samples: []
  - name: "ProxiesLost fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLost", alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - labels: '{alertname="ProxiesLost"}'
            value: 1
  - name: "ProxiesLost stays silent: one alone"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '1x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="rejected"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLost", alertstate="firing"})
        eval_time: 7m
        exp_samples: []
  - name: "ProxiesLost stays silent: the fleet was deleted"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", status="disconnected"}'
        values: '5x60'
    promql_expr_test:
      - expr: ALERTS{alertname="ProxiesLost", alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "ProxiesLost stays silent: a redeployment, beside a node with an older version"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '2x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '2x60'
      - series: 'ecp_fleet_replaced_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '2x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="older", tenant="default", fleet="edge", status="connected"}'
        values: '2x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="older", tenant="default", fleet="edge", status="disconnected"}'
        values: '2x60'
    promql_expr_test:
      - expr: ALERTS{alertname="ProxiesLost", alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "ProxiesLost fires although most records are of replaced proxies"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '8x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '102x60'
      - series: 'ecp_fleet_replaced_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '100x60'
    promql_expr_test:
      - expr: ALERTS{alertname="ProxiesLost", alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertname="ProxiesLost", alertstate="firing", severity="critical", job="envoy-control-plane", tenant="default", fleet="edge", status="disconnected"}'
            value: 1
  - name: "ProxiesLost fires although a lagging node counts more replaced proxies"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="connected"}'
        values: '8x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", status="disconnected"}'
        values: '2x60'
      - series: 'ecp_fleet_replaced_proxies{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '0x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="lagging", tenant="default", fleet="edge", status="connected"}'
        values: '10x60'
      - series: 'ecp_fleet_proxies{job="envoy-control-plane", instance="lagging", tenant="default", fleet="edge", status="disconnected"}'
        values: '5x60'
      - series: 'ecp_fleet_replaced_proxies{job="envoy-control-plane", instance="lagging", tenant="default", fleet="edge"}'
        values: '5x60'
    promql_expr_test:
      - expr: ALERTS{alertname="ProxiesLost", alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertname="ProxiesLost", alertstate="firing", severity="critical", job="envoy-control-plane", tenant="default", fleet="edge", status="disconnected"}'
            value: 1
  - name: "StreamsDropped fires"
    interval: 1m
    input_series:
      - series: 'ecp_xds_streams{job="envoy-control-plane", instance="a", protocol="delta"}'
        values: '100x20 70x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StreamsDropped", alertstate="firing"})
        eval_time: 24m
        exp_samples:
          - labels: '{alertname="StreamsDropped"}'
            value: 1
  - name: "StreamsDropped stays silent: they move to another node"
    interval: 1m
    input_series:
      - series: 'ecp_xds_streams{job="envoy-control-plane", instance="a", protocol="delta"}'
        values: '100x20 10x60'
      - series: 'ecp_xds_streams{job="envoy-control-plane", instance="b", protocol="delta"}'
        values: '0x20 90x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StreamsDropped", alertstate="firing"})
        eval_time: 24m
        exp_samples: []
  - name: "ServingStale fires"
    interval: 1m
    input_series:
      - series: 'ecp_xds_stale{job="envoy-control-plane", instance="a"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ServingStale", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="ServingStale"}'
            value: 1
  - name: "ServingStale stays silent: it has a majority"
    interval: 1m
    input_series:
      - series: 'ecp_xds_stale{job="envoy-control-plane", instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ServingStale", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
  - name: "EndpointsGone fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_emptied_clusters{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '0x5 1x60'
      - series: 'ecp_fleet_emptied_clusters{job="envoy-control-plane", instance="b", tenant="default", fleet="edge"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EndpointsGone", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="EndpointsGone"}'
            value: 1
  - name: "EndpointsGone stays silent: somebody has taken it back at once"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_emptied_clusters{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '0x5 1 0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EndpointsGone", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "SourceFailing fires"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="failing"}'
        values: '0x5 1x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="failing"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceFailing", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="SourceFailing"}'
            value: 1
  - name: "SourceFailing stays silent: it answers again soon"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="failing"}'
        values: '0x5 1x3 0x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="failing"}'
        values: '0x5 1x3 0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceFailing", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "SourceHeld fires"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="held"}'
        values: '0x5 1x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="held"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceHeld", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="SourceHeld"}'
            value: 1
  - name: "SourceHeld stays silent: it follows"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="held"}'
        values: '0x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="held"}'
        values: '0x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="following"}'
        values: '1x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="following"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceHeld", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "SourceServiceEmpty fires"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="held"}'
        values: '0x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="held"}'
        values: '0x60'
      - series: 'ecp_source_held_endpoints{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu"}'
        values: '0x5 2x60'
      - series: 'ecp_source_held_endpoints{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu"}'
        values: '0x5 2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceServiceEmpty", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="SourceServiceEmpty"}'
            value: 1
  - name: "SourceServiceEmpty stays silent: SourceHeld tells of them"
    interval: 1m
    input_series:
      - series: 'ecp_source_state{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu", state="held"}'
        values: '1x60'
      - series: 'ecp_source_state{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu", state="held"}'
        values: '1x60'
      - series: 'ecp_source_held_endpoints{job="envoy-control-plane", instance="a", tenant="default", source="consul-eu"}'
        values: '2x60'
      - series: 'ecp_source_held_endpoints{job="envoy-control-plane", instance="b", tenant="default", source="consul-eu"}'
        values: '2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SourceServiceEmpty", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "AgentsDown fires"
    interval: 1m
    input_series:
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="envoy_down"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentsDown", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="AgentsDown"}'
            value: 1
  - name: "AgentsDown stays silent: machines were scaled down, and one node is isolated"
    interval: 1m
    input_series:
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="departed"}'
        values: '5x60'
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="offline"}'
        values: '0x60'
      - series: 'ecp_agents{job="envoy-control-plane", instance="b", state="offline"}'
        values: '9x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentsDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "MachineStillDrained fires"
    interval: 1m
    input_series:
      - series: 'ecp_agent_drained_seconds{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '86400+60x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="MachineStillDrained", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="MachineStillDrained"}'
            value: 1
  - name: "MachineStillDrained stays silent: an hour of maintenance"
    interval: 1m
    input_series:
      - series: 'ecp_agent_drained_seconds{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '0+60x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="MachineStillDrained", alertstate="firing"})
        eval_time: 60m
        exp_samples: []
  - name: "EnvoyUnresponsive fires"
    interval: 1m
    input_series:
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="envoy_unresponsive"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EnvoyUnresponsive", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - labels: '{alertname="EnvoyUnresponsive"}'
            value: 1
  - name: "EnvoyUnresponsive stays silent: Envoy loads a large configuration"
    interval: 1m
    input_series:
      - series: 'ecp_agents{job="envoy-control-plane", instance="a", state="envoy_unresponsive"}'
        values: '0x5 1 1 0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EnvoyUnresponsive", alertstate="firing"})
        eval_time: 7m
        exp_samples: []
  - name: "HungEnvoyReplaced fires"
    interval: 1m
    input_series:
      - series: 'ecp_agents_recently_hung{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '_x5 1x14 stale'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HungEnvoyReplaced", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="HungEnvoyReplaced"}'
            value: 1
  - name: "HungEnvoyReplaced stays silent: the hang is long past"
    interval: 1m
    input_series:
      - series: 'ecp_agents_recently_hung{job="envoy-control-plane", instance="a", tenant="default", fleet="edge"}'
        values: '_x5 1x14 stale'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HungEnvoyReplaced", alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: "CertificatesNotRenewed fires"
    interval: 1m
    input_series:
      - series: 'ecp_expiring_certificates{job="envoy-control-plane", instance="a", tenant="default", kind="secret"}'
        values: '_x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificatesNotRenewed", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="CertificatesNotRenewed"}'
            value: 1
  - name: "CertificatesNotRenewed stays silent: it is renewed at once"
    interval: 1m
    input_series:
      - series: 'ecp_expiring_certificates{job="envoy-control-plane", instance="a", tenant="default", kind="secret"}'
        values: '_x5 1x5 stale'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificatesNotRenewed", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "CertificateFailing fires"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_state{job="envoy-control-plane", instance="a", tenant="default", certificate="shop", state="failing"}'
        values: '0x5 1x90'
      - series: 'ecp_certificate_state{job="envoy-control-plane", instance="b", tenant="default", certificate="shop", state="failing"}'
        values: '0x5 1x90'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateFailing", alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - labels: '{alertname="CertificateFailing"}'
            value: 1
  - name: "CertificateFailing stays silent: a later attempt has brought it"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_state{job="envoy-control-plane", instance="a", tenant="default", certificate="shop", state="failing"}'
        values: '0x5 1x50 0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateFailing", alertstate="firing"})
        eval_time: 80m
        exp_samples: []
  - name: "SecretsUnreadable fires"
    interval: 1m
    input_series:
      - series: 'ecp_xds_secrets_unopened{job="envoy-control-plane", instance="a"}'
        values: '2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SecretsUnreadable", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="SecretsUnreadable"}'
            value: 1
  - name: "SecretsUnreadable stays silent: all can be opened"
    interval: 1m
    input_series:
      - series: 'ecp_xds_secrets_unopened{job="envoy-control-plane", instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SecretsUnreadable", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "ProxiesLagging fires"
    interval: 1m
    input_series:
      - series: 'ecp_xds_lagging_streams{job="envoy-control-plane", instance="a"}'
        values: '10x60'
      - series: 'ecp_xds_streams{job="envoy-control-plane", instance="a", protocol="delta"}'
        values: '100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLagging", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="ProxiesLagging"}'
            value: 1
  - name: "ProxiesLagging stays silent: one of a hundred"
    interval: 1m
    input_series:
      - series: 'ecp_xds_lagging_streams{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_xds_streams{job="envoy-control-plane", instance="a", protocol="delta"}'
        values: '100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesLagging", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "ProxiesRefused fires"
    interval: 1m
    input_series:
      - series: 'ecp_xds_refused_total{job="envoy-control-plane", instance="a", reason="expired"}'
        values: '0+6x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesRefused", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="ProxiesRefused"}'
            value: 1
  - name: "ProxiesRefused stays silent: somebody tries a port"
    interval: 1m
    input_series:
      - series: 'ecp_xds_refused_total{job="envoy-control-plane", instance="a", reason="no_certificate"}'
        values: '0 5x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxiesRefused", alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "UpgradeStopped fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_upgrade{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="failed"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpgradeStopped", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="UpgradeStopped"}'
            value: 1
  - name: "UpgradeStopped stays silent: the upgrade was continued"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_upgrade{job="envoy-control-plane", instance="a", state="failed"}'
        values: '0x60'
      - series: 'ecp_fleet_upgrade{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="failed"}'
        values: '1x2 stale'
      - series: 'ecp_fleet_upgrade{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="running"}'
        values: '_x3 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpgradeStopped", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "RolloutStopped fires"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_rollout{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="degraded"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RolloutStopped", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="RolloutStopped"}'
            value: 1
  - name: "RolloutStopped stays silent: a better change has followed"
    interval: 1m
    input_series:
      - series: 'ecp_fleet_rollout{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="degraded"}'
        values: '1x5 stale'
      - series: 'ecp_fleet_rollout{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", state="healthy"}'
        values: '_x6 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RolloutStopped", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "SiteFailing fires"
    interval: 15s
    input_series:
      - series: 'ecp_site_failing{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", site="shop.example.com"}'
        values: '1x18 stale'
      - series: 'ecp_site_failing{job="envoy-control-plane", instance="b", tenant="default", fleet="edge", site="shop.example.com"}'
        values: '_x21 1x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SiteFailing", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="SiteFailing"}'
            value: 1
  - name: "SiteFailing stays silent: the change was rolled back"
    interval: 15s
    input_series:
      - series: 'ecp_site_failing{job="envoy-control-plane", instance="a", tenant="default", fleet="edge", site="shop.example.com"}'
        values: '1x2 stale'
      - series: 'ecp_site_failing{job="envoy-control-plane", instance="a"}'
        values: '0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SiteFailing", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
