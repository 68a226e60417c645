groups:
  - name: envoy-control-archive
    rules:
      - alert: ArchiveDown
        expr: min by (job) (ecp_archive_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot write to its archive"
          description: Events are queued in the outbox until Postgres is back. None are lost unless the outbox fills up.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ArchiveDown.md
      - alert: ArchiveLag
        expr: max by (job) (ecp_archive_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.job }} is {{ $value | humanizeDuration }} behind"
          description: History and reports are missing the latest events, and the outbox is growing.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ArchiveLag.md
      - alert: OutboxNearBound
        # The outbox limit is 256 MiB.
        expr: max by (job) (ecp_archive_outbox_bytes) > 0.75 * 256 * 1024 * 1024
        labels: {severity: critical}
        annotations:
          summary: "The archive outbox of {{ $labels.job }} is using {{ $value | humanize1024 }}B of 256 MiB"
          description: When the outbox is full, configuration changes are rejected (--archive-overflow=block), and the oldest events may be dropped.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/OutboxNearBound.md
      - alert: ArchiveGap
        expr: sum by (job) (increase(ecp_archive_gap_events_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} events of {{ $labels.job }} never reached the archive"
          description: The archive_gaps table records which events were lost.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ArchiveGap.md
      - alert: EventsSetAside
        expr: max by (job) (ecp_archive_quarantined_events) > 0
        labels: {severity: warning}
        annotations:
          summary: "Postgres rejected {{ $value }} events from {{ $labels.job }}"
          description: The events are stored in archive_quarantine with the reason. All other events are archived normally.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/EventsSetAside.md
      - alert: PostgresDown
        expr: pg_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Postgres {{ $labels.instance }} is unreachable"
          description: The Postgres exporter cannot connect to the server.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/PostgresDown.md
      - alert: PostgresReplicaLag
        expr: pg_replication_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: History and reports read from this replica are stale. A failover now would lose the transactions that it is missing.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/PostgresReplicaLag.md
      - alert: DefaultPartitionHasRows
        expr: max by (job, table) (ecp_archive_default_rows) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} rows of {{ $labels.table }} ({{ $labels.job }}) are in the default partition"
          description: No monthly partition exists for these rows, so retention does not delete them. The leader creates missing partitions hourly.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/DefaultPartitionHasRows.md
      - alert: ProxyMetricsDropped
        expr: sum by (job, reason) (increase(ecp_proxy_metrics_dropped_total[15m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is dropping proxy metrics ({{ $labels.reason }})"
          description: "{{ $value }} were dropped in 15 minutes. Metrics reports are incomplete; nothing else is affected."
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProxyMetricsDropped.md
      - alert: WALArchivingFails
        expr: increase(pg_stat_archiver_failed_count[15m]) > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Postgres {{ $labels.instance }} cannot archive its WAL"
          description: WAL is accumulating on disk, and point-in-time recovery can only reach the last archived segment.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/WALArchivingFails.md
