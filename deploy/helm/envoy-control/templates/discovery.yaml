{{- if and .Values.sources.inClusterTenants (ne (toString .Values.sources.createClusterRole) "false") }}
{{- if not (or .Values.serviceAccount.create .Values.serviceAccount.name) }}
{{- fail "sources.inClusterTenants needs a dedicated service account: set serviceAccount.create or serviceAccount.name" }}
{{- end }}
{{- $name := printf "%s-%s-discovery" .Release.Namespace (include "ec.fullname" .) }}
# Lets in-cluster sources watch the endpoints of Services in all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [services, nodes], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - kind: ServiceAccount
    name: {{ .Values.serviceAccount.name | default (include "ec.fullname" .) }}
    namespace: {{ .Release.Namespace }}
{{- end }}
