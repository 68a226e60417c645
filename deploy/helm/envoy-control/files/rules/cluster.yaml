groups:
  - name: envoy-control-cluster
    rules:
      - alert: NoLeader
        # Nodes that are down export no metrics, and deleted pods are not scrape targets at all.
        expr: |
          max by (job) (ecp_raft_leader) == 0
            or max by (job) (up{job=~"envoy-control.*"}) == 0
            or absent(up{job=~"envoy-control.*"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The control plane{{ with $labels.job }} {{ . }}{{ end }} has no leader: writes are rejected"
          description: There has been no leader for 30 s. Running nodes still serve proxies and local reads from memory.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/NoLeader.md
      - alert: TwoLeaders
        expr: sum by (job) (ecp_raft_leader) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} claim to be the leader"
          description: There has been more than one leader for a minute. Either one job scrapes two clusters, or one cluster has split in two.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/TwoLeaders.md
      - alert: NoQuorum
        expr: sum by (job) (ecp_raft_voter) <= job:ecp_cluster_voters:max / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has lost quorum"
          description: At least half of the voters are unreachable or have lost their storage. No writes are committed until quorum is restored. Run "ecpctl cluster" before you restart a node.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/NoQuorum.md
      - alert: NodeDown
        expr: up{job=~"envoy-control.*"} == 0 or ecp_raft_state{state="Shutdown"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} {{ if $labels.state }}has lost its storage and left Raft{{ else }}is unreachable{{ end }}"
          description: Prometheus has been unable to scrape the node for 2 minutes, or its storage has failed. Run "ecpctl cluster" before you restart it. A voter that stays down is replaced after --replace-after.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/NodeDown.md
      - alert: NodeNotReady
        expr: ecp_cluster_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the cluster since it started"
          description: The node is running but not serving traffic.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/NodeNotReady.md
      - alert: LeaderFlapping
        expr: max by (job) (changes(ecp_raft_term[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} had {{ $value }} leader elections in 15 minutes"
          description: Each election delays writes by about half a second.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/LeaderFlapping.md
      - alert: NodeLagging
        expr: max by (job) (ecp_raft_commit_index) - on (job) group_right () ecp_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} Raft log entries behind the leader"
          description: The node is serving stale reads and stale xDS configuration.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/NodeLagging.md
      - alert: SlowCommits
        expr: job:ecp_raft_commit_seconds:p99_5m > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The p99 commit latency of {{ $labels.job }} is {{ $value | humanizeDuration }}"
          description: Either a disk needed for quorum or the network between the voters is slow.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SlowCommits.md
      - alert: ClockSkew
        expr: abs(ecp_cluster_clock_skew_seconds) > 5 or ecp_cluster_time_ahead_seconds > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          description: The leader's clock differs from the other nodes', or is behind the timestamp of the last change. Rollouts may wait, and writes may fail.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ClockSkew.md
      - alert: HostClockUnsynchronised
        expr: node_timex_sync_status == 0 or abs(node_timex_offset_seconds) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is not synchronised"
          description: The host's clock is not synchronised, or is off by more than half a second.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/HostClockUnsynchronised.md
      - alert: ReadOnlyForLong
        expr: max by (job) (ecp_read_only) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has been read-only for an hour"
          description: An operator enabled read-only mode and has not disabled it. Writes are rejected.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ReadOnlyForLong.md
      - alert: CommandPanicked
        expr: max by (job) (increase(ecp_fsm_panics_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} rejected a write because of a bug"
          description: Applying a command panicked. The command changed nothing, and all nodes are still running.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/CommandPanicked.md
      - alert: UpdateStuck
        expr: count by (job) (count by (job, version) (ecp_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has been running {{ $value }} different versions for six hours"
          description: A rolling upgrade has stalled.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/UpdateStuck.md
      - alert: CertificateExpires
        # A week is left, or a fifth of the lifetime if that is shorter. cert-manager and ACME
        # clients renew when a third remains.
        expr: |
          ecp_certificate_expiry_timestamp_seconds - time() < 7 * 86400
          unless ecp_certificate_expiry_timestamp_seconds - time() > ecp_certificate_lifetime_seconds / 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: The certificate has not been renewed. After it expires, new connections to the node fail.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/CertificateExpires.md
      - alert: KeyRotationUnfinished
        expr: max by (job) (ecp_accepted_keys) > 1
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has accepted old and new keys for a day"
          description: The old keys grant access until the rotation is complete. Run "ecpctl cluster keys" to see what still needs them.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/KeyRotationUnfinished.md
      - alert: EncryptionKeyMissing
        expr: ecp_secrets_without_key > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the key for {{ $value }} stored secrets or ACME keys"
          description: Whatever needs them next will fail, such as a certificate renewal. Run "ecpctl cluster keys" to list them.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/EncryptionKeyMissing.md
      - alert: UnsafeSetting
        expr: ecp_unsafe_setting == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has an unsafe setting: {{ $labels.setting }}"
          description: A missing or overly permissive setting allows unauthorised access.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/UnsafeSetting.md
