{{- if (.Values.gatewayController).enabled }}
{{- $controller := include "ec.gatewayController" . | fromYaml }}
{{- $name := printf "%s-gateway-controller" (include "ec.fullname" .) }}
{{- $clusterName := printf "%s-%s" .Release.Namespace $name }}
{{- $kinds := list "gatewayclasses" "gateways" "listenersets" "httproutes" "grpcroutes" "tlsroutes" "tcproutes" "udproutes" "backendtlspolicies" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterName }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
rules:
  - apiGroups: [gateway.networking.k8s.io]
    resources: [{{ join ", " $kinds }}, referencegrants]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [{{ join "/status, " $kinds }}/status]
    verbs: [patch]
  # Envoy Gateway's kinds, whose CRDs are optional.
  - apiGroups: [gateway.envoyproxy.io]
    resources: [securitypolicies, backendtrafficpolicies, clienttrafficpolicies, httproutefilters, backends, envoyproxies]
    verbs: [list, watch]
  # These are not supported, which the controller reports on their targets. It closes the routes that need an extension.
  - {apiGroups: [gateway.envoyproxy.io], resources: [envoyextensionpolicies, envoypatchpolicies], verbs: [list, watch]}
  - apiGroups: [gateway.envoyproxy.io]
    resources: [securitypolicies/status, backendtrafficpolicies/status, clienttrafficpolicies/status]
    verbs: [patch]
  # RBAC cannot limit this to the Secrets that Gateways and policies refer to.
  - {apiGroups: [""], resources: [namespaces, services, secrets, configmaps], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  {{- if $controller.ingressGateways }}
  - {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses/status], verbs: [patch]}
  {{- end }}
  {{- if eq $controller.reach "nodes" }}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  {{- end }}
  {{- if ne $controller.serviceType "none" }}
  # Each Gateway has a Service.
  - {apiGroups: [""], resources: [services], verbs: [create, patch, delete]}
  {{- end }}
  {{- if include "ec.managesProxies" . }}
  # Each Gateway has proxies. These permissions amount to control of the cluster; see SECURITY.md.
  - {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [serviceaccounts, secrets], verbs: [get, list, watch, create, patch, delete]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterName }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $clusterName }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
---
# Leader election. RBAC cannot limit "create" to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ $name }}], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }}}
{{- end }}
