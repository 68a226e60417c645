groups:
  - name: envoy-control-xds
    rules:
      - alert: ProxiesReject
        expr: sum by (job, tenant, fleet) (job_fleet:ecp_fleet_proxies:max{status="rejected"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} proxies in fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) are rejecting their configuration"
          description: The proxies keep their last accepted configuration until they restart.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProxiesReject.md
      - alert: ProxiesLost
        # More than 10% of a fleet's proxies, and at least two. The series without a fleet has the proxies
        # of deleted fleets.
        expr: |
          job_fleet:ecp_fleet_unreplaced_proxies:max{fleet!=""} > 1
            and on (job, tenant, fleet)
              job_fleet:ecp_fleet_unreplaced_proxies:max
                > on (job, tenant, fleet) 0.1 * sum by (job, tenant, fleet) (
                  job_fleet:ecp_fleet_unreplaced_proxies:max or job_fleet:ecp_fleet_proxies:max{status!="disconnected"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} proxies in fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) are disconnected"
          description: More than 10% of the fleet's proxies have had no xDS stream for 5 minutes. Replaced proxies do not count, but those that were scaled down do until their records expire.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProxiesLost.md
      - alert: StreamsDropped
        expr: job:ecp_xds_streams:sum < 0.8 * (job:ecp_xds_streams:sum offset 10m) and (job:ecp_xds_streams:sum offset 10m) > 10
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} lost more than 20% of its xDS streams in 10 minutes"
          description: "{{ $value }} streams remain."
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/StreamsDropped.md
      - alert: ServingStale
        expr: ecp_xds_stale == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} may be serving stale configuration to proxies"
          description: The node has not reached a quorum since it started, and is serving the last state on its disk.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ServingStale.md
      - alert: SiteFailing
        # The range bridges a change of leader.
        expr: max by (job, tenant, fleet, site) (max_over_time(ecp_site_failing[1m])) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ if $labels.site }}Site {{ $labels.site }} in fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) is{{ else }}{{ $value }} more sites are{{ end }} down"
          description: Visitors get errors or cannot connect. "ecpctl sites HOST" gives the cause, and the command that reverts the last change.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SiteFailing.md
      - alert: EndpointsGone
        expr: max by (job, tenant, fleet) (ecp_fleet_emptied_clusters) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} clusters in fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) have lost all their endpoints"
          description: Proxies return 503 for requests to these clusters, unless the route has another cluster to use.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/EndpointsGone.md
      - alert: SourceFailing
        expr: max by (job, tenant, source) (ecp_source_state{state="failing"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Service discovery from source {{ $labels.source }} (tenant {{ $labels.tenant }}) is failing"
          description: The source's services keep their current endpoints. Proxies do not learn about added or removed endpoints.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SourceFailing.md
      - alert: SourceHeld
        expr: max by (job, tenant, source) (ecp_source_state{state="held"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} (tenant {{ $labels.tenant }}) suddenly lost more than half of its endpoints"
          description: The missing endpoints are kept in case the source is wrong. If they really are gone, requests sent to them fail.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SourceHeld.md
      - alert: SourceServiceEmpty
        expr: |
          max by (job, tenant, source) (ecp_source_held_endpoints) > 0
            unless on (job, tenant, source) max by (job, tenant, source) (ecp_source_state{state="held"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} (tenant {{ $labels.tenant }}) returns no endpoints for some services"
          description: The services keep their last {{ $value }} endpoints in case the source is wrong. If those really are gone, requests to the services fail.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SourceServiceEmpty.md
      - alert: AgentsDown
        # The minimum ignores a node that cannot reach the others, and so lacks their reports.
        expr: min by (job, state) (ecp_agents{state=~"offline|envoy_down"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} agents are in state {{ $labels.state }}"
          description: In state envoy_down, the machine serves no traffic. In state offline, Envoy may still be serving, but it is not supervised and its certificate is not renewed.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/AgentsDown.md
      - alert: MachineStillDrained
        expr: max by (job, tenant, fleet) (ecp_agent_drained_seconds) > 24 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A machine of fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) has been drained for over a day"
          description: It gets no traffic until someone runs "ecpctl agents undrain". "ecpctl agents list" shows who drained it and why.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/MachineStillDrained.md
      - alert: EnvoyUnresponsive
        expr: min by (job) (ecp_agents{state="envoy_unresponsive"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} Envoys do not respond to their agents"
          description: They receive no configuration, and may be losing requests. Run "ecpctl agents list" to find them.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/EnvoyUnresponsive.md
      - alert: HungEnvoyReplaced
        expr: max by (job, tenant, fleet) (ecp_agents_recently_hung) > 0
        labels: {severity: warning}
        annotations:
          summary: "Envoy hung and was replaced on {{ $value }} machines in fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }})"
          description: The hung Envoys were killed, which cut their connections. The hang may recur until its cause is fixed.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/HungEnvoyReplaced.md
      - alert: CertificatesNotRenewed
        expr: max by (job, tenant, kind) (ecp_expiring_certificates) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} certificates of tenant {{ $labels.tenant }} expire soon or have expired ({{ $labels.kind }})"
          description: Renewal is overdue. When a certificate expires, the nodes reject the proxy, or clients reject the site. When a source's credential expires, its endpoints stop updating.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/CertificatesNotRenewed.md
      - alert: CertificateFailing
        expr: max by (job, tenant, certificate) (ecp_certificate_state{state="failing"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.certificate }} (tenant {{ $labels.tenant }}) cannot be issued"
          description: ACME orders have been failing for an hour, and the secret has no certificate that is valid for all domains. Browsers show a security warning.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/CertificateFailing.md
      - alert: SecretsUnreadable
        expr: ecp_xds_secrets_unopened > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot decrypt {{ $value }} secrets that proxies need"
          description: The node's --secrets-key-file lacks the key that encrypted these secrets. The affected proxies are waiting for them.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/SecretsUnreadable.md
      - alert: ProxiesLagging
        expr: sum by (job) (ecp_xds_lagging_streams) > 0.05 * job:ecp_xds_streams:sum
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} xDS streams of {{ $labels.job }} have not sent an ACK or NACK in time"
          description: The node keeps each stream's unacknowledged responses in memory.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProxiesLagging.md
      - alert: ProxiesRefused
        # A single rejected Envoy retries every few seconds.
        expr: sum by (job, reason) (rate(ecp_xds_refused_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is rejecting proxy connections: {{ $labels.reason }}"
          description: The proxies fail to authenticate or claim another identity. They keep their current configuration.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/ProxiesRefused.md
      - alert: RolloutStopped
        expr: max by (job, tenant, fleet, state) (ecp_fleet_rollout{state=~"paused|degraded"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The latest rollout of fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) is {{ $labels.state }}"
          description: The change has not reached all proxies. Proxies without it keep their previous configuration.
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/RolloutStopped.md
      - alert: UpgradeStopped
        expr: max by (job, tenant, fleet, state) (ecp_fleet_upgrade{state=~"failed|stalled"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The Envoy upgrade of fleet {{ $labels.fleet }} (tenant {{ $labels.tenant }}) has {{ $labels.state }}"
          description: Some machines do not run the requested version. Run "ecpctl upgrades status --fleet {{ $labels.fleet }}".
          runbook_url: https://github.com/org/envoy-control-plane/blob/main/deploy/runbooks/UpgradeStopped.md
