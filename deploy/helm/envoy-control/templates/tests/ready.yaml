# helm test: checks that the Service routes to a ready node.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "ec.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "client") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- if .Values.networkPolicy.retryHooks }}
  restartPolicy: OnFailure
  activeDeadlineSeconds: 240
  {{- else }}
  restartPolicy: Never
  {{- end }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- include "ec.podSecurity" (list . 65532) | nindent 4 }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: ready
      image: {{ include "ec.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - health
        - --host={{ include "ec.object" (list . "api") }}.{{ .Release.Namespace }}.svc
        - --http-port={{ .Values.service.port }}
        - --path=/ready
        - --tls={{ eq (include "ec.scheme" .) "HTTPS" }}
      resources:
        requests: {cpu: 10m, memory: 32Mi, ephemeral-storage: 16Mi}
        limits: {memory: 128Mi, ephemeral-storage: 64Mi}
      securityContext:
        {{- include "ec.containerSecurity" . | nindent 8 }}
