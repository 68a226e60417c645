{{- if (.Values.gatewayController).enabled }}
{{- $controller := include "ec.gatewayController" . | fromYaml }}
{{- $name := printf "%s-gateway-controller" (include "ec.fullname" .) }}
{{- $authenticated := ne (toString .Values.config.INSECURE) "true" }}
{{- if and $controller.tokenSecret (not $authenticated) }}
  {{- fail "gatewayController.tokenSecret: nodes with config.INSECURE use no tokens" }}
{{- end }}
{{- $https := eq (include "ec.scheme" .) "HTTPS" }}
{{- $hosts := list (printf "%s.%s.svc:%v" (include "ec.object" (list . "api")) .Release.Namespace .Values.service.port) }}
{{- if not $authenticated }}
  {{- /* Without authentication, a node accepts only requests addressed to its own host name. */}}
  {{- $hosts = list }}
  {{- range until (int .Values.voters) }}
    {{- $hosts = append $hosts (printf "%s-%d.%s:8080" (include "ec.fullname" $) . (include "ec.domain" $)) }}
  {{- end }}
{{- end }}
{{- $scheme := include "ec.scheme" . | lower }}
{{- $connection := list (printf "--server=%s://%s" $scheme (join (printf ",%s://" $scheme) $hosts)) }}
{{- $mounts := list }}
{{- if $authenticated }}
  {{- $connection = append $connection "--token-file=/run/token/token" }}
  {{- $mounts = append $mounts (dict "name" "token" "mountPath" "/run/token" "readOnly" true) }}
{{- end }}
{{- if $https }}
  {{- $connection = append $connection "--ca=/run/authority/nodes.crt" }}
  {{- $mounts = append $mounts (dict "name" "authority" "mountPath" "/run/authority" "readOnly" true) }}
{{- end }}
{{- $signToken := "/ecpctl, token, create, --subject=gateway-controller, --role=operator, --ttl=365d, --to=/run/token/token" }}
{{- $proxies := include "ec.managesProxies" . }}
# One pod holds the Lease and writes; the others keep their caches synced, ready to take over.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
spec:
  replicas: {{ $controller.replicaCount }}
  selector:
    matchLabels:
      {{- include "ec.selector" (list . "gateway-controller") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "ec.labels" (list . "gateway-controller") | nindent 8 }}
      {{- if .Values.monitoring.annotations }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8081"
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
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
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "ec.selector" (list . "gateway-controller") | nindent 14 }}
      {{- if not $controller.tokenSecret }}
      # Only an admin can create the tenant. The last step overwrites the admin token, so the
      # controller's container gets neither that token nor the signing secret. Kubernetes does not
      # repeat a completed step, so each token must outlast the steps after it. The nodes accept no
      # signed token that lasts longer than a year.
      initContainers:
        {{- if $authenticated }}
        - name: admin-token
          command: [/ecpctl, token, create, --subject=helm, --role=admin, --ttl=7d, --to=/run/token/token]
          {{- include "ec.tokenSigner" . | nindent 10 }}
        {{- end }}
        - name: tenant
          command: [/ecpctl, create, tenant, {{ quote $controller.tenant }}, --timeout=5m]
          args:
            {{- toYaml $connection | nindent 12 }}
          {{- include "ec.setupContainer" . | nindent 10 }}
          volumeMounts:
            {{- toYaml $mounts | nindent 12 }}
        {{- if $authenticated }}
        - name: token
          command: [{{ $signToken }}]
          args: [--tenant={{ $controller.tenant }}]
          {{- include "ec.tokenSigner" . | nindent 10 }}
        # A sidecar. Kubernetes does not wait for its first token, hence the step above.
        - name: renew-token
          restartPolicy: Always
          command: [{{ $signToken }}]
          args: [--tenant={{ $controller.tenant }}, --renew]
          {{- include "ec.tokenSigner" . | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: controller
          image: {{ include "ec.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - gateway-controller
            {{- toYaml $connection | nindent 12 }}
            - --tenant={{ $controller.tenant }}
            - --controller-name={{ $controller.controllerName }}
            - --service-type={{ $controller.serviceType }}
            - --reach={{ $controller.reach }}
            {{- with $controller.externalHosts }}
            - {{ printf "--external-hosts=%s" (join "," .) | quote }}
            {{- end }}
            {{- with $controller.ingressGateways }}
            - --ingress-gateways={{ join "," . }}
            {{- end }}
            {{- if $proxies }}
            - --proxies={{ $controller.proxies }}
            - --pki-dir=/run/pki
            - --trust-domain={{ .Values.identity.trustDomain }}
            - --xds={{ include "ec.domain" . }}:18000
            {{- end }}
            {{- /* Services keep their defaults after proxies becomes none, so an internal load balancer stays internal. */}}
            {{- if or $proxies $controller.proxyDefaults }}
            - {{ printf "--proxy-defaults=%s" (include "ec.proxyDefaults" .) | quote }}
            {{- end }}
            - --lease={{ .Release.Namespace }}/{{ $name }}
            - --health-address=:8081
            - --log-level={{ $controller.logLevel }}
          ports:
            # Not named "metrics", which selects the nodes in scrape configurations.
            - name: health
              containerPort: 8081
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            {{- toYaml $controller.resources | nindent 12 }}
          securityContext:
            {{- include "ec.containerSecurity" . | nindent 12 }}
          {{- if $proxies }}
            {{- $mounts = append $mounts (dict "name" "pki" "mountPath" "/run/pki" "readOnly" true) }}
          {{- end }}
          volumeMounts:
            {{- toYaml $mounts | nindent 12 }}
      volumes:
        - name: token
          {{- with $controller.tokenSecret }}
          secret:
            secretName: {{ . }}
            defaultMode: 0440
          {{- else }}
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
          {{- end }}
        {{- if $https }}
        - name: authority
          projected:
            sources:
              - {{ include "ec.authority" (list . "nodes") | nindent 16 | trim }}
        {{- end }}
        {{- if $proxies }}
        # The CA that signs the proxies' certificates, and the node CA without its key.
        - name: pki
          projected:
            defaultMode: 0440
            sources:
              - {{ include "ec.authority" (list . "nodes") | nindent 16 | trim }}
              - {{ include "ec.enrolmentCA" . | nindent 16 | trim }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "gateway-controller") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ec.selector" (list . "gateway-controller") | nindent 6 }}
{{- with $controller.gatewayClass }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ quote . }}
  labels:
    {{- include "ec.labels" (list $ "gateway-controller") | nindent 4 }}
spec:
  controllerName: {{ $controller.controllerName }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if .enabled }}
---
# The controller calls only the nodes' REST API, the Kubernetes API server and OIDC providers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      {{- include "ec.selector" (list $ "gateway-controller") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- with .metrics }}
  ingress:
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: health}
  {{- end }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "ec.selector" (list $ "node") | nindent 14 }}
      ports:
        - {protocol: TCP, port: http}
    {{- include "ec.dns" $ | nindent 4 }}
    {{- include "ec.kubernetesAPI" $ | nindent 4 }}
    - ports:
        - {protocol: TCP, port: {{ .jwks.port }}}
      {{- with .jwks.to }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
---
# Lists the controller's pods for the ServiceMonitor, including those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $ "gateway-controller") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ec.selector" (list $ "gateway-controller") | nindent 4 }}
  ports:
    - name: health
      port: 8081
      targetPort: health
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $ "gateway-controller") | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "ec.selector" (list $ "gateway-controller") | nindent 6 }}
  endpoints:
    - port: health
      interval: {{ .interval }}
      # The rules count every target of a job that starts with "envoy-control" as a node.
      relabelings:
        - targetLabel: job
          replacement: ecp-gateway-controller-{{ include "ec.fullname" $ }}
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- end }}
{{- end }}
