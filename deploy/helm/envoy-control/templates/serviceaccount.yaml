{{- if .Values.serviceAccount.create }}
# Nodes need Kubernetes API permissions only for in-cluster sources. A cloud IAM role for backups
# can be bound to this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Values.serviceAccount.name | default (include "ec.fullname" .) }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
