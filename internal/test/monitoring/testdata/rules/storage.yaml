# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/storage.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "StorageFull fires"
    interval: 1m
    input_series:
      - series: 'ecp_raft_store_full{job="envoy-control-plane", instance="a"}'
        values: '0 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StorageFull", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="StorageFull"}'
            value: 1
  - name: "StorageFull stays silent: room"
    interval: 1m
    input_series:
      - series: 'ecp_raft_store_full{job="envoy-control-plane", instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StorageFull", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
  - name: "StateNearBound fires"
    interval: 1m
    input_series:
      - series: 'ecp_state_bound_used_ratio{job="envoy-control-plane", instance="a", kind="content", scope="tenant"}'
        values: '0.9x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StateNearBound", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="StateNearBound"}'
            value: 1
  - name: "StateNearBound stays silent: room; what is trimmed"
    interval: 1m
    input_series:
      - series: 'ecp_state_bound_used_ratio{job="envoy-control-plane", instance="a", kind="content", scope="tenant"}'
        values: '0.8x60'
      - series: 'ecp_state_bound_used_ratio{job="envoy-control-plane", instance="a", kind="history", scope="tenant"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StateNearBound", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "DiskSpaceLow fires"
    interval: 1m
    input_series:
      - series: 'node_filesystem_avail_bytes{instance="a", mountpoint="/data"}'
        values: '1x60'
      - series: 'node_filesystem_size_bytes{instance="a", mountpoint="/data"}'
        values: '10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DiskSpaceLow", alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - labels: '{alertname="DiskSpaceLow"}'
            value: 1
  - name: "DiskSpaceLow stays silent: a fifth is free; another mount"
    interval: 1m
    input_series:
      - series: 'node_filesystem_avail_bytes{instance="a", mountpoint="/data"}'
        values: '2x60'
      - series: 'node_filesystem_size_bytes{instance="a", mountpoint="/data"}'
        values: '10x60'
      - series: 'node_filesystem_avail_bytes{instance="a", mountpoint="/boot"}'
        values: '1x60'
      - series: 'node_filesystem_size_bytes{instance="a", mountpoint="/boot"}'
        values: '10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DiskSpaceLow", alertstate="firing"})
        eval_time: 11m
        exp_samples: []
  - name: "VolumeSpaceLow fires"
    interval: 1m
    input_series:
      - series: 'kubelet_volume_stats_available_bytes{persistentvolumeclaim="data-api-server-0"}'
        values: '1x60'
      - series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="data-api-server-0"}'
        values: '10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="VolumeSpaceLow", alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - labels: '{alertname="VolumeSpaceLow"}'
            value: 1
  - name: "VolumeSpaceLow stays silent: a fifth is free"
    interval: 1m
    input_series:
      - series: 'kubelet_volume_stats_available_bytes{persistentvolumeclaim="data-api-server-0"}'
        values: '2x60'
      - series: 'kubelet_volume_stats_capacity_bytes{persistentvolumeclaim="data-api-server-0"}'
        values: '10x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="VolumeSpaceLow", alertstate="firing"})
        eval_time: 11m
        exp_samples: []
  - name: "PodMemoryUsage fires"
    interval: 1m
    input_series:
      - series: 'container_memory_working_set_bytes{container="api", pod="api-server-0"}'
        values: '95x60'
      - series: 'container_spec_memory_limit_bytes{container="api", pod="api-server-0"}'
        values: '100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PodMemoryUsage", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="PodMemoryUsage"}'
            value: 1
  - name: "PodMemoryUsage stays silent: no limit; another container"
    interval: 1m
    input_series:
      - series: 'container_memory_working_set_bytes{container="api", pod="api-server-0"}'
        values: '95x60'
      - series: 'container_spec_memory_limit_bytes{container="api", pod="api-server-0"}'
        values: '0x60'
      - series: 'container_memory_working_set_bytes{container="other"}'
        values: '95x60'
      - series: 'container_spec_memory_limit_bytes{container="other"}'
        values: '100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PodMemoryUsage", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "BackupFailed fires"
    interval: 1m
    input_series:
      - series: 'ecp_backup_failures_total{job="envoy-control-plane", instance="a"}'
        values: '0+1x90'
      - series: 'ecp_backups_total{job="envoy-control-plane", instance="a"}'
        values: '5x90'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BackupFailed", alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - labels: '{alertname="BackupFailed"}'
            value: 1
  - name: "BackupFailed stays silent: a success after two failures"
    interval: 1m
    input_series:
      - series: 'ecp_backup_failures_total{job="envoy-control-plane", instance="a"}'
        values: '0 1 2x90'
      - series: 'ecp_backups_total{job="envoy-control-plane", instance="a"}'
        values: '5x10 6x80'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BackupFailed", alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: "BackupTooOld fires"
    interval: 1m
    input_series:
      - series: 'ecp_backup_interval_seconds{job="envoy-control-plane", instance="a"}'
        values: '3600x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="a"}'
        values: '0x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="b"}'
        values: '0x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="c"}'
        values: '0x200'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BackupTooOld", alertstate="firing"})
        eval_time: 140m
        exp_samples:
          - labels: '{alertname="BackupTooOld"}'
            value: 1
  - name: "BackupTooOld stays silent: one node has made them"
    interval: 1m
    input_series:
      - series: 'ecp_backup_interval_seconds{job="envoy-control-plane", instance="a"}'
        values: '3600x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="a"}'
        values: '0x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="b"}'
        values: '0+60x200'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BackupTooOld", alertstate="firing"})
        eval_time: 140m
        exp_samples: []
  - name: "BackupTooOld stays silent: backups are made once a day"
    interval: 1m
    input_series:
      - series: 'ecp_backup_interval_seconds{job="envoy-control-plane", instance="a"}'
        values: '86400x200'
      - series: 'ecp_backup_last_success_timestamp_seconds{job="envoy-control-plane", instance="a"}'
        values: '0x200'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BackupTooOld", alertstate="firing"})
        eval_time: 140m
        exp_samples: []
