# Settings shared by all nodes. Per-node settings (id and address) are in the
# StatefulSet, and credentials are in the Secret.
#   JOIN resolves to all nodes, whether or not they are ready.
#   INITIAL_MEMBERS bootstrap the cluster once, and are its only voters (VOTER).
#   AUTOSCALED makes the other pods members only while they run.
#   FORGET_AFTER=0 lets any pod return with its name and data, also with an older image.
#   GOMEMLIMIT is 90% of the container's memory limit.
#   INSECURE_XDS admits proxies without certificates; the NetworkPolicy then
#   controls which ones can connect.
{{- include "ec.checkValues" . }}
{{- include "ec.checkTLSSteps" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ec.object" (list . "config") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
data:
  {{- $data := dict
    "LOG_LEVEL" "info"
    "LOG_FORMAT" "json"
    "SERVER_PORT" "8080"
    "METRICS_PORT" "9090"
    "GRPC_PORT" "18000"
    "RAFT_PORT" "7000"
    "GOSSIP_PORT" "7946"
    "DATA_DIR" "/data"
    "JOIN" (include "ec.domain" .)
    "BOOTSTRAP_EXPECT" (toString .Values.voters)
    "INITIAL_MEMBERS" (include "ec.initialMembers" .)
    "VOTER" "initial"
    "AUTOSCALED" "true"
    "PEER_TLS" (include "ec.peerTLS" .)
    "XDS_TLS" (include "ec.xdsTLS" .)
    "STOP_TIMEOUT" (printf "%ds" (int .Values.stopTimeoutSeconds))
    "GOMEMLIMIT" (include "ec.memoryLimit" .) }}
  {{- /* A node that the cluster has forgotten cannot rejoin with its old data. */}}
  {{- if eq .Values.persistence.whenScaled "Retain" }}
    {{- $_ := set $data "FORGET_AFTER" "0" }}
  {{- end }}
  {{- with .Values.backup }}
    {{- if .to }}
      {{- $_ := set $data "BACKUP_TO" .to }}
    {{- end }}
    {{- if or .to (ne .every "1h") }}
      {{- $_ := set $data "BACKUP_EVERY" .every }}
    {{- end }}
    {{- /* --reuse-values carries over 30, the default of older charts. */}}
    {{- if and (hasKey . "keep") (or .to (ne (toString .keep) "30")) }}
      {{- $_ := set $data "BACKUP_KEEP" (toString .keep) }}
    {{- end }}
    {{- if or .to (ne .keepFor "0s") }}
      {{- $_ := set $data "BACKUP_KEEP_FOR" .keepFor }}
    {{- end }}
  {{- end }}
  {{- if include "ec.keysSecret" . }}
    {{- $_ := set $data "SECRETS_KEY_FILE" "/etc/envoy-control/keys/keys" }}
  {{- end }}
  {{- with .Values.identity }}
    {{- if .enabled }}
      {{- $_ := set $data "TRUST_DOMAIN" .trustDomain }}
      {{- if .selfIssued }}
        {{- $api := include "ec.object" (list $ "api") }}
        {{- $hosts := list (printf "%s.%s.svc" $api $.Release.Namespace) (printf "%s.%s" $api $.Release.Namespace) $api }}
        {{- $_ := set $data "CERTIFICATE_HOSTS" (concat $hosts (.restHosts | default list) | join ",") }}
      {{- else }}
        {{- $_ := set $data "PEER_CERT" "/etc/envoy-control/certificate/tls.crt" }}
        {{- $_ := set $data "PEER_KEY" "/etc/envoy-control/certificate/tls.key" }}
      {{- end }}
      {{- $_ := set $data "PEER_CA" "/etc/envoy-control/identity/nodes.crt" }}
      {{- if ne .peerTLS "off" }}
        {{- $_ := set $data "GOSSIP_KEY_FILE" "/etc/envoy-control/identity/gossip-keys" }}
      {{- end }}
      {{- if or (not .selfIssued) .authorities.proxies.name }}
        {{- $_ := set $data "XDS_CLIENT_CA" "/etc/envoy-control/identity/proxies.crt" }}
      {{- end }}
      {{- if and .restTLS (not .selfIssued) }}
        {{- $_ := set $data "HTTP_CERT" "/etc/envoy-control/certificate/tls.crt" }}
        {{- $_ := set $data "HTTP_KEY" "/etc/envoy-control/certificate/tls.key" }}
      {{- end }}
      {{- if .restTLS }}
        {{- /* For ecpctl in the pods. */}}
        {{- $_ := set $data "ECP_SERVER" "https://localhost:8080" }}
        {{- $_ := set $data "ECP_CA" "/etc/envoy-control/identity/nodes.crt" }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- /* With --reuse-values, the values of an older release have no enrolment. */}}
  {{- if (.Values.enrolment).enabled }}
    {{- if eq (include "ec.xdsTLS" .) "off" }}
      {{- fail "enrolment.enabled: requires identity.enabled, and identity.xdsTLS set to accept or only; without TLS, pass the chart's values-plaintext.yaml before your own values" }}
    {{- end }}
    {{- $_ := set $data "PKI_DIR" "/etc/envoy-control/enrolment" }}
    {{- with include "ec.publicHosts" . }}
      {{- $_ := set $data "PUBLIC_HOST" . }}
    {{- end }}
  {{- end }}
  {{- if ne (include "ec.xdsTLS" .) "only" }}
    {{- $_ := set $data "INSECURE_XDS" "true" }}
  {{- end }}
  {{- if (.Values.oidc).issuer }}
    {{- $_ := set $data "OIDC_ISSUER" .Values.oidc.issuer }}
    {{- $_ := set $data "OIDC_CLIENT_ID" (required "oidc.clientID: required with oidc.issuer" .Values.oidc.clientID) }}
    {{- with .Values.oidc.scopes }}
      {{- $_ := set $data "OIDC_SCOPES" (join "," .) }}
    {{- end }}
    {{- with .Values.oidc.claims }}
      {{- $_ := set $data "OIDC_CLAIMS" . }}
    {{- end }}
    {{- if include "ec.oidcCA" . }}
      {{- $_ := set $data "OIDC_CA" "/etc/envoy-control/oidc/ca.crt" }}
    {{- end }}
  {{- end }}
  {{- with .Values.jwks }}
    {{- if .url }}
      {{- $_ := set $data "JWKS_URL" .url }}
      {{- $_ := set $data "JWT_ISSUER" .issuer }}
      {{- $_ := set $data (eq .audience "*" | ternary "JWKS_AUDIENCE" "JWT_AUDIENCE") .audience }}
    {{- end }}
  {{- end }}
  {{- with .Values.acme.directories }}
    {{- $_ := set $data "ACME_DIRECTORIES" (join "," .) }}
  {{- end }}
  {{- with .Values.sources.networks }}
    {{- $_ := set $data "SOURCE_NETWORKS" (join "," .) }}
  {{- end }}
  {{- with .Values.sources.inClusterTenants }}
    {{- $_ := set $data "IN_CLUSTER_TENANTS" (join "," .) }}
  {{- end }}
  {{- with .Values.ingress.trustedProxies }}
    {{- $_ := set $data "TRUSTED_PROXIES" (join "," .) }}
  {{- end }}
  {{- if include "ec.databaseCA" . }}
    {{- $_ := set $data "PGSSLMODE" "verify-full" }}
    {{- $_ := set $data "PGSSLROOTCERT" "/etc/envoy-control/database/ca.crt" }}
  {{- end }}
  {{- if .Values.postgresql.enabled }}
    {{- $_ := set $data "DATABASE_URL" (include "ec.databaseURL" (list . "postgresql")) }}
    {{- if .Values.postgresql.readReplicas.replicaCount }}
      {{- $_ := set $data "DATABASE_READ_URL" (include "ec.databaseURL" (list . "postgresql-read")) }}
    {{- end }}
  {{- end }}
  {{- range $name, $value := mergeOverwrite $data .Values.config }}
  {{ $name }}: {{ $value | quote }}
  {{- end }}
