# Every option on, except TLS and generated keys.
namespace: {create: true}
image: {tag: v1.2.3, pullSecrets: [{name: registry}]}
existingSecret: my-secrets
autoscaling: {maxReplicas: 9, targetMemoryUtilizationPercentage: 85}
config: {LOG_LEVEL: debug, FINALIZE_AFTER: 24h, PROXY_GRACE: 20s, EVENT_STREAMS: 1000}
secretsKey: {existingSecret: my-keys}
preStopSeconds: 10
stopTimeoutSeconds: 60
zoneLabel: example.com/zone
regionLabel: example.com/region
preferLeader: true
resources:
  requests: {cpu: 2, memory: 4Gi}
  limits: {memory: 6144Mi}
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::1:role/backup"}}
nodeSelector: {pool: control}
tolerations: [{key: control, operator: Exists}]
priorityClassName: system-cluster-critical
zoneSpread: DoNotSchedule
podLabels: {team: edge}
podAnnotations: {note: x}
extraEnv: [{name: XDS_BALANCE, value: "on"}]
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
service: {port: 80, annotations: {a: b}}
xds:
  external:
    enabled: true
    host: xds.example.com
    sourceRanges: [192.0.2.0/24]
ingress: {enabled: true}
httpRoute: {enabled: true, parentRefs: [{name: public, namespace: gateways}], hostnames: [cp.example.com]}
networkPolicy:
  dns: [{ipBlock: {cidr: 10.0.0.0/16}}]
  extraEgress:
    - to: [{ipBlock: {cidr: 198.51.100.0/24}}]
      ports: [{protocol: TCP, port: 443}]
monitoring:
  annotations: false
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
backup: {to: /backup, existingClaim: backups}
postgresql: {enabled: true}
gatewayController: {enabled: true}
generateKeys: false
identity: {enabled: false, selfIssued: false, restTLS: false}
enrolment: {enabled: false}
