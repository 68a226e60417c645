{{- if .Values.postgresql.enabled }}
{{- $pg := .Values.postgresql }}
{{- $root := . }}
{{- $primary := printf "%s-postgresql" (include "ec.fullname" .) }}
# The bundled Postgres for the archive. Each script runs once: roles.sh when the database is
# initialised, and replica.sh when a replica has no data yet.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $primary }}-scripts
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "postgresql") | nindent 4 }}
data:
  roles.sh: |
    {{- .Files.Get "files/postgresql/roles.sh" | nindent 4 }}
  replica.sh: |
    {{- .Files.Get "files/postgresql/replica.sh" | nindent 4 }}
  {{- if include "ec.scalesReadReplicas" . }}
  ready.sh: |
    {{- .Files.Get "files/postgresql/ready.sh" | nindent 4 }}
  {{- end }}
{{- range $component := list "postgresql" "postgresql-read" }}
{{- $read := eq $component "postgresql-read" }}
{{- $scaled := and $read (include "ec.scalesReadReplicas" $root) }}
{{- $part := ternary $pg.readReplicas $pg.primary $read }}
{{- $replicas := ternary (int $pg.readReplicas.replicaCount) 1 $read }}
{{- if $replicas }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ec.fullname" $root }}-{{ $component }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $root $component) | nindent 4 }}
spec:
  clusterIP: None
  selector:
    {{- include "ec.selector" (list $root $component) | nindent 4 }}
  ports:
    - name: postgres
      port: 5432
      targetPort: postgres
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "ec.fullname" $root }}-{{ $component }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $root $component) | nindent 4 }}
spec:
  serviceName: {{ include "ec.fullname" $root }}-{{ $component }}
  {{- if $scaled }}
  {{- /* Keep the current count: if an upgrade removed the field, Kubernetes would scale to 1. */}}
  {{- with lookup "apps/v1" "StatefulSet" $root.Release.Namespace (printf "%s-read" $primary) }}
  replicas: {{ max .spec.replicas $replicas }}
  {{- end }}
  # A replica that returned with its old volume could be too far behind to catch up.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Delete
  {{- else }}
  replicas: {{ $replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "ec.selector" (list $root $component) | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "ec.labels" (list $root $component) | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The image's stop signal is SIGINT, which closes sessions and writes a checkpoint.
      terminationGracePeriodSeconds: 120
      securityContext:
        {{- include "ec.podSecurity" (list $ 70) | nindent 8 }}
      {{- with $.Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $read }}
      initContainers:
        - name: copy
          image: {{ $pg.image.repository }}:{{ $pg.image.tag }}
          imagePullPolicy: {{ $pg.image.pullPolicy }}
          # Not set in env, which the probes would inherit: they connect to an address that is not
          # in the certificate.
          command: [{{ if $pg.tls.existingSecret }}env, PGSSLMODE=verify-full, PGSSLROOTCERT=/tls/ca.crt, {{ end }}sh, /scripts/replica.sh]
          env: &environment
            - name: PGDATA
              value: /var/lib/postgresql/data/pgdata
            - name: PRIMARY
              value: {{ $primary }}.{{ $root.Release.Namespace }}.svc
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "ec.postgresSecret" $root }}
                  key: replication-password
          resources: &resources
            {{- toYaml $part.resources | nindent 12 }}
          securityContext:
            {{- include "ec.containerSecurity" $root | nindent 12 }}
          volumeMounts: &mounts
            - name: data
              mountPath: /var/lib/postgresql/data
            - name: run
              mountPath: /var/run/postgresql
            - name: tmp
              mountPath: /tmp
            - name: scripts
              mountPath: /scripts
              readOnly: true
            {{- if $pg.tls.existingSecret }}
            - name: tls
              mountPath: /tls
              readOnly: true
            {{- end }}
      {{- end }}
      containers:
        - name: postgres
          image: {{ $pg.image.repository }}:{{ $pg.image.tag }}
          imagePullPolicy: {{ $pg.image.pullPolicy }}
          # wal_keep_size is how far a replica can lag before it needs a new base backup.
          args: [-c, wal_keep_size=2GB, -c, max_wal_senders=10, -c, hot_standby=on{{ if $pg.tls.existingSecret }}, -c, ssl=on, -c, ssl_cert_file=/tls/tls.crt, -c, ssl_key_file=/tls/tls.key{{ end }}]
          {{- if $read }}
          env: *environment
          {{- else }}
          env:
            - name: PGDATA
              value: /var/lib/postgresql/data/pgdata
            - name: POSTGRES_DB
              value: {{ $pg.auth.database }}
            {{- range $variable, $key := dict "POSTGRES_PASSWORD" "postgres-password" "ARCHIVE_PASSWORD" "password" "REPLICATION_PASSWORD" "replication-password" }}
            - name: {{ $variable }}
              valueFrom:
                secretKeyRef:
                  name: {{ include "ec.postgresSecret" $root }}
                  key: {{ $key }}
            {{- end }}
          {{- end }}
          ports:
            - name: postgres
              containerPort: 5432
          startupProbe: &probe
            exec:
              command: [pg_isready, --host=127.0.0.1, --username=postgres]
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          {{- if $scaled }}
          readinessProbe:
            exec:
              command: [{{ if $pg.tls.existingSecret }}env, PGSSLMODE=verify-full, PGSSLROOTCERT=/tls/ca.crt, {{ end }}sh, /scripts/ready.sh]
            periodSeconds: 5
            timeoutSeconds: 10
          # Keep serving until DNS caches have expired and the nodes have stopped sending reads.
          lifecycle:
            preStop:
              sleep: {seconds: 45}
          {{- else }}
          readinessProbe:
            exec:
              command: [pg_isready, --host=127.0.0.1, --username=postgres, --dbname={{ $pg.auth.database }}]
            periodSeconds: 5
            timeoutSeconds: 5
          {{- end }}
          livenessProbe: *probe
          {{- if $read }}
          resources: *resources
          {{- else }}
          resources:
            {{- toYaml $part.resources | nindent 12 }}
          {{- end }}
          securityContext:
            {{- include "ec.containerSecurity" $root | nindent 12 }}
          {{- if $read }}
          volumeMounts: *mounts
          {{- else }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/postgresql/data
            - name: run
              mountPath: /var/run/postgresql
            - name: tmp
              mountPath: /tmp
            - name: scripts
              mountPath: /docker-entrypoint-initdb.d/roles.sh
              subPath: roles.sh
              readOnly: true
            {{- if $pg.tls.existingSecret }}
            - name: tls
              mountPath: /tls
              readOnly: true
            {{- end }}
          {{- end }}
      volumes:
        - name: run
          emptyDir: {medium: Memory}
        - name: tmp
          emptyDir: {}
        - name: scripts
          configMap:
            name: {{ $primary }}-scripts
        {{- with $pg.tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $part.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $part.persistence.size }}
{{- if $read }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ec.fullname" $root }}-{{ $component }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "ec.labels" (list $root $component) | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ec.selector" (list $root $component) | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
