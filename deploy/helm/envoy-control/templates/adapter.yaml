{{- if and (or .Values.autoscaling.enabled (include "ec.scalesReadReplicas" .)) .Values.autoscaling.adapterRules }}
# prometheus-adapter rules for the autoscaler's metrics. Use this as the adapter's --config, or
# merge the rules into its existing configuration.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ec.fullname" . }}-adapter-rules
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
data:
  config.yaml: |
    {{- .Files.Get "files/adapter-rules.yaml" | nindent 4 }}
    {{- if include "ec.scalesReadReplicas" . }}
      - seriesQuery: 'ecp_archive_waiting_reads{namespace!="",instance!=""}'
        resources:
          overrides:
            namespace: {resource: namespace}
        name:
          as: ecp_archive_waiting_reads
        metricsQuery: 'sum(avg_over_time(<<.Series>>{<<.LabelMatchers>>}[2m])) by (<<.GroupBy>>)'
    {{- end }}
{{- end }}
