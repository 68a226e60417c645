# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/archive.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "ArchiveDown fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_up{job="envoy-control-plane", instance="a"}'
        values: '0x60'
      - series: 'ecp_archive_up{job="envoy-control-plane", instance="b"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="ArchiveDown"}'
            value: 1
  - name: "ArchiveDown stays silent: one failure"
    interval: 1m
    input_series:
      - series: 'ecp_archive_up{job="envoy-control-plane", instance="a"}'
        values: '1 0 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveDown", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "ArchiveLag fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_lag_seconds{job="envoy-control-plane", instance="a"}'
        values: '0+60x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveLag", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="ArchiveLag"}'
            value: 1
  - name: "ArchiveLag stays silent: two seconds"
    interval: 1m
    input_series:
      - series: 'ecp_archive_lag_seconds{job="envoy-control-plane", instance="a"}'
        values: '2x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveLag", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "OutboxNearBound fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_outbox_bytes{job="envoy-control-plane", instance="a"}'
        values: '220000000x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="OutboxNearBound", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="OutboxNearBound"}'
            value: 1
  - name: "OutboxNearBound stays silent: half full"
    interval: 1m
    input_series:
      - series: 'ecp_archive_outbox_bytes{job="envoy-control-plane", instance="a"}'
        values: '100000000x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="OutboxNearBound", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
  - name: "ArchiveGap fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_gap_events_total{job="envoy-control-plane", instance="a"}'
        values: '0x5 7x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveGap", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - labels: '{alertname="ArchiveGap"}'
            value: 1
  - name: "ArchiveGap stays silent: an old one"
    interval: 1m
    input_series:
      - series: 'ecp_archive_gap_events_total{job="envoy-control-plane", instance="a"}'
        values: '7x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveGap", alertstate="firing"})
        eval_time: 8m
        exp_samples: []
  - name: "EventsSetAside fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_quarantined_events{job="envoy-control-plane", instance="a"}'
        values: '0x5 2x30'
      - series: 'ecp_archive_quarantined_events{job="envoy-control-plane", instance="b"}'
        values: '0x35'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EventsSetAside", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="EventsSetAside"}'
            value: 1
  - name: "EventsSetAside stays silent: none, or taken out"
    interval: 1m
    input_series:
      - series: 'ecp_archive_quarantined_events{job="envoy-control-plane", instance="a"}'
        values: '2x5 0x30'
      - series: 'ecp_archive_quarantined_events{job="envoy-control-plane", instance="b"}'
        values: '0x35'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EventsSetAside", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "PostgresDown fires"
    interval: 1m
    input_series:
      - series: 'pg_up{instance="p"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PostgresDown", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="PostgresDown"}'
            value: 1
  - name: "PostgresDown stays silent: it answers"
    interval: 1m
    input_series:
      - series: 'pg_up{instance="p"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PostgresDown", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
  - name: "PostgresReplicaLag fires"
    interval: 1m
    input_series:
      - series: 'pg_replication_lag_seconds{instance="r"}'
        values: '0+30x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PostgresReplicaLag", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="PostgresReplicaLag"}'
            value: 1
  - name: "PostgresReplicaLag stays silent: three seconds"
    interval: 1m
    input_series:
      - series: 'pg_replication_lag_seconds{instance="r"}'
        values: '3x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PostgresReplicaLag", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "DefaultPartitionHasRows fires"
    interval: 1m
    input_series:
      - series: 'ecp_archive_default_rows{job="envoy-control-plane", instance="a", table="fleet_events"}'
        values: '5x70 _x130'
      - series: 'ecp_archive_default_rows{job="envoy-control-plane", instance="b", table="fleet_events"}'
        values: '_x70 5x130'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DefaultPartitionHasRows", alertstate="firing"})
        eval_time: 125m
        exp_samples:
          - labels: '{alertname="DefaultPartitionHasRows"}'
            value: 1
  - name: "DefaultPartitionHasRows stays silent: moved within the hour"
    interval: 1m
    input_series:
      - series: 'ecp_archive_default_rows{job="envoy-control-plane", instance="a", table="fleet_events"}'
        values: '5x60 0x140'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DefaultPartitionHasRows", alertstate="firing"})
        eval_time: 125m
        exp_samples: []
  - name: "ProxyMetricsDropped fires"
    interval: 1m
    input_series:
      - series: 'ecp_proxy_metrics_dropped_total{job="envoy-control-plane", instance="a", reason="series"}'
        values: '0+10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxyMetricsDropped", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="ProxyMetricsDropped"}'
            value: 1
  - name: "ProxyMetricsDropped stays silent: a restart of the database"
    interval: 1m
    input_series:
      - series: 'ecp_proxy_metrics_dropped_total{job="envoy-control-plane", instance="a", reason="database"}'
        values: '0x5 500x55'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProxyMetricsDropped", alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: "WALArchivingFails fires"
    interval: 1m
    input_series:
      - series: 'pg_stat_archiver_failed_count{instance="p"}'
        values: '0+1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="WALArchivingFails", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="WALArchivingFails"}'
            value: 1
  - name: "WALArchivingFails stays silent: one failure"
    interval: 1m
    input_series:
      - series: 'pg_stat_archiver_failed_count{instance="p"}'
        values: '0x5 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="WALArchivingFails", alertstate="firing"})
        eval_time: 30m
        exp_samples: []
