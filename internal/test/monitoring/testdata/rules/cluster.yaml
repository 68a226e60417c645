# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/cluster.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "NoLeader fires"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'up{job="envoy-control-plane", instance="b"}'
        values: '1x60'
      - series: 'up{job="envoy-control-plane", instance="c"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="a"}'
        values: '1 1 0x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="b"}'
        values: '0x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="c"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="NoLeader"}'
            value: 1
  - name: "NoLeader stays silent: leadership moves"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'up{job="envoy-control-plane", instance="b"}'
        values: '1x60'
      - series: 'up{job="envoy-control-plane", instance="c"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="a"}'
        values: '1 1 0x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="b"}'
        values: '0 0 1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="c"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "NoLeader fires"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '0x60'
      - series: 'up{job="envoy-control-plane", instance="b"}'
        values: '0x60'
      - series: 'up{job="envoy-control-plane", instance="c"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="NoLeader"}'
            value: 1
  - name: "NoLeader stays silent: one node is down"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '0x60'
      - series: 'up{job="envoy-control-plane", instance="b"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="b"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
  - name: "NoLeader fires"
    interval: 1m
    input_series:
      - series: 'other_metric'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="NoLeader"}'
            value: 1
  - name: "NoLeader stays silent: one node alone"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="a"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
  - name: "TwoLeaders fires"
    interval: 1m
    input_series:
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="b"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="TwoLeaders", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="TwoLeaders"}'
            value: 1
  - name: "TwoLeaders stays silent: a leader each in blue and green"
    interval: 1m
    input_series:
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane", instance="b"}'
        values: '0x60'
      - series: 'ecp_raft_leader{job="envoy-control-plane-green", instance="g"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="TwoLeaders", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
  - name: "NoQuorum fires"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="a", role="voter"}'
        values: '3x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="b"}'
        values: '1 1 stale'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="d"}'
        values: '0x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="e"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoQuorum", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="NoQuorum"}'
            value: 1
  - name: "NoQuorum stays silent: two of three are there"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="a", role="voter"}'
        values: '3x60'
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="b", role="voter"}'
        values: '3x60'
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="c", role="voter"}'
        values: '3x60'
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="a", role="nonvoter"}'
        values: '2x60'
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="b", role="nonvoter"}'
        values: '2x60'
      - series: 'ecp_cluster_nodes{job="envoy-control-plane", instance="c", role="nonvoter"}'
        values: '2x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="b"}'
        values: '1x60'
      - series: 'ecp_raft_voter{job="envoy-control-plane", instance="c"}'
        values: '1 1 stale'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoQuorum", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
  - name: "NodeDown fires"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1 0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="NodeDown"}'
            value: 1
  - name: "NodeDown fires for a running node that has left Raft"
    interval: 1m
    input_series:
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1x60'
      - series: 'ecp_raft_state{job="envoy-control-plane", instance="a", state="Shutdown"}'
        values: '0 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeDown", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - labels: '{alertname="NodeDown"}'
            value: 1
  - name: "NodeDown stays silent: back within two minutes; a foreign target"
    interval: 1m
    input_series:
      - series: 'ecp_raft_state{job="envoy-control-plane", instance="a", state="Shutdown"}'
        values: '1 0x60'
      - series: 'ecp_raft_state{job="envoy-control-plane", instance="a", state="Follower"}'
        values: '0 1x60'
      - series: 'up{job="envoy-control-plane", instance="a"}'
        values: '1 0 1x60'
      - series: 'up{job="node", instance="x"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeDown", alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "NodeNotReady fires"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_ready{job="envoy-control-plane", instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeNotReady", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="NodeNotReady"}'
            value: 1
  - name: "NodeNotReady stays silent: it catches up in three minutes"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_ready{job="envoy-control-plane", instance="a"}'
        values: '0 0 0 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeNotReady", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "LeaderFlapping fires"
    interval: 1m
    input_series:
      - series: 'ecp_raft_term{job="envoy-control-plane", instance="a"}'
        values: '1+1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="LeaderFlapping", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="LeaderFlapping"}'
            value: 1
  - name: "LeaderFlapping stays silent: two elections"
    interval: 1m
    input_series:
      - series: 'ecp_raft_term{job="envoy-control-plane", instance="a"}'
        values: '1x5 2x5 3x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="LeaderFlapping", alertstate="firing"})
        eval_time: 14m
        exp_samples: []
  - name: "NodeLagging fires"
    interval: 1m
    input_series:
      - series: 'ecp_raft_commit_index{job="envoy-control-plane", instance="a"}'
        values: '0+10000x60'
      - series: 'ecp_raft_applied_index{job="envoy-control-plane", instance="a"}'
        values: '0+10000x60'
      - series: 'ecp_raft_commit_index{job="envoy-control-plane", instance="b"}'
        values: '0+10000x60'
      - series: 'ecp_raft_applied_index{job="envoy-control-plane", instance="b"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeLagging", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="NodeLagging"}'
            value: 1
  - name: "NodeLagging stays silent: a little behind"
    interval: 1m
    input_series:
      - series: 'ecp_raft_commit_index{job="envoy-control-plane", instance="a"}'
        values: '0+10000x60'
      - series: 'ecp_raft_applied_index{job="envoy-control-plane", instance="a"}'
        values: '0+10000x60'
      - series: 'ecp_raft_applied_index{job="envoy-control-plane", instance="b"}'
        values: '0+9900x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NodeLagging", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "SlowCommits fires"
    interval: 1m
    input_series:
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="0.25"}'
        values: '0+90x60'
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="0.5"}'
        values: '0+100x60'
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="+Inf"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SlowCommits", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="SlowCommits"}'
            value: 1
  - name: "SlowCommits stays silent: all within a quarter of a second"
    interval: 1m
    input_series:
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="0.25"}'
        values: '0+100x60'
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="0.5"}'
        values: '0+100x60'
      - series: 'ecp_raft_commit_seconds_bucket{job="envoy-control-plane", le="+Inf"}'
        values: '0+100x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SlowCommits", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "ClockSkew fires"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_clock_skew_seconds{job="envoy-control-plane", instance="a"}'
        values: '-6x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ClockSkew", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="ClockSkew"}'
            value: 1
  - name: "ClockSkew fires: a single node is behind its last change"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_clock_skew_seconds{job="envoy-control-plane", instance="a"}'
        values: '0x60'
      - series: 'ecp_cluster_time_ahead_seconds{job="envoy-control-plane", instance="a"}'
        values: '7200x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ClockSkew", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="ClockSkew"}'
            value: 1
  - name: "ClockSkew stays silent: a fifth of a second"
    interval: 1m
    input_series:
      - series: 'ecp_cluster_clock_skew_seconds{job="envoy-control-plane", instance="a"}'
        values: '0.2x60'
      - series: 'ecp_cluster_clock_skew_seconds{job="envoy-control-plane", instance="b"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ClockSkew", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
  - name: "HostClockUnsynchronised fires"
    interval: 1m
    input_series:
      - series: 'node_timex_sync_status{instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HostClockUnsynchronised", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="HostClockUnsynchronised"}'
            value: 1
  - name: "HostClockUnsynchronised stays silent: in time"
    interval: 1m
    input_series:
      - series: 'node_timex_sync_status{instance="a"}'
        values: '1x60'
      - series: 'node_timex_offset_seconds{instance="a"}'
        values: '0.01x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HostClockUnsynchronised", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "HostClockUnsynchronised fires"
    interval: 1m
    input_series:
      - series: 'node_timex_sync_status{instance="a"}'
        values: '1x60'
      - series: 'node_timex_offset_seconds{instance="a"}'
        values: '-0.7x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HostClockUnsynchronised", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="HostClockUnsynchronised"}'
            value: 1
  - name: "HostClockUnsynchronised stays silent: synchronised minutes after boot"
    interval: 1m
    input_series:
      - series: 'node_timex_sync_status{instance="a"}'
        values: '0x3 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="HostClockUnsynchronised", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "ReadOnlyForLong fires"
    interval: 1m
    input_series:
      - series: 'ecp_read_only{job="envoy-control-plane", instance="a"}'
        values: '1x120'
      - series: 'ecp_read_only{job="envoy-control-plane", instance="b"}'
        values: '1x120'
      - series: 'ecp_read_only{job="envoy-control-plane", instance="c"}'
        values: '1x120'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ReadOnlyForLong", alertstate="firing"})
        eval_time: 62m
        exp_samples:
          - labels: '{alertname="ReadOnlyForLong"}'
            value: 1
  - name: "ReadOnlyForLong stays silent: half an hour"
    interval: 1m
    input_series:
      - series: 'ecp_read_only{job="envoy-control-plane", instance="a"}'
        values: '1x30 0x90'
      - series: 'ecp_read_only{job="envoy-control-plane", instance="b"}'
        values: '1x30 0x90'
      - series: 'ecp_read_only{job="envoy-control-plane", instance="c"}'
        values: '1x30 0x90'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ReadOnlyForLong", alertstate="firing"})
        eval_time: 62m
        exp_samples: []
  - name: "CommandPanicked fires"
    interval: 1m
    input_series:
      - series: 'ecp_fsm_panics_total{job="envoy-control-plane", instance="a"}'
        values: '0x10 1x60'
      - series: 'ecp_fsm_panics_total{job="envoy-control-plane", instance="b"}'
        values: '0x10 1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CommandPanicked", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CommandPanicked"}'
            value: 1
  - name: "CommandPanicked stays silent: a panic of two hours ago"
    interval: 1m
    input_series:
      - series: 'ecp_fsm_panics_total{job="envoy-control-plane", instance="a"}'
        values: '0x10 1x180'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CommandPanicked", alertstate="firing"})
        eval_time: 130m
        exp_samples: []
  - name: "UpdateStuck fires"
    interval: 1m
    input_series:
      - series: 'ecp_build_info{job="envoy-control-plane", instance="a", version="v1"}'
        values: '1x400'
      - series: 'ecp_build_info{job="envoy-control-plane", instance="b", version="v2"}'
        values: '1x400'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpdateStuck", alertstate="firing"})
        eval_time: 365m
        exp_samples:
          - labels: '{alertname="UpdateStuck"}'
            value: 1
  - name: "UpdateStuck stays silent: an update that ended"
    interval: 1m
    input_series:
      - series: 'ecp_build_info{job="envoy-control-plane", instance="a", version="v2"}'
        values: '1x400'
      - series: 'ecp_build_info{job="envoy-control-plane", instance="b", version="v1"}'
        values: '1x10 stale'
      - series: 'ecp_build_info{job="envoy-control-plane", instance="b", version="v2"}'
        values: '_x11 1x380'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UpdateStuck", alertstate="firing"})
        eval_time: 365m
        exp_samples: []
  - name: "CertificateExpires fires"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_expiry_timestamp_seconds{job="envoy-control-plane", instance="a", use="peer"}'
        values: '600000x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="CertificateExpires"}'
            value: 1
  - name: "CertificateExpires stays silent: ten days are left"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_expiry_timestamp_seconds{job="envoy-control-plane", instance="a", use="peer"}'
        values: '864000x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "CertificateExpires fires: one of six days is left"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_expiry_timestamp_seconds{job="envoy-control-plane", instance="a", use="http"}'
        values: '86400x60'
      - series: 'ecp_certificate_lifetime_seconds{job="envoy-control-plane", instance="a", use="http"}'
        values: '518400x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="CertificateExpires"}'
            value: 1
  - name: "CertificateExpires stays silent: two of six days are left"
    interval: 1m
    input_series:
      - series: 'ecp_certificate_expiry_timestamp_seconds{job="envoy-control-plane", instance="a", use="http"}'
        values: '172800x60'
      - series: 'ecp_certificate_lifetime_seconds{job="envoy-control-plane", instance="a", use="http"}'
        values: '518400x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CertificateExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "KeyRotationUnfinished fires"
    interval: 4m
    input_series:
      - series: 'ecp_accepted_keys{job="envoy-control-plane", instance="a", kind="jwt_secret"}'
        values: '2x400'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="KeyRotationUnfinished", alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - labels: '{alertname="KeyRotationUnfinished"}'
            value: 1
  - name: "KeyRotationUnfinished stays silent: the rotation took an hour"
    interval: 4m
    input_series:
      - series: 'ecp_accepted_keys{job="envoy-control-plane", instance="a", kind="jwt_secret"}'
        values: '2x15 1x385'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="KeyRotationUnfinished", alertstate="firing"})
        eval_time: 25h
        exp_samples: []
  - name: "EncryptionKeyMissing fires"
    interval: 1m
    input_series:
      - series: 'ecp_secrets_without_key{job="envoy-control-plane", instance="a"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EncryptionKeyMissing", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="EncryptionKeyMissing"}'
            value: 1
  - name: "EncryptionKeyMissing stays silent: the node has all keys"
    interval: 1m
    input_series:
      - series: 'ecp_secrets_without_key{job="envoy-control-plane", instance="a"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="EncryptionKeyMissing", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "UnsafeSetting fires"
    interval: 1m
    input_series:
      - series: 'ecp_unsafe_setting{job="envoy-control-plane", instance="a", setting="data-dir"}'
        values: '1x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UnsafeSetting", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="UnsafeSetting"}'
            value: 1
  - name: "UnsafeSetting stays silent: no setting is"
    interval: 1m
    input_series:
      - series: 'ecp_unsafe_setting{job="envoy-control-plane", instance="a", setting="data-dir"}'
        values: '0x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="UnsafeSetting", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
