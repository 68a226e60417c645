groups:
  - name: envoy-control-problems
    rules:
      - record: job_code:alerts:active
        # The pending and firing alerts, under the codes and subjects of their problems. An alert that is
        # not listed here names no subject that can be matched, such as a scrape target instead of a node.
        expr: |
          max by (job, code, tenant, fleet, subject) (label_replace(
            label_replace(ALERTS{alertname=~"ProxiesLost|ProxiesReject|RolloutStopped|UpgradeStopped"}, "subject", "$1", "fleet", "(.*)")
              or label_replace(ALERTS{alertname="SiteFailing"}, "subject", "$1", "site", "(.*)")
              or label_replace(ALERTS{alertname=~"SourceFailing|SourceHeld|SourceServiceEmpty"}, "subject", "$1", "source", "(.*)")
              or label_replace(ALERTS{alertname="CertificateFailing"}, "subject", "$1", "certificate", "(.*)")
              or label_replace(ALERTS{alertname=~"NoLeader|ReadOnlyForLong|BackupFailed|BackupTooOld"}, "subject", "cluster", "", "")
              or label_replace(ALERTS{alertname=~"ArchiveDown|ArchiveGap|ArchiveLag|OutboxNearBound|EventsSetAside|DefaultPartitionHasRows"}, "subject", "cluster", "", ""),
            "code", "$1", "alertname", "(.*)"))
            or label_replace(label_replace(max by (job) (ALERTS{alertname="BackupFailed"}), "code", "BackupTooOld", "", ""), "subject", "cluster", "", "")
      - record: job_subject:ecp_problem:unalerted
        # The range bridges a change of leader. Only an alert about the same subject covers a problem.
        expr: |
          max by (job, code, severity, tenant, fleet, subject) (max_over_time(ecp_problem{code!="UpgradeUnfinished"}[1m]))
            unless on (job, code, tenant, fleet, subject) job_code:alerts:active{subject!=""}
      - alert: ProblemReported
        expr: job_subject:ecp_problem:unalerted{severity="critical"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }} {{ $labels.subject }}"
          description: No other alert names this problem and its subject. "ecpctl status" gives its cause and the next command.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProblemReported.md
      - alert: ProblemReported
        expr: job_subject:ecp_problem:unalerted{severity="warning"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }} {{ $labels.subject }}"
          description: No other alert names this problem and its subject. "ecpctl status" gives its cause and the next command.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProblemReported.md
      - alert: UpgradeUnfinished
        expr: max by (job) (max_over_time(ecp_problem{code="UpgradeUnfinished"}[10m])) > 0
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "The upgrade of {{ $labels.job }} has been unfinished for a day"
          description: Some fixes, which may concern access control, are not in effect. "ecpctl status" lists the remaining steps. Finalizing prevents a downgrade.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/UpgradeUnfinished.md
