{{/* The prefix of all object names. */}}
{{- define "ec.fullname" -}}
{{- $given := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- .Values.fullnameOverride | default $given | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{/* The name of one object. Arguments: list ROOT KEY. */}}
{{- define "ec.object" -}}
{{- $root := index . 0 -}}
{{- $key := index . 1 -}}
{{- get $root.Values.names $key | default (printf "%s-%s" (include "ec.fullname" $root) $key) -}}
{{- end }}

{{/* The Secret with the nodes' environment variables. The chart renders no Secrets. */}}
{{- define "ec.secret" -}}
{{- .Values.existingSecret | default (printf "%s-secrets" (include "ec.fullname" .)) -}}
{{- end }}

{{/* The Secret with the key that encrypts stored secrets; empty without one. */}}
{{- define "ec.keysSecret" -}}
{{- .Values.secretsKey.existingSecret | default (empty .Values.generateKeys | ternary "" (printf "%s-keys" (include "ec.fullname" .))) -}}
{{- end }}

{{/* The comma-separated suffixes of the Secrets that the create-keys Job provides. A Secret that the values name
is left out, because another tool may be about to create it. */}}
{{- define "ec.generatedSecrets" -}}
{{- if .Values.generateKeys -}}
{{- $identity := .Values.identity -}}
{{- $suffixes := list -}}
{{- range $suffix, $needed := dict
  "secrets" (not .Values.existingSecret)
  "keys" (not .Values.secretsKey.existingSecret)
  "gossip" (and $identity.enabled (not $identity.gossipSecret))
  "nodes" (and $identity.selfIssued (not $identity.authorities.nodes.name))
  "enrolment" (and (.Values.enrolment).enabled (not (.Values.enrolment).existingSecret)) -}}
{{- if $needed -}}
{{- $suffixes = append $suffixes $suffix -}}
{{- end -}}
{{- end -}}
{{- join "," $suffixes -}}
{{- end -}}
{{- end }}

{{/* The name of a hook's Job. Arguments: list ROOT KEY. "kubectl apply" cannot change a Job, so a release that
chooses its image gets new names with new values. Other releases keep the names that scripts may use. */}}
{{- define "ec.job" -}}
{{- $root := index . 0 -}}
{{- include "ec.fullname" $root }}-{{ index . 1 -}}
{{- if or $root.Values.image.tag $root.Values.image.digest -}}
-{{ list $root.Chart.Version $root.Chart.AppVersion $root.Values | toJson | sha256sum | trunc 8 -}}
{{- end -}}
{{- end }}

{{/* The metadata of the objects that must exist before the create-keys Job starts. */}}
{{- define "ec.createKeysMetadata" -}}
name: {{ include "ec.fullname" . }}-create-keys
namespace: {{ .Release.Namespace }}
labels:
  {{- include "ec.labels" (list . "create-keys") | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: "-2"
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}

{{/* Fails for combinations of values that cannot work. */}}
{{- define "ec.checkValues" -}}
{{- if eq (int .Values.voters) 1 -}}
  {{- if or .Values.autoscaling.enabled (ne (int .Values.replicaCount) 1) -}}
    {{- fail "voters: 1 requires replicaCount=1 and autoscaling.enabled=false" -}}
  {{- end -}}
{{- else if and (not .Values.autoscaling.enabled) (lt (int .Values.replicaCount) (int .Values.voters)) -}}
  {{- fail "replicaCount: must not be below voters" -}}
{{- end -}}
{{- if and .Values.generateKeys (not .Values.existingSecret) (eq (toString .Values.config.INSECURE) "true") -}}
  {{- fail "generateKeys: a generated JWT_SECRET would turn on authentication; remove config.INSECURE, set existingSecret, or pass the chart's values-plaintext.yaml before your own values" -}}
{{- end -}}
{{- if include "ec.managesProxies" . -}}
  {{- if not (.Values.enrolment).enabled -}}
    {{- fail "gatewayController.proxies: requires enrolment.enabled, whose CA signs the proxies' certificates; for a new release, pass the chart's values-gateway.yaml" -}}
  {{- end -}}
  {{- if eq (toString .Values.gatewayController.serviceType) "none" -}}
    {{- fail "gatewayController.proxies: requires a serviceType other than none, because nothing could reach the proxies" -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.identity.restTLS (not .Values.identity.enabled) -}}
  {{- fail "identity.restTLS: requires identity.enabled; without TLS, pass the chart's values-plaintext.yaml before your own values" -}}
{{- end -}}
{{- if .Values.identity.selfIssued -}}
  {{- $certManager := "to use cert-manager, pass the chart's values-plaintext.yaml before your own values, which must set identity.enabled" -}}
  {{- if not (and .Values.identity.enabled .Values.identity.restTLS (.Values.enrolment).enabled) -}}
    {{- fail (printf "identity.selfIssued: requires identity.enabled, identity.restTLS and enrolment.enabled; %s" $certManager) -}}
  {{- end -}}
  {{- if eq (toString .Values.identity.authorities.nodes.kind) "ConfigMap" -}}
    {{- fail (printf "identity.selfIssued: identity.authorities.nodes must be a Secret, because the nodes need the CA's key; %s" $certManager) -}}
  {{- end -}}
  {{- if lookup "v1" "ConfigMap" .Release.Namespace (include "ec.object" (list . "config")) | dig "data" "PEER_CERT" "" -}}
    {{- fail (printf "identity.selfIssued: this release has certificates from cert-manager, and its nodes and proxies would not trust another CA; %s" $certManager) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Selector labels for the pods of a component. Arguments: list ROOT COMPONENT. */}}
{{- define "ec.selector" -}}
{{- $root := index . 0 -}}
app.kubernetes.io/name: {{ $root.Chart.Name }}
app.kubernetes.io/instance: {{ $root.Release.Name }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{- define "ec.labels" -}}
app: {{ include "ec.fullname" (index . 0) }}
{{ include "ec.selector" . }}
{{- end }}

{{/* The DNS name that resolves to all nodes. Prefix it with a pod name to address one node. */}}
{{- define "ec.domain" -}}
{{ include "ec.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The comma-separated ids of the nodes that bootstrap the cluster and may vote. */}}
{{- define "ec.initialMembers" -}}
{{- $names := list -}}
{{- range until (int .Values.voters) -}}
{{- $names = append $names (printf "%s-%d" (include "ec.fullname" $) .) -}}
{{- end -}}
{{- join "," $names -}}
{{- end }}

{{/* The StatefulSet's replica count. It is empty when autoscaling is enabled, because each upgrade would otherwise
undo the autoscaler's changes. A new StatefulSet then starts with one pod, and the autoscaler scales it up to the
minimum, which needs no metrics.

If an earlier release set a count, or the StatefulSet is recreated (--cascade=orphan), Kubernetes would default a
missing count to 1 and delete voters. In those cases the chart looks up the current count and sets it. An annotation
marks the StatefulSet so that later upgrades do the same. */}}
{{- define "ec.replicas" -}}
{{- if not .Values.autoscaling.enabled -}}
{{ .Values.replicaCount }}
{{- else -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ec.fullname" .) -}}
{{- $scaler := lookup "autoscaling/v2" "HorizontalPodAutoscaler" .Release.Namespace (include "ec.object" (list . "hpa")) -}}
{{- $marked := hasKey (dig "metadata" "annotations" dict $set) "envoy-control/replicas" -}}
{{- if and $set (or $marked (not $scaler)) -}}
{{ max (int $set.spec.replicas) (int .Values.autoscaling.minReplicas) }}
{{- else if and $scaler (not $set) -}}
{{ max (int (dig "status" "currentReplicas" 0 $scaler)) (int (dig "status" "desiredReplicas" 0 $scaler)) (int .Values.autoscaling.minReplicas) }}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "ec.image" -}}
{{- with .Values.image -}}
{{- if .digest -}}
{{ .repository }}@{{ .digest }}
{{- else -}}
{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* 90% of the memory limit, for Go's garbage collector (GOMEMLIMIT). */}}
{{- define "ec.memoryLimit" -}}
{{- $limit := .Values.resources.limits.memory -}}
{{- $number := regexFind "^[0-9]+" $limit | int -}}
{{- $mebibytes := hasSuffix "Gi" $limit | ternary (mul $number 1024) $number -}}
{{ div (mul $mebibytes 9) 10 }}MiB
{{- end }}

{{/* Egress to DNS ports only: in kube-system, at the node-local cache addresses (Kubernetes and AKS), at Google
Cloud DNS, and in OpenShift. OpenShift's DNS pods listen on a different port, so the rule selects it by name. */}}
{{- define "ec.dns" -}}
- to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
    - ipBlock: {cidr: 169.254.20.10/32}
    - ipBlock: {cidr: 169.254.10.10/31}
    - ipBlock: {cidr: 169.254.169.254/32}
    {{- with .Values.networkPolicy.dns }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
- to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
  ports:
    - {protocol: UDP, port: dns}
    - {protocol: TCP, port: dns-tcp}
{{- end }}

{{/* Egress to one entry of sources.networks. The format is that of --source-networks: an address or CIDR,
optionally followed by a port or port range. An IPv6 address with ports is written in brackets. */}}
{{- define "ec.network" -}}
{{- $address := regexFind "^([0-9.]+|[0-9a-fA-F:]+|\\[[0-9a-fA-F:]+\\])(/[0-9]+)?" . -}}
{{- $ports := trimPrefix $address . | trimPrefix ":" | splitList "-" -}}
{{- $address = trimAll "[]" $address -}}
{{- if not (contains "/" $address) -}}
{{- $address = printf "%s/%s" $address (contains ":" $address | ternary "128" "32") -}}
{{- end -}}
- to:
    - ipBlock: {cidr: {{ $address | quote }}}
  ports:
    {{- range list "TCP" "UDP" }}
    - {protocol: {{ . }}{{ with first $ports }}, port: {{ . }}{{ end }}{{ with rest $ports }}, endPort: {{ first . }}{{ end }}}
    {{- end }}
{{- end }}

{{/* The pod security context for the restricted Pod Security Standard, with a numeric user unless the platform
assigns one. Arguments: list ROOT USER. */}}
{{- define "ec.podSecurity" -}}
runAsNonRoot: true
{{- if (index . 0).Values.fixedUserIDs }}
runAsUser: {{ index . 1 }}
runAsGroup: {{ index . 1 }}
fsGroup: {{ index . 1 }}
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "ec.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{/* The URL of the bundled Postgres. The password is in PGPASSWORD, so nothing needs escaping.
Arguments: list ROOT COMPONENT. */}}
{{- define "ec.databaseURL" -}}
{{- $root := index . 0 -}}
postgres://envoy_control@{{ include "ec.fullname" $root }}-{{ index . 1 }}.{{ $root.Release.Namespace }}.svc:5432/{{ $root.Values.postgresql.auth.database }}?sslmode=
{{- empty $root.Values.postgresql.tls.existingSecret | ternary "disable" "verify-full" }}
{{- end }}

{{/* Not empty if the bundled read replicas have an autoscaler. */}}
{{- define "ec.scalesReadReplicas" -}}
{{- if and .Values.postgresql.enabled (.Values.postgresql.readReplicas.autoscaling).enabled }}true{{ end -}}
{{- end }}

{{- define "ec.postgresSecret" -}}
{{- .Values.postgresql.auth.existingSecret | default (printf "%s-postgresql" (include "ec.fullname" .)) -}}
{{- end }}

{{/* A projected volume source for the ca.crt key of a Secret or ConfigMap. Arguments: list FROM PATH. */}}
{{- define "ec.ca" -}}
{{- $from := index . 0 -}}
{{ eq $from.kind "ConfigMap" | ternary "configMap" "secret" }}:
  name: {{ $from.name }}
  items: [{key: ca.crt, path: {{ index . 1 }}}]
{{- end }}

{{/* The CA certificate of the nodes or the proxies, as the file WHOSE.crt. Arguments: list ROOT WHOSE. */}}
{{- define "ec.authority" -}}
{{- $root := index . 0 -}}
{{- $whose := index . 1 -}}
{{- $from := get $root.Values.identity.authorities $whose -}}
{{- $name := $from.name | default (printf "%s-%s" (include "ec.fullname" $root) $whose) -}}
{{- include "ec.ca" (list (dict "kind" $from.kind "name" $name) (printf "%s.crt" $whose)) -}}
{{- end }}

{{/* The CA certificate of the OIDC provider; empty without one. */}}
{{- define "ec.oidcCA" -}}
{{- if and (.Values.oidc).issuer ((.Values.oidc).ca).name -}}
{{- include "ec.ca" (list (dict "kind" (.Values.oidc.ca.kind | default "Secret") "name" .Values.oidc.ca.name) "ca.crt") -}}
{{- end -}}
{{- end }}

{{/* The CA certificate for Postgres; empty without TLS. */}}
{{- define "ec.databaseCA" -}}
{{- $from := .Values.databaseCA -}}
{{- if .Values.postgresql.enabled -}}
{{- $from = dict "kind" "Secret" "name" .Values.postgresql.tls.existingSecret -}}
{{- end -}}
{{- if $from.name -}}
{{- include "ec.ca" (list $from "ca.crt") -}}
{{- end -}}
{{- end }}

{{/* The scheme of the REST API: HTTP or HTTPS. */}}
{{- define "ec.scheme" -}}
{{- and .Values.identity.enabled .Values.identity.restTLS | ternary "HTTPS" "HTTP" -}}
{{- end }}

{{/* The TLS mode between nodes: off, accept, dial or only. */}}
{{- define "ec.peerTLS" -}}
{{- .Values.identity.enabled | ternary .Values.identity.peerTLS "off" -}}
{{- end }}

{{/* The TLS mode for proxies: off, accept or only. */}}
{{- define "ec.xdsTLS" -}}
{{- .Values.identity.enabled | ternary .Values.identity.xdsTLS "off" -}}
{{- end }}

{{/* Fails if an upgrade changes the peer TLS mode by more than one step, or before the previous step has rolled
out, because the nodes could not reach each other. Another rolling update could not fix that, because it waits for
pods to become ready. Also fails if the xDS mode skips "accept", which would cut off every proxy while the pods
stay ready. The checks are skipped when there is no cluster to query, as in "helm template". */}}
{{- define "ec.checkTLSSteps" -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace (include "ec.object" (list . "config")) -}}
{{- if $running -}}
{{- $steps := dict "off" 0 "accept" 1 "dial" 2 "only" 3 -}}
{{- $from := dig "data" "PEER_TLS" "off" $running -}}
{{- $to := include "ec.peerTLS" . -}}
{{- $by := sub (get $steps $to) (get $steps $from) -}}
{{- $xdsChange := printf "%q to %q" (dig "data" "XDS_TLS" "off" $running) (include "ec.xdsTLS" .) -}}
{{- $xdsSkips := has $xdsChange (list `"off" to "only"` `"only" to "off"`) -}}
{{- if gt (max $by (mul -1 $by)) 1 -}}
{{- $proxies := $xdsSkips | ternary ". Also set identity.xdsTLS=accept until all proxies have switched, or they get no more updates" "" -}}
{{- $keep := eq $from "off" | ternary ". To keep this release without TLS, pass the chart's values-plaintext.yaml before your own values" "" -}}
{{- fail (printf "identity.peerTLS: cannot change from %q to %q, which is more than one step away; step through off, accept, dial and only, with one upgrade per step%s%s" $from $to $proxies $keep) -}}
{{- end -}}
{{- if $xdsSkips -}}
{{- fail (printf "identity.xdsTLS: cannot change from %s, because the proxies would get no more updates; set identity.xdsTLS=accept until all of them have switched" $xdsChange) -}}
{{- end -}}
{{- $status := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ec.fullname" .) | dig "status" dict -}}
{{- if and (ne $from $to) (ne (get $status "currentRevision") (get $status "updateRevision")) -}}
{{- fail "identity.peerTLS: the previous rolling update has not finished; wait for it to complete before the next step" -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Restricts a Prometheus expression to the series of this release. The labels of the nodes' own series are
known only if the chart's ServiceMonitor scrapes them. Recorded series, whose names contain colons, are selected
by the job label only. Arguments: list ROOT EXPRESSION. */}}
{{- define "ec.ownSeries" -}}
{{- $root := index . 0 -}}
{{- $name := include "ec.fullname" $root -}}
{{- $namespace := printf `namespace="%s"` $root.Release.Namespace -}}
{{- $job := printf `job="envoy-control-plane-%s"` $name -}}
{{- $expr := index . 1 -}}
{{- $jobs := `job=~"envoy-control.*"` -}}
{{- if contains "ecp_controller_" $expr -}}
  {{- $jobs = `job=~"ecp-gateway-controller.*"` -}}
  {{- $job = printf `job="ecp-gateway-controller-%s"` $name -}}
{{- end -}}
{{- $expr = $expr | replace `persistentvolumeclaim=~"data-.*"` (printf `%s, persistentvolumeclaim=~"data-%s-[0-9]+"` $namespace $name) -}}
{{- $expr = $expr | replace `container="api"` (printf `%s, pod=~"%s-[0-9]+", container="api"` $namespace $name) -}}
{{- $restricted := dict `pg_[a-z0-9_]+` $namespace -}}
{{- if $root.Values.monitoring.serviceMonitor.enabled -}}
  {{- $expr = $expr | replace $jobs (printf "%s, %s" $namespace $job) -}}
  {{- $_ := set $restricted `[a-z_]+:[a-z0-9_]+:[a-z0-9_]+` $job -}}
  {{- $_ := set $restricted `(?:ecp|http)_[a-z0-9_]+` (printf "%s, %s" $namespace $job) -}}
{{- end -}}
{{- range $series, $labels := $restricted -}}
{{- $expr = regexReplaceAll (printf `(^|[^a-z0-9_:])(%s)\{` $series) $expr (printf "${1}${2}{%s, " $labels) -}}
{{- $expr = regexReplaceAll (printf `(^|[^a-z0-9_:])(%s)([^a-z0-9_:{]|$)` $series) $expr (printf "${1}${2}{%s}${3}" $labels) -}}
{{- end -}}
{{- $expr -}}
{{- end }}

{{/* The Secret with the CA that signs the certificates of enrolled proxies. */}}
{{- define "ec.enrolmentSecret" -}}
{{ .Values.enrolment.existingSecret | default (printf "%s-enrolment" (include "ec.fullname" .)) }}
{{- end }}

{{/* The comma-separated xDS addresses for join tokens. If it is empty, the nodes use the pods' DNS names. */}}
{{- define "ec.publicHosts" -}}
{{ join "," .Values.enrolment.publicHosts | default (.Values.xds.external.enabled | ternary .Values.xds.external.host "") }}
{{- end }}

{{/* Egress to the Kubernetes API server. */}}
{{- define "ec.kubernetesAPI" -}}
- ports:
    {{- range (.Values.networkPolicy.kubernetes).ports | default (list 443 6443) }}
    - {protocol: TCP, port: {{ . }}}
    {{- end }}
  {{- with (.Values.networkPolicy.kubernetes).to }}
  to:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* The gatewayController values as YAML. The defaults repeat values.yaml, which Helm ignores when an older release
is upgraded with --reuse-values. */}}
{{- define "ec.gatewayController" -}}
{{- $values := dict "replicaCount" 2 "tenant" "kubernetes" "gatewayClass" "ecp" "controllerName" "ecp.internal/gateway"
  "proxies" "none" "serviceType" "LoadBalancer" "reach" "pods" "logLevel" "info" "resources" (dict
    "requests" (dict "cpu" "100m" "memory" "128Mi" "ephemeral-storage" "16Mi")
    "limits" (dict "memory" "1Gi" "ephemeral-storage" "256Mi")) -}}
{{- range $key, $value := .Values.gatewayController -}}
{{- $_ := set $values $key $value -}}
{{- end -}}
{{- toYaml $values -}}
{{- end }}

{{/* Not empty if the controller runs proxies. */}}
{{- define "ec.managesProxies" -}}
{{- if and (.Values.gatewayController).enabled (ne ((.Values.gatewayController).proxies | default "none") "none") -}}
true
{{- end -}}
{{- end }}

{{/* gatewayController.proxyDefaults as JSON. Without fixedUserIDs, its patch also removes the pods' IDs, unless it
sets them. Dollar signs are escaped, because Kubernetes expands them in a container's arguments. */}}
{{- define "ec.proxyDefaults" -}}
{{- $spec := .Values.gatewayController.proxyDefaults | default dict -}}
{{- if not .Values.fixedUserIDs -}}
{{- $ids := dict "runAsUser" nil "runAsGroup" nil "fsGroup" nil -}}
{{- $patch := dict "type" "StrategicMerge" "value" (dict "spec" (dict "template" (dict "spec" (dict "securityContext" $ids)))) -}}
{{- $provider := dict "type" "Kubernetes" "kubernetes" (dict "envoyDeployment" (dict "patch" $patch)) -}}
{{- $spec = mergeOverwrite (dict "provider" $provider) $spec -}}
{{- end -}}
{{- toJson $spec | replace "$" `\u0024` -}}
{{- end }}

{{/* A projected volume source for the CA that signs the certificates of enrolled and managed proxies. */}}
{{- define "ec.enrolmentCA" -}}
secret:
  name: {{ include "ec.enrolmentSecret" . }}
  items: [{key: proxies.crt, path: proxies.crt}, {key: proxies.key, path: proxies.key}]
{{- end }}

{{/* The common fields of a container that runs one ecpctl command. */}}
{{- define "ec.setupContainer" -}}
image: {{ include "ec.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  requests: {cpu: 10m, memory: 32Mi, ephemeral-storage: 16Mi}
  limits: {memory: 128Mi, ephemeral-storage: 64Mi}
securityContext:
  {{- include "ec.containerSecurity" . | nindent 2 }}
{{- end }}

{{/* The fields of a container that signs a token and writes it to the volume "token". */}}
{{- define "ec.tokenSigner" -}}
{{ include "ec.setupContainer" . }}
env:
  - name: JWT_SECRET
    valueFrom:
      secretKeyRef: {name: {{ include "ec.secret" . }}, key: JWT_SECRET}
  {{- range list "JWT_ISSUER" "JWT_AUDIENCE" }}
  - name: {{ . }}
    valueFrom:
      configMapKeyRef: {name: {{ include "ec.object" (list $ "config") }}, key: {{ . }}, optional: true}
  {{- end }}
volumeMounts:
  - {name: token, mountPath: /run/token}
{{- end }}
