{{- $secrets := include "ec.generatedSecrets" . }}
{{- if $secrets }}
{{- $prefix := include "ec.fullname" . }}
{{- $name := printf "%s-create-keys" $prefix }}
# A Job creates the keys, because tools that render the chart without a cluster would replace
# rendered keys with every sync. Helm removes its permissions after the hooks have run.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "ec.createKeysMetadata" . | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "ec.createKeysMetadata" . | nindent 2 }}
rules:
  # Kubernetes cannot restrict "create" to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
    resourceNames:
      {{- range splitList "," $secrets }}
      - {{ $prefix }}-{{ . }}
      {{- end }}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get], resourceNames: [data-{{ $prefix }}-0]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: [{{ $prefix }}-0]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $prefix }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "ec.createKeysMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- if .Values.networkPolicy.enabled }}
---
# During an upgrade, the installed default-deny policy already applies to the Job.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "ec.createKeysMetadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list . "create-keys") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    {{- include "ec.kubernetesAPI" . | nindent 4 }}
    {{- include "ec.dns" . | nindent 4 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ec.job" (list . "create-keys") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "create-keys") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    # Before the voters hook, which needs the keys.
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 240
  # "kubectl apply" can neither change a finished Job nor run it again.
  ttlSecondsAfterFinished: 600
  # Exit code 2 is a refusal, which another attempt would repeat.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [2]}
  template:
    metadata:
      labels:
        {{- include "ec.labels" (list . "create-keys") | nindent 8 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "ec.podSecurity" (list . 65532) | nindent 8 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: create-keys
          args:
            - create-keys
            - --namespace={{ .Release.Namespace }}
            - --name={{ $prefix }}
            - --secrets={{ $secrets }}
            - --trust-domain={{ .Values.identity.trustDomain }}
            {{- /* If the chart can see the release, it has made these checks, and the image may predate the flags. */}}
            {{- if not (lookup "v1" "ConfigMap" .Release.Namespace (include "ec.object" (list . "config"))) }}
            - --peer-tls={{ include "ec.peerTLS" . }}
            {{- if .Values.identity.selfIssued }}
            - --self-issued
            {{- end }}
            {{- end }}
          {{- include "ec.setupContainer" . | nindent 10 }}
{{- end }}
