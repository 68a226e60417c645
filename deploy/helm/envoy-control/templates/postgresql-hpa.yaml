{{- if include "ec.scalesReadReplicas" . }}
{{- $read := .Values.postgresql.readReplicas }}
{{- $name := include "ec.fullname" . }}
{{- /* "helm upgrade --reuse-values" from an older chart supplies no defaults. */}}
{{- $max := int ($read.autoscaling.maxReplicas | default 5) }}
{{- $target := $read.autoscaling.waitingReads | default 10 }}
{{- if or (lt (int $read.replicaCount) 1) (gt (int $read.replicaCount) $max) }}
  {{- fail (printf "postgresql.readReplicas.replicaCount: must be between 1 and its autoscaling.maxReplicas, %d" $max) }}
{{- end }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}-postgresql-read
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "postgresql-read") | nindent 4 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: {{ $name }}-postgresql-read
  minReplicas: {{ $read.replicaCount }}
  maxReplicas: {{ $max }}
  metrics:
    # Reads wait on the nodes, not on the replicas, so this is the sum over the release's nodes.
    - type: Object
      object:
        describedObject:
          apiVersion: v1
          kind: Namespace
          name: {{ .Release.Namespace }}
        metric:
          name: ecp_archive_waiting_reads
          selector:
            matchExpressions:
              - key: instance
                operator: In
                values:
                  {{- range until (int (max .Values.replicaCount .Values.autoscaling.maxReplicas)) }}
                  - {{ $name }}-{{ . }}
                  {{- end }}
        target:
          type: AverageValue
          averageValue: {{ $target | quote }}
  # Each new replica copies the whole database, so react only to lasting changes, one pod at a time.
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 300
      policies:
        - type: Pods
          value: 1
          periodSeconds: 300
    scaleDown:
      stabilizationWindowSeconds: 3600
      policies:
        - type: Pods
          value: 1
          periodSeconds: 1800
{{- end }}
