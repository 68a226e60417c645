{{- with .Values.networkPolicy }}
{{- if .enabled }}
# Deny all traffic that the policies below do not allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ec.fullname" $ }}-default-deny
  namespace: {{ $.Release.Namespace }}
spec:
  {{- if $.Values.namespace.create }}
  podSelector: {}
  {{- else }}
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: {{ $.Release.Name }}
  {{- end }}
  policyTypes: [Ingress, Egress]
---
# Only nodes can reach Raft and gossip. Only the configured peers can reach REST, metrics and xDS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ec.object" (list $ "networkpolicy") }}
  namespace: {{ $.Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list $ "node") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "node") | nindent 14 }}
      ports:
        - {protocol: TCP, port: raft}
        - {protocol: TCP, port: gossip}
        - {protocol: UDP, port: gossip-udp}
    - from:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "client") | nindent 14 }}
        {{- if ($.Values.gatewayController).enabled }}
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "gateway-controller") | nindent 14 }}
        {{- end }}
        {{- with .api }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {protocol: TCP, port: http}
    {{- with .metrics }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: metrics}
    {{- end }}
    {{- $xds := .xds }}
    {{- if $.Values.xds.external.enabled }}
      {{- range $.Values.xds.external.sourceRanges }}
        {{- $xds = append $xds (dict "ipBlock" (dict "cidr" .)) }}
      {{- end }}
    {{- end }}
    {{- with $xds }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: grpc-xds}
    {{- end }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "node") | nindent 14 }}
      ports:
        - {protocol: TCP, port: raft}
        - {protocol: TCP, port: gossip}
        - {protocol: UDP, port: gossip-udp}
    {{- include "ec.dns" $ | nindent 4 }}
    {{- if $.Values.postgresql.enabled }}
    - to:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "postgresql") | nindent 14 }}
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "postgresql-read") | nindent 14 }}
      ports:
        - {protocol: TCP, port: 5432}
    {{- else }}
    - ports:
        - {protocol: TCP, port: {{ .database.port }}}
      {{- with .database.to }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if hasPrefix "s3://" $.Values.backup.to }}
    - ports:
        - {protocol: TCP, port: {{ .s3.port }}}
      {{- with .s3.to }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if hasPrefix "s3://" $.Values.backup.to }}
    # The EKS endpoint that provides IAM role credentials to pods.
    - to:
        - ipBlock: {cidr: 169.254.170.23/32}
        - ipBlock: {cidr: "fd00:ec2::23/128"}
      ports:
        - {protocol: TCP, port: 80}
    {{- end }}
    {{- if or $.Values.jwks.url ($.Values.oidc).issuer }}
    - ports:
        - {protocol: TCP, port: {{ .jwks.port }}}
      {{- with .jwks.to }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if and .acme.enabled (include "ec.keysSecret" $) }}
    - ports:
        - {protocol: TCP, port: {{ .acme.port }}}
      {{- with .acme.to }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if $.Values.sources.inClusterTenants }}
    {{- include "ec.kubernetesAPI" $ | nindent 4 }}
    {{- end }}
    {{- range $.Values.sources.networks }}
    {{- include "ec.network" . | nindent 4 }}
    {{- end }}
    {{- with .extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- if and (include "ec.managesProxies" $) (eq (include "ec.xdsTLS" $) "only") }}
---
# Any pod can have the proxies' label, so this policy selects only nodes that require mTLS. During
# the upgrade from xdsTLS "accept", the remaining old pods still give secrets to plaintext clients.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ec.fullname" $ }}-managed-proxies
  namespace: {{ $.Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list $ "node") | nindent 6 }}
      envoy-control/xds-tls: only
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/name: ecp-proxy
      ports:
        - {protocol: TCP, port: grpc-xds}
{{- end }}
---
# The chart's own jobs, which call the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ec.fullname" $ }}-client
  namespace: {{ $.Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list $ "client") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "node") | nindent 14 }}
      ports:
        - {protocol: TCP, port: http}
    {{- include "ec.dns" $ | nindent 4 }}
{{- if $.Values.postgresql.enabled }}
{{- range $component := list "postgresql" "postgresql-read" }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ec.fullname" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list $ $component) | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "node") | nindent 14 }}
        {{- if eq $component "postgresql" }}
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "postgresql-read") | nindent 14 }}
        {{- end }}
      ports:
        - {protocol: TCP, port: postgres}
  egress:
    {{- include "ec.dns" $ | nindent 4 }}
    {{- if eq $component "postgresql-read" }}
    - to:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "postgresql") | nindent 14 }}
      ports:
        - {protocol: TCP, port: postgres}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
