{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "ec.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $ "node") | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "ec.selector" (list $ "node") | nindent 6 }}
      envoy-control/scrape: "true"
  endpoints:
    - port: metrics
      interval: {{ .interval }}
      # The rules aggregate by job, which identifies one cluster. The instance is the pod.
      relabelings:
        - targetLabel: job
          replacement: envoy-control-plane-{{ include "ec.fullname" $ }}
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
{{- range $path, $_ := $.Files.Glob "files/rules/*.yaml" }}
{{- if or (ne (base $path) "controller.yaml") ($.Values.gatewayController).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "ec.fullname" $ }}-{{ base $path | trimSuffix ".yaml" }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $ "node") | nindent 4 }}
    {{- with $.Values.monitoring.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- range ($.Files.Get $path | fromYaml).groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- /* Monitoring the Kubernetes hosts is outside the scope of this chart. */}}
        {{- if not (has .alert (list "DiskSpaceLow" "HostClockUnsynchronised")) }}
        {{- $_ := set . "expr" (include "ec.ownSeries" (list $ .expr)) }}
        - {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
