groups:
  - name: envoy-control-storage
    rules:
      - alert: StorageFull
        expr: ecp_raft_store_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: The node can still vote but cannot append to its Raft log. If most voters have full disks, writes fail with 507.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/StorageFull.md
      - alert: StateNearBound
        # History and idempotency records are trimmed at their limits, so only these two kinds can
        # run out.
        expr: max by (job, kind, scope) (ecp_state_bound_used_ratio{kind=~"content|proxies"}) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ if eq $labels.scope \"tenant\" }}A tenant of {{ end }}{{ $labels.job }} is using {{ $value | humanizePercentage }} of its memory quota for {{ $labels.kind }}"
          description: At the quota, a tenant's configuration cannot grow (409 quota_exceeded), and new proxies are served but not recorded.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/StateNearBound.md
      - alert: DiskSpaceLow
        # Matches the usual mount points of --data-dir on hosts. Adjust the pattern if yours
        # differs.
        expr: |
          node_filesystem_avail_bytes{mountpoint=~"/var/lib/envoy-control-plane|/data|/"}
            / node_filesystem_size_bytes{mountpoint=~"/var/lib/envoy-control-plane|/data|/"} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free space"
          description: Writes fail when the Raft log cannot grow. A snapshot temporarily needs space for another copy of the state.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/DiskSpaceLow.md
      - alert: VolumeSpaceLow
        expr: |
          kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"data-.*"}
            / kubelet_volume_stats_capacity_bytes{persistentvolumeclaim=~"data-.*"} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free space"
          description: Writes fail when the Raft log cannot grow. A snapshot temporarily needs space for another copy of the state.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/VolumeSpaceLow.md
      - alert: PodMemoryUsage
        # The limit metric is 0 for a container without a limit.
        expr: |
          container_memory_working_set_bytes{container="api"}
            / (container_spec_memory_limit_bytes{container="api"} > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} is using {{ $value | humanizePercentage }} of its memory limit"
          description: Every node holds the entire state, so adding pods does not help.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/PodMemoryUsage.md
      - alert: BackupFailed
        # Only the leader takes scheduled backups. It counts failures and retries.
        expr: sum by (job) (increase(ecp_backup_failures_total[15m])) > 0 and on (job) sum by (job) (increase(ecp_backups_total[15m])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Backups of {{ $labels.job }} are failing"
          description: Every backup attempt in the last 15 minutes has failed.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/BackupFailed.md
      - alert: BackupTooOld
        # Fires after two missed backups. A timestamp of 0 means that no backup was ever taken.
        expr: time() - max by (job) (ecp_backup_last_success_timestamp_seconds) > 2 * max by (job) (ecp_backup_interval_seconds)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The latest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: Changes since that backup exist only on the nodes' disks.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/BackupTooOld.md
