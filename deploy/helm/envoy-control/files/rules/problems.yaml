groups:
  - name: envoy-control-problems
    rules:
      - record: job_code:alerts:active
        # The pending and firing alerts, under the codes of their problems.
        expr: |
          max by (job, code, tenant, fleet) (label_replace(max without (code) (ALERTS), "code", "$1", "alertname", "(.*)"))
            or max by (job, code) (label_replace(ALERTS{alertname="BackupFailed"}, "code", "BackupTooOld", "", ""))
      - record: job_subject:ecp_problem:unalerted
        # The range bridges a change of leader. An alert without a fleet or a tenant covers all.
        expr: |
          max by (job, code, severity, tenant, fleet, subject) (max_over_time(ecp_problem{code!="UpgradeUnfinished"}[1m]))
            unless on (job, code, tenant, fleet) job_code:alerts:active
            unless on (job, code, tenant) job_code:alerts:active{fleet=""}
            unless on (job, code) job_code:alerts:active{tenant=""}
      - alert: ProblemReported
        expr: job_subject:ecp_problem:unalerted{severity="critical"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }} {{ $labels.subject }}"
          description: No other alert covers this problem. "ecpctl status" gives its cause and the next command.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProblemReported.md
      - alert: ProblemReported
        expr: job_subject:ecp_problem:unalerted{severity="warning"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }} {{ $labels.subject }}"
          description: No other alert covers this problem. "ecpctl status" gives its cause and the next command.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProblemReported.md
      - alert: UpgradeUnfinished
        expr: max by (job) (max_over_time(ecp_problem{code="UpgradeUnfinished"}[10m])) > 0
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "The upgrade of {{ $labels.job }} has been unfinished for a day"
          description: Some fixes, which may concern access control, are not in effect. "ecpctl status" lists the remaining steps. Finalizing prevents a downgrade.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/UpgradeUnfinished.md
