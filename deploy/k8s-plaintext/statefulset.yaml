apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: api-server
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
spec:
  serviceName: api-server
  # Start pods in parallel: bootstrapping needs every initial member, and recovery from an outage
  # needs a quorum. Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  # Volumes outlive the StatefulSet. A pod that returns after a scale-down resumes with its data,
  # unless its volume was deleted.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: envoy-control
      app.kubernetes.io/instance: envoy-control
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app: api-server
        app.kubernetes.io/name: envoy-control
        app.kubernetes.io/instance: envoy-control
        app.kubernetes.io/component: node
      annotations:
        # Settings are read at startup, so a change must restart the pods.
        checksum/config: 3949e0c6bfd4f91bb1f821a5283ff5435eebc2b51d02dd8cea3a4bee7e809743
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
    spec:
      serviceAccountName: api-server
      automountServiceAccountToken: false
      # Service link variables could be mistaken for settings.
      enableServiceLinks: false
      # The preStop delay, plus the time for a node to drain, plus a margin.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Spread the pods, because two nodes on one machine would fail together.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: node
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: node
      containers:
        - name: api
          image: envoy-control-plane:0.1.0
          imagePullPolicy: IfNotPresent
          args: [serve]
          envFrom:
            - configMapRef:
                name: envoy-control-config
            - secretRef:
                name: envoy-control-secrets
          env:
            # The id is the pod name. INITIAL_MEMBERS lists the lowest ordinals as voters.
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # A DNS name, which stays the same when the pod is rescheduled.
            - name: ADVERTISE_ADDR
              value: $(NODE_ID).api-server.envoy-control.svc
            # Empty unless Kubernetes copies the label from its node to the pod.
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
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
              scheme: HTTP
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /health
              port: http
              scheme: HTTP
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /ready
              port: http
              scheme: HTTP
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # Wait for load balancers to remove the pod. On SIGTERM, the node then transfers
            # leadership, finishes its requests and drains its proxies.
            preStop:
              sleep:
                seconds: 5
          resources:
            limits:
              ephemeral-storage: 1Gi
              memory: 2Gi
            requests:
              cpu: 250m
              ephemeral-storage: 128Mi
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
