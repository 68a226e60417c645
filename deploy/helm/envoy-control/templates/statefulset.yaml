{{- /* One StatefulSet runs all nodes, so that all pods share one template without a shell or an init container.
INITIAL_MEMBERS and VOTER select the voters: the pods with an ordinal below "voters". Scaling down removes the
highest ordinal first. That pod is never a voter, because the chart rejects fewer pods than voters. If
any pod could vote, scaling down could remove so many voters that the next rolling update would block writes. */}}
{{- $replicas := include "ec.replicas" . }}
{{- $databaseCA := include "ec.databaseCA" . }}
{{- $keys := include "ec.keysSecret" . }}
{{- $oidcCA := include "ec.oidcCA" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "ec.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "ec.labels" (list . "node") | nindent 4 }}
  {{- if and $replicas .Values.autoscaling.enabled }}
  annotations:
    envoy-control/replicas: taken over by the autoscaler
  {{- end }}
spec:
  serviceName: {{ include "ec.fullname" . }}
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  # Start pods in parallel: bootstrapping needs every initial member, and recovery from an outage
  # needs a quorum. Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  # Volumes outlive the StatefulSet. A pod that returns after a scale-down resumes with its data,
  # unless its volume was deleted.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: {{ .Values.persistence.whenScaled }}
  selector:
    matchLabels:
      {{- include "ec.selector" (list . "node") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "ec.labels" (list . "node") | nindent 8 }}
        {{- if eq (include "ec.xdsTLS" .) "only" }}
        # Network policies open the xDS port to other namespaces only on pods that require mTLS.
        envoy-control/xds-tls: only
        {{- end }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Settings are read at startup, so a change must restart the pods.
        checksum/config: {{ include (print $.Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- if .Values.monitoring.annotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- if or .Values.serviceAccount.create .Values.serviceAccount.name }}
      serviceAccountName: {{ .Values.serviceAccount.name | default (include "ec.fullname" .) }}
      {{- end }}
      automountServiceAccountToken: {{ not (empty .Values.sources.inClusterTenants) }}
      # Service link variables could be mistaken for settings.
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # The preStop delay, plus the time for a node to drain, plus a margin.
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds .Values.stopTimeoutSeconds 15 }}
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
      # Spread the pods, because two nodes on one machine would fail together.
      topologySpreadConstraints:
        {{- /* Kubernetes refuses a second constraint with the same key. */}}
        {{- if not (has (.Values.regionLabel | default "") (list "" "topology.kubernetes.io/zone" "kubernetes.io/hostname")) }}
        # Never a hard rule, which could contradict the one for zones.
        - maxSkew: 1
          topologyKey: {{ quote .Values.regionLabel }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "ec.selector" (list . "node") | nindent 14 }}
        {{- end }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              {{- include "ec.selector" (list . "node") | nindent 14 }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "ec.selector" (list . "node") | nindent 14 }}
      containers:
        - name: api
          image: {{ include "ec.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          envFrom:
            - configMapRef:
                name: {{ include "ec.object" (list . "config") }}
            - secretRef:
                name: {{ include "ec.secret" . }}
          env:
            # The id is the pod name. INITIAL_MEMBERS lists the lowest ordinals as voters.
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # A DNS name, which stays the same when the pod is rescheduled.
            - name: ADVERTISE_ADDR
              value: $(NODE_ID).{{ include "ec.domain" . }}
            {{- /* Without a ClusterRole, a pod cannot read the labels of its Kubernetes node. */}}
            {{- with .Values.zoneLabel }}
            # Empty unless Kubernetes copies the label from its node to the pod.
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            {{- end }}
            {{- if and .Values.region .Values.regionLabel }}
            {{- fail "set either region or regionLabel" }}
            {{- end }}
            {{- with .Values.region }}
            - name: ECP_REGION
              value: {{ quote . }}
            {{- end }}
            {{- with .Values.regionLabel }}
            - name: ECP_REGION
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            {{- end }}
            {{- if .Values.preferLeader }}
            - name: PREFER_LEADER
              value: "true"
            {{- end }}
            {{- if .Values.postgresql.enabled }}
            - name: PGPASSWORD
              valueFrom:
                secretKeyRef:
                  name: {{ include "ec.postgresSecret" . }}
                  key: password
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
            - name: metrics
              containerPort: 9090
            - name: grpc-xds
              containerPort: 18000
            - name: raft
              containerPort: 7000
            - name: gossip
              containerPort: 7946
            - name: gossip-udp
              containerPort: 7946
              protocol: UDP
          startupProbe:
            httpGet:
              path: /health
              port: http
              scheme: {{ include "ec.scheme" . }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /health
              port: http
              scheme: {{ include "ec.scheme" . }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /ready
              port: http
              scheme: {{ include "ec.scheme" . }}
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # Wait for load balancers to remove the pod. On SIGTERM, the node then transfers
            # leadership, finishes its requests and drains its proxies.
            preStop:
              sleep:
                seconds: {{ .Values.preStopSeconds }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "ec.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- if $keys }}
            - name: keys
              mountPath: /etc/envoy-control/keys
              readOnly: true
            {{- end }}
            {{- if .Values.identity.enabled }}
            {{- if not .Values.identity.selfIssued }}
            - name: certificate
              mountPath: /etc/envoy-control/certificate
              readOnly: true
            {{- end }}
            - name: identity
              mountPath: /etc/envoy-control/identity
              readOnly: true
            {{- end }}
            {{- if (.Values.enrolment).enabled }}
            - name: enrolment
              mountPath: /etc/envoy-control/enrolment
              readOnly: true
            {{- end }}
            {{- if $oidcCA }}
            - name: oidc
              mountPath: /etc/envoy-control/oidc
              readOnly: true
            {{- end }}
            {{- if $databaseCA }}
            - name: database
              mountPath: /etc/envoy-control/database
              readOnly: true
            {{- end }}
            {{- if .Values.backup.existingClaim }}
            - name: backup
              mountPath: {{ .Values.backup.to }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or .Values.identity.enabled $databaseCA $oidcCA $keys .Values.backup.existingClaim .Values.extraVolumes }}
      volumes:
        {{- with $keys }}
        - name: keys
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.identity }}
        {{- if .enabled }}
        {{- if not .selfIssued }}
        {{- /* Used on all three ports. A Secret would give every pod the same certificate. */}}
        # Issued for this pod only, renewed when a third of its lifetime remains, and deleted with
        # the pod. All names after the first are for the REST API.
        - name: certificate
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              csi.cert-manager.io/issuer-name: {{ .issuer.name | default (printf "%s-nodes" (include "ec.fullname" $)) }}
              csi.cert-manager.io/issuer-kind: {{ .issuer.kind }}
              csi.cert-manager.io/uri-sans: spiffe://{{ .trustDomain }}/node/${POD_NAME}
              {{- if .restTLS }}
              {{- $api := include "ec.object" (list $ "api") }}
              csi.cert-manager.io/dns-names: {{ concat (list
                (printf "${POD_NAME}.%s" (include "ec.domain" $)) (printf "%s.%s.svc" $api $.Release.Namespace)
                (printf "%s.%s" $api $.Release.Namespace) $api "localhost") .restHosts | join "," }}
              {{- end }}
              csi.cert-manager.io/key-usages: digital signature,server auth,client auth
              csi.cert-manager.io/duration: {{ .duration }}
              csi.cert-manager.io/fs-group: "65532"
        {{- end }}
        # The CA certificates, without their private keys, and the gossip keys.
        - name: identity
          projected:
            defaultMode: 0440
            sources:
              - {{ include "ec.authority" (list $ "nodes") | nindent 16 | trim }}
              {{- if or (not .selfIssued) .authorities.proxies.name }}
              - {{ include "ec.authority" (list $ "proxies") | nindent 16 | trim }}
              {{- end }}
              - secret:
                  name: {{ .gossipSecret | default (printf "%s-gossip" (include "ec.fullname" $)) }}
                  items: [{key: keys, path: gossip-keys}]
        {{- end }}
        {{- end }}
        {{- if (.Values.enrolment).enabled }}
        # The CA for enrolled proxies, and the node CA {{ if .Values.identity.selfIssued }}with{{ else }}without{{ end }} its key.
        - name: enrolment
          projected:
            defaultMode: 0440
            sources:
              - {{ include "ec.authority" (list $ "nodes") | nindent 16 | trim }}
              {{- if .Values.identity.selfIssued }}
              - secret:
                  name: {{ .Values.identity.authorities.nodes.name | default (printf "%s-nodes" (include "ec.fullname" .)) }}
                  items: [{key: ca.key, path: nodes.key}]
              {{- end }}
              - {{ include "ec.enrolmentCA" . | nindent 16 | trim }}
        {{- end }}
        {{- with $oidcCA }}
        - name: oidc
          projected:
            sources:
              - {{ . | nindent 16 | trim }}
        {{- end }}
        {{- with $databaseCA }}
        - name: database
          projected:
            sources:
              - {{ . | nindent 16 | trim }}
        {{- end }}
        {{- with .Values.backup.existingClaim }}
        - name: backup
          persistentVolumeClaim:
            claimName: {{ . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
