# For the Kubernetes controller. Scrape its replicas in one job whose name starts with ecp-gateway-controller.
groups:
  - name: envoy-control-gateway-controller
    rules:
      - alert: GatewayControllerStalled
        # No replica leads, or most attempts in a work queue fail. The other queues are left out,
        # because one team's invalid object can make them fail.
        expr: |
          max by (job) (up{job=~"ecp-gateway-controller.*"}) unless max by (job) (ecp_controller_leader) == 1
          or max by (job) (
            rate(ecp_controller_errors_total{queue=~"audits|fleets|endpoints"}[5m]) > 0.5 * rate(ecp_controller_reconciles_total[5m])
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is not applying changes from Kubernetes"
          description: No replica is the leader, or most of the attempts in a work queue fail. Proxies may have stale endpoints.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayControllerStalled.md
      - alert: GatewayControllerTokenExpires
        expr: (ecp_controller_token_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The API token of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: The controller cannot update routes or endpoints after its token has expired.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayControllerTokenExpires.md
      - alert: GatewayObjectHeld
        expr: max by (job, fleet) (ecp_controller_held_objects) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Fleet {{ $labels.fleet }} does not serve the current version of {{ $value }} Kubernetes objects"
          description: The nodes refused these objects, or their rollout failed. Their previous versions are still served.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayObjectHeld.md
      - alert: IngressBlocked
        expr: max by (job, fleet) (ecp_controller_blocked_ingresses) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fleet {{ $labels.fleet }} responds with 500 for {{ $value }} Ingresses"
          description: Their access control or routing cannot be reproduced, so their paths are closed. Their Events have the cause.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/IngressBlocked.md
      - alert: GatewayExtensionSkipped
        expr: max by (job, fleet) (ecp_controller_skipped_extensions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fleet {{ $labels.fleet }} serves routes without their EnvoyExtensionPolicies"
          description: These policies are not supported, and may control access. The routes stay open because they were served before an upgrade.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayExtensionSkipped.md
      - alert: GatewayProxiesFailing
        expr: max by (job, fleet) (ecp_controller_proxies_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The managed proxies of fleet {{ $labels.fleet }} are not ready"
          description: Pods are unavailable, a rollout is stuck, or the controller cannot write an object. The Gateway's ProxiesReady condition has the cause.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayProxiesFailing.md
      - alert: GatewayProxyCertificateExpires
        # The controller renews it when 20 days remain, so GatewayProxiesFailing has fired long before.
        expr: min by (job, fleet) (ecp_controller_proxy_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of the proxies of fleet {{ $labels.fleet }} expires in {{ $value | humanizeDuration }}"
          description: After it expires, the proxies receive no more routes or endpoints, and new pods do not become ready.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/GatewayProxyCertificateExpires.md
