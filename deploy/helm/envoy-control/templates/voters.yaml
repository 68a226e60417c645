{{- /* Every release with fewer than the maximum of five voters has this hook, because the chart cannot always
know the previous number. The hook demotes nodes instead of removing them: a removed node cannot rejoin until its
data is deleted, and the pod may keep running as a non-voter. */}}
{{- if lt (int .Values.voters) 5 }}
{{- $tokens := ne (toString .Values.config.INSECURE) "true" }}
{{- $secure := .Values.identity.enabled }}
{{- $nodes := list (printf "%s.%s.svc:%v" (include "ec.object" (list . "api")) .Release.Namespace .Values.service.port) }}
{{- if not $tokens }}
  {{- /* Without authentication, a node accepts only requests addressed to its own host name. */}}
  {{- $nodes = list }}
  {{- range until (int .Values.voters) }}
    {{- $nodes = append $nodes (printf "%s-%d.%s:8080" (include "ec.fullname" $) . (include "ec.domain" $)) }}
  {{- end }}
{{- end }}
{{- $servers := list }}
{{- /* This upgrade may turn HTTPS on or off, while the nodes still use the previous scheme. Without
identity.enabled there is no CA to verify HTTPS with, so restTLS must be turned off in an earlier upgrade. */}}
{{- range $scheme := $secure | ternary (list "https" "http") (list "http") }}
  {{- range $nodes }}
    {{- $servers = append $servers (printf "%s://%s" $scheme .) }}
  {{- end }}
{{- end }}
# Before the number of voters is reduced, this hook demotes the surplus voters one at a time, while
# all pods are still running. It skips absent nodes and non-voters. If no node responds for 30
# seconds, it does nothing: Argo CD also runs the hook before the first installation, and it must
# not block the repair of a cluster that is down.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ec.job" (list . "voters") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "client") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        {{- include "ec.labels" (list . "client") | nindent 8 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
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
      {{- if $tokens }}
      initContainers:
        - name: token
          image: {{ include "ec.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/ecpctl, token, create, --subject, helm, --role, admin, --ttl, 10m, --to, /run/token/token]
          env:
            - name: JWT_SECRET
              valueFrom:
                secretKeyRef:
                  name: {{ include "ec.secret" . }}
                  key: JWT_SECRET
            {{- if .Values.jwks.url }}
            - name: JWT_ISSUER
              value: {{ .Values.jwks.issuer | quote }}
            - name: JWT_AUDIENCE
              value: {{ .Values.jwks.audience | quote }}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 32Mi, ephemeral-storage: 16Mi}
            limits: {memory: 128Mi, ephemeral-storage: 64Mi}
          securityContext:
            {{- include "ec.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: token
              mountPath: /run/token
      {{- end }}
      containers:
        - name: demote
          image: {{ include "ec.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/ecpctl]
          args:
            - --server={{ join "," $servers }}
            {{- if $tokens }}
            - --token-file=/run/token/token
            {{- end }}
            {{- if $secure }}
            - --ca=/run/authority/nodes.crt
            {{- end }}
            # With this flag, refused connections are retried. Some network plugins admit a pod only
            # after it has started, and skipping the demotion could cost the quorum.
            - --timeout=30s
            - cluster
            - demote
            - --ignore-not-found
            - --wait=1m
            {{- range untilStep (int .Values.voters) 5 1 }}
            - {{ include "ec.fullname" $ }}-{{ . }}
            {{- end }}
          env:
            # An environment variable, because ecpctl in older images lacks the flag.
            - name: ECP_IF_RUNNING
              value: "true"
          resources:
            requests: {cpu: 10m, memory: 32Mi, ephemeral-storage: 16Mi}
            limits: {memory: 128Mi, ephemeral-storage: 64Mi}
          securityContext:
            {{- include "ec.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: token
              mountPath: /run/token
              readOnly: true
            {{- if $secure }}
            - name: authority
              mountPath: /run/authority
              readOnly: true
            {{- end }}
      volumes:
        - name: token
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        {{- if $secure }}
        - name: authority
          projected:
            sources:
              - {{ include "ec.authority" (list . "nodes") | nindent 16 | trim }}
        {{- end }}
{{- end }}
