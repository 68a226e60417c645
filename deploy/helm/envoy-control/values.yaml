# Default values. values.schema.json rejects unknown keys.

# Prefix for all object names. Default: the release name. Called NAME below.
fullnameOverride: ""
# Overrides the names of individual objects: api, xds, config, networkpolicy, hpa, ingress. Default:
# NAME-KEY.
names: {}

namespace:
  # Create the release's namespace with the restricted Pod Security Standard. With Helm, the
  # namespace already exists: label it instead, as the installation notes describe.
  create: false

image:
  repository: envoy-control-plane
  # Default: the chart's appVersion.
  tag: ""
  # sha256:...; takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Secret with the nodes' environment variables: JWT_SECRET (at least 32 bytes) and, if needed,
# DATABASE_URL, DATABASE_READ_URL, OIDC_CLIENT_SECRET, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
# Default: NAME-secrets.
existingSecret: ""

# Run a Job before each installation and upgrade that creates the Secrets NAME-secrets,
# NAME-keys, NAME-gossip, NAME-nodes and NAME-enrolment if they are needed and missing. It
# never changes a Secret, and creates none that these values name. See docs/deploy/helm.md.
generateKeys: true

# Number of Raft voters: 3 tolerate one failure, 5 tolerate two. The pods with the lowest ordinals
# bootstrap the cluster and vote. Other pods serve xDS, REST and local reads as non-voters, so
# removing them never affects quorum. An upgrade that lowers this number fails if a voter to be
# demoted is unreachable: run "ecpctl cluster remove" for that node first. For evaluation, 1 is
# accepted with replicaCount 1 and autoscaling disabled.
voters: 3
# Number of pods when autoscaling is disabled.
replicaCount: 3

autoscaling:
  # Take care when enabling this on an existing release if your tool renders the chart without
  # querying the cluster ("helm template", Argo CD). When spec.replicas disappears from the
  # manifest, Kubernetes first scales to 1, which deletes voters. To prevent that, see "Migrating
  # Deployments and StatefulSets to horizontal autoscaling" in the Kubernetes documentation.
  enabled: true
  minReplicas: 3
  maxReplicas: 20
  # Percentage of the CPU request; 0 disables this target.
  targetCPUUtilizationPercentage: 70
  # Disabled by default: every node holds the entire state, so adding nodes does not reduce memory
  # usage, and the cluster would scale to maxReplicas and stay there.
  targetMemoryUtilizationPercentage: 0
  # Per-node targets, read through prometheus-adapter (see adapterRules); 0 disables a target. While
  # either metric is unavailable, the autoscaler can scale up but not down.
  requestsPerSecond: 1000
  xdsStreams: 5000
  # Create a ConfigMap with the prometheus-adapter rules for these metrics.
  adapterRules: true

# Additional node settings, keyed by environment variable name.
config: {}
# config:
#   LOG_LEVEL: debug
#   FINALIZE_AFTER: 24h

# Secret with the key file (key "keys") that encrypts stored secrets. Default: NAME-keys with
# generateKeys; otherwise, the secrets API rejects requests.
secretsKey:
  existingSecret: ""

# Mutual TLS (mTLS) for nodes and proxies, with self-issued certificates or
# those of cert-manager and its csi-driver (see docs/deploy/helm.md).
identity:
  # To disable mTLS, pass values-plaintext.yaml.
  enabled: true
  # Each node issues its own certificate from the CA in authorities.nodes, which must be a Secret
  # with "ca.crt" and "ca.key". Requires enabled, restTLS and enrolment.enabled. issuer and duration
  # do not apply, and authorities.proxies is an optional CA besides the enrolment CA. Set to false
  # for cert-manager; a release that uses it cannot switch.
  selfIssued: true
  # SPIFFE trust domain in the certificates. Use a different one for each cluster.
  trustDomain: ecp.internal
  # TLS between nodes. To enable it on an existing release, step through accept, dial and only, with
  # one upgrade per step.
  peerTLS: only
  # TLS for proxies: "only" requires a client certificate, "accept" also admits proxies without one,
  # and "off" disables TLS.
  xdsTLS: only
  # Serve the REST API over HTTPS with the node certificates, which cover the Service name, the pod
  # names and restHosts. Before setting "enabled" to false, disable this in a separate upgrade.
  # An HTTPRoute, or an Ingress of a class other than nginx, must be told to use HTTPS.
  restTLS: true
  restHosts: []
  # Issuer or ClusterIssuer of the node certificates. It must not issue any other certificates.
  # Default: NAME-nodes.
  issuer: {kind: Issuer, name: ""}
  # Certificate lifetime. csi-driver renews a certificate when a third of its lifetime remains. Nodes
  # load renewed certificates without a restart.
  duration: 720h
  # Secrets or ConfigMaps with the certificates (key "ca.crt") of the two certificate authorities
  # (CAs). Default: NAME-nodes and NAME-proxies.
  authorities:
    nodes: {kind: Secret, name: ""}
    proxies: {kind: Secret, name: ""}
  # Secret with the gossip encryption keys (key "keys"). Default: NAME-gossip.
  gossipSecret: ""

# Lets machines outside Kubernetes enrol with "ecp-agent join". Requires identity.enabled, and an
# identity.xdsTLS other than "off". Existing proxies and their certificates keep working. See
# docs/deploy/helm.md for setup.
enrolment:
  enabled: true
  # Secret with the CA that signs the enrolled proxies' certificates (keys "proxies.crt" and
  # "proxies.key", from "envoy-control-plane ca init"). Default: NAME-enrolment.
  existingSecret: ""
  # Addresses at which the machines reach the xDS port, as HOST or HOST:PORT. Default:
  # xds.external.host.
  publicHosts: []

# Single sign-on for the console and "ecpctl login". If the client has a secret, add it to
# existingSecret as OIDC_CLIENT_SECRET.
oidc:
  issuer: ""
  clientID: ""
  # Default: those of profile, email, groups and offline_access that the provider supports.
  scopes: []
  # Claim mapping, such as "groups=roles,name=preferred_username".
  claims: ""
  # Secret or ConfigMap with the provider's CA certificate (key "ca.crt"), if that CA is private.
  ca: {kind: Secret, name: ""}

# OIDC provider whose tokens the REST API accepts in addition to those signed with JWT_SECRET. All
# tokens must match issuer and audience, which url requires; the audience "*" matches any. To check
# only the provider's tokens, set JWKS_ISSUER and JWKS_AUDIENCE in config instead.
jwks:
  url: ""
  issuer: ""
  audience: ""

# ACME directory URLs of the CAs from which nodes may request certificates for your Envoys. Default:
# Let's Encrypt. Requires secretsKey.
acme:
  directories: []

# Networks that nodes may connect to on behalf of tenants, such as service registries and DNS
# servers for DNS-01 challenges: 10.0.0.0/8, "192.168.1.5/32:8500", "10.0.0.53:53". The network
# policy allows egress to exactly these networks. If empty, none are allowed.
sources:
  networks: []
  # Tenants whose sources may watch this Kubernetes cluster with the nodes' own service account
  # ("address: in-cluster"). If there are any, the chart mounts the account's token and, unless
  # createClusterRole is false, lets it list and watch EndpointSlices, Services and Nodes.
  inClusterTenants: []
  createClusterRole: true

# Secret or ConfigMap with the CA certificate (key "ca.crt") of an external Postgres. If set, the
# nodes connect over TLS and verify the server's hostname (sslmode=verify-full).
databaseCA: {kind: Secret, name: ""}

# How long a terminating pod waits for load balancers to deregister it, and how long the node may
# then take to hand over leadership and proxies.
preStopSeconds: 5
stopTimeoutSeconds: 25

# Pod label that holds the zone. Kubernetes 1.35 and later copy it from the Kubernetes node (1.33
# and 1.34 need the PodTopologyLabelsAdmission feature gate). Without the label, pods are still
# spread across zones, but voters are chosen without regard to zones.
zoneLabel: topology.kubernetes.io/zone

# The region of all pods, as in their proxies' locality. If the Kubernetes cluster spans regions, set
# regionLabel instead, to a label of both pods and Kubernetes nodes, such as
# topology.kubernetes.io/region. The pods are then spread by it too.
region: ""
regionLabel: ""

# Whether these pods take over the leadership from the nodes that lack this setting.
preferLeader: false

resources:
  requests:
    cpu: 250m
    memory: 512Mi
    ephemeral-storage: 128Mi
  # No CPU limit, because a throttled leader misses heartbeats.
  limits:
    memory: 2Gi
    ephemeral-storage: 1Gi

persistence:
  size: 10Gi
  storageClass: ""
  # Volume retention policy on scale-down. Retain: a returning pod rejoins with its data.
  # Delete: it starts empty, and scaling to 0 deletes the cluster.
  whenScaled: Retain

serviceAccount:
  create: true
  name: ""
  annotations: {}

# Run all pods, including the Gateways' proxies, with fixed user and group IDs. Set to false to let
# the platform assign them, as OpenShift requires.
fixedUserIDs: true

nodeSelector: {}
tolerations: []
priorityClassName: ""
# whenUnsatisfiable for the zone spread. DoNotSchedule leaves a pod pending rather than give one
# zone two more pods than another.
zoneSpread: ScheduleAnyway
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

service:
  type: ClusterIP
  port: 8080
  annotations: {}

xds:
  # Create a ConfigMap with a bootstrap file for Envoys in this Kubernetes cluster.
  bootstrap: true
  # Load balancer for Envoys outside the cluster. List the allowed networks in sourceRanges. Without
  # identity.enabled, xDS is not encrypted.
  external:
    enabled: false
    sourceRanges: []
    annotations: {}
    # Hostname that external Envoys connect to.
    host: ""

# Add the ingress controller to networkPolicy.api, unless it is in the namespace ingress-nginx.
ingress:
  enabled: false
  className: nginx
  # Also serve the console and its sign-in, by adding the path / to every host.
  console: false
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt-prod
  # Requests per second per client address; 0 disables the limit.
  rateLimit: 100
  # Networks of the ingress controller's pods, such as 10.0.0.0/8. The nodes trust forwarded client
  # addresses only from these networks; otherwise, all clients behind the ingress count as one.
  trustedProxies: []
  hosts:
    - host: api.envoy-control.example.com
      paths:
        - path: /api
          pathType: Prefix
  tls:
    - secretName: api-tls
      hosts: [api.envoy-control.example.com]

# Expose the API and the console through a Gateway (Gateway API), which terminates TLS. Add the
# gateway's pods to networkPolicy.api. The nodes enforce their own request timeouts.
httpRoute:
  enabled: false
  # Gateways, such as {name: public, namespace: gateways, sectionName: https}.
  parentRefs: []
  hostnames: []

# Controller that turns this Kubernetes cluster's Gateway API objects into fleets. Install the
# Gateway API CRDs first, and set secretsKey for certificates and logins. See docs/kubernetes/quickstart.md.
# Its pods share the nodes' image, nodeSelector, tolerations and priorityClassName.
gatewayController:
  # Disabled by default because the controller can read the Secrets of all namespaces.
  enabled: false
  # One pod is active; the others are standbys.
  replicaCount: 2
  # Tenant that holds the Gateways' fleets, endpoints and secrets. Use it for nothing else.
  tenant: kubernetes
  # Secret with a token (key "token") that has the operator role in the tenant, which must then
  # exist. If empty, each pod creates the tenant when it starts, and signs and renews a token with
  # JWT_SECRET.
  tokenSecret: ""
  # Name of the GatewayClass to create; empty creates none.
  gatewayClass: ecp
  # The controller serves the GatewayClasses that have this controllerName. Each release in a
  # Kubernetes cluster needs its own controllerName and gatewayClass.
  controllerName: ecp.internal/gateway
  # Which Gateways get Envoy proxies from the controller: "none", "annotated" (those with the
  # annotation "ecp.internal/proxies: managed") or "all". The last two require enrolment.enabled and
  # a serviceType other than "none", and let the controller write Deployments and Secrets in all
  # namespaces. values-gateway.yaml sets "all" and everything that it requires.
  proxies: none
  # The spec of an EnvoyProxy, for all Gateways that get proxies. See docs/kubernetes/managed-proxies.md.
  proxyDefaults: {}
  # proxyDefaults:
  #   provider:
  #     type: Kubernetes
  #     kubernetes:
  #       envoyDeployment:
  #         replicas: 3
  # Type of the Service that is created for each Gateway: LoadBalancer, NodePort or ClusterIP. With
  # "none", the proxies run outside Kubernetes, and there is no Service.
  serviceType: LoadBalancer
  # How proxies reach backends: "pods" uses pod addresses, and "nodes" the Services' node ports.
  reach: pods
  # Hosts that objects may make proxies connect to: ExternalName Services, the endpoints of Backends,
  # http:// URLs in SecurityPolicies, the auth-url of Ingresses, and OTLP collectors (the annotation
  # ecp.internal/otlp). List DNS names, wildcards such as "*.monitoring.svc.cluster.local", CIDRs, or
  # "*" for any.
  externalHosts: []
  # The Gateways, as NAMESPACE/NAME, that may serve Ingresses. Their proxies receive the private keys
  # of those Ingresses from all namespaces. See docs/kubernetes/ingress.md.
  ingressGateways: []
  logLevel: info
  resources:
    requests: {cpu: 100m, memory: 128Mi, ephemeral-storage: 16Mi}
    limits: {memory: 1Gi, ephemeral-storage: 256Mi}

# All ingress and egress traffic is denied unless it is allowed here.
networkPolicy:
  enabled: true
  # Makes helm test retry for four minutes, because some network plugins admit a pod only after it
  # has started. The hook that demotes voters always retries.
  retryHooks: false
  # NetworkPolicy peers that may call the REST API (in addition to the release's own pods), scrape
  # metrics, and connect to xDS. Without identity.enabled, any xDS client can read private keys, so
  # list only the release's namespace and those of your Envoys. If xDS requires mTLS, the proxies of
  # gatewayController.proxies are admitted from every namespace.
  api:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: ingress-nginx
  metrics:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  xds:
    - podSelector: {}
  #   - namespaceSelector:
  #       matchLabels:
  #         kubernetes.io/metadata.name: edge
  # Additional DNS servers (port 53). The resolvers of most platforms are already allowed. On EKS
  # Auto Mode, add the machines' network: [{ipBlock: {cidr: 10.0.0.0/16}}]
  dns: []
  # Egress to an external Postgres, and to S3 if backups go there. An empty "to" allows any
  # destination on the port.
  database:
    port: 5432
    to: []
  s3:
    port: 443
    to: []
  # Egress to the Kubernetes API server, for generateKeys, gatewayController and
  # sources.inClusterTenants. Policies apply to the server's own address and port, not to those of
  # the "kubernetes" Service.
  kubernetes:
    ports: [443, 6443]
    to: []
  # Egress to the OIDC providers in oidc.issuer and jwks.url, and from gatewayController to those in
  # SecurityPolicies, for discovery. An empty "to" allows any destination on the port.
  jwks:
    port: 443
    to: []
  # Egress to the CAs in acme.directories and to Cloudflare's API, if secretsKey is set. An empty
  # "to" allows any destination on the port.
  acme:
    enabled: true
    port: 443
    to: []
  # Additional egress rules for the nodes, such as one for an HTTP proxy.
  extraEgress: []

monitoring:
  # Add scrape annotations to the pods, for Prometheus without the operator.
  annotations: true
  # Prometheus Operator resources. The alerts cover this release; the Postgres alerts cover all
  # Postgres targets in its namespace.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

# Destination of scheduled backups: empty for the leader's data volume, none, s3://BUCKET/PREFIX, or
# a directory. That requires existingClaim, a ReadWriteMany claim that all pods mount at that path.
backup:
  to: ""
  every: 1h
  # Unless this is set, the latest 30 are kept, and one a day for 14 days.
  # keep: 48
  keepFor: 0s
  existingClaim: ""

# Bundled Postgres for the archive: a primary without failover, and read replicas. In production,
# leave this disabled and use a managed database.
postgresql:
  enabled: false
  image:
    repository: postgres
    tag: 17-alpine
    pullPolicy: IfNotPresent
  auth:
    # Keys: postgres-password, password, replication-password. Default: NAME-postgresql.
    existingSecret: ""
    database: envoy_control
  # Secret with tls.crt, tls.key and ca.crt, valid for NAME-postgresql.NAMESPACE.svc and
  # NAME-postgresql-read.NAMESPACE.svc. Postgres loads a new certificate when it restarts.
  tls:
    existingSecret: ""
  primary:
    persistence:
      size: 100Gi
      storageClass: ""
    resources:
      requests: {cpu: 250m, memory: 512Mi, ephemeral-storage: 128Mi}
      limits: {memory: 4Gi, ephemeral-storage: 2Gi}
  # If a replica falls more than 2 GB behind, delete its volume to rebuild it from the primary.
  readReplicas:
    replicaCount: 2
    # Scales from replicaCount to maxReplicas (at most 5), and deletes the volumes of removed
    # replicas. Requires prometheus-adapter; see autoscaling.adapterRules. The warning at
    # autoscaling.enabled applies here too, but the deleted replicas are rebuilt automatically.
    autoscaling:
      enabled: false
      maxReplicas: 5
      # Target per replica for ecp_archive_waiting_reads, summed over the nodes.
      waitingReads: 10
    persistence:
      size: 100Gi
      storageClass: ""
    resources:
      requests: {cpu: 250m, memory: 512Mi, ephemeral-storage: 128Mi}
      limits: {memory: 2Gi, ephemeral-storage: 2Gi}
