# The proxies of the Gateway "public". The controller creates their Service, which selects them by
# the gateway-name label.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: public-envoy
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {gateway.networking.k8s.io/gateway-name: public}
  template:
    metadata:
      labels: {gateway.networking.k8s.io/gateway-name: public}
    spec:
      serviceAccountName: public-envoy
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Connections that are still open after this time are cut.
      terminationGracePeriodSeconds: 120
      securityContext: {runAsNonRoot: true, runAsUser: 101, runAsGroup: 101, fsGroup: 101, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {gateway.networking.k8s.io/gateway-name: public}
      containers:
        - name: envoy
          image: envoyproxy/envoy:v1.40.2
          command: [envoy]
          env:
            - {name: BOOTSTRAP, value: /etc/envoy/bootstrap.yaml}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          args:
            - --config-path
            - $(BOOTSTRAP)
            - --concurrency
            - "2"
            - --disable-hot-restart
            - --drain-strategy
            - immediate
            # Envoy merges this into the chart's bootstrap.
            - --config-yaml
            - |
              node:
                id: $(POD_NAME)
                cluster: envoy-control.public # the fleet: the Gateway's NAMESPACE.NAME
                metadata: {tenant: kubernetes, live_metrics_only: true}
              admin:
                address: {socket_address: {address: 127.0.0.1, port_value: 9901}}
              # For "ecpctl top", and for rollouts that compare error rates.
              stats_flush_interval: 10s
              stats_config: # probes are not traffic
                stats_matcher: {exclusion_list: {patterns: [{prefix: http.ready.}, {prefix: listener.ready.}]}}
              stats_sinks:
                - name: envoy.stat_sinks.metrics_service
                  typed_config:
                    "@type": type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig
                    transport_api_version: V3
                    grpc_service: {envoy_grpc: {cluster_name: envoy_control_plane}}
                    emit_tags_as_labels: true
                    histogram_emit_mode: HISTOGRAM
              # The readiness probe. Envoy serves no listener until it has the fleet's configuration.
              static_resources:
                listeners:
                  - name: ready
                    stat_prefix: ready
                    # Both families. If the nodes' kernel has no IPv6, use 0.0.0.0 without ipv4_compat.
                    address: {socket_address: {address: "::", ipv4_compat: true, port_value: 19001}}
                    filter_chains:
                      - filters:
                          - name: envoy.filters.network.http_connection_manager
                            typed_config:
                              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                              stat_prefix: ready
                              route_config: {}
                              http_filters:
                                - name: envoy.filters.http.health_check
                                  typed_config:
                                    "@type": type.googleapis.com/envoy.extensions.filters.http.health_check.v3.HealthCheck
                                    pass_through_mode: false
                                - name: envoy.filters.http.router
                                  typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          ports:
            - {name: ready, containerPort: 19001}
          readinessProbe:
            httpGet: {path: /ready, port: ready}
            periodSeconds: 2
            # A new proxy gets the stable revision first, and a more recent one a moment later.
            successThreshold: 2
          lifecycle:
            # Envoy exits immediately on SIGTERM, so drain it first. After /healthcheck/fail, it still
            # accepts connections, but closes each one after a response. Give load balancers ten
            # seconds to remove the pod, then wait for the last connection. The image has no curl.
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    admin() { { printf '%s HTTP/1.1\r\nHost: admin\r\nConnection: close\r\n\r\n' "$1" >&3; cat <&3; } 3<>/dev/tcp/127.0.0.1/9901; }
                    admin 'POST /healthcheck/fail'
                    sleep 10
                    while admin 'GET /stats?filter=downstream_cx_active' | grep -v '^listener\.admin\.' | grep -q '^listener\..*: [1-9]'; do sleep 1; done
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: bootstrap, mountPath: /etc/envoy, readOnly: true}
      volumes:
        - name: bootstrap
          configMap: {name: envoy-control-bootstrap}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: public-envoy
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {gateway.networking.k8s.io/gateway-name: public}
---
# Has no permissions. With mTLS, it determines which certificates the pods may request.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: public-envoy
