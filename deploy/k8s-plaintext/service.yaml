# Headless Service for traffic between nodes and from proxies. Each pod has its own DNS name, and
# the Service's name resolves to all pods.
apiVersion: v1
kind: Service
metadata:
  name: api-server
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready. A node without a quorum is not ready,
  # but still serves proxies the last state on its disk.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
  ports:
    - name: raft
      port: 7000
      targetPort: raft
    - name: gossip
      port: 7946
      targetPort: gossip
    - name: gossip-udp
      port: 7946
      targetPort: gossip-udp
      protocol: UDP
    - name: grpc-xds
      port: 18000
      targetPort: grpc-xds
      appProtocol: kubernetes.io/h2c
---
# The REST API, and metrics for scrapers that discover targets by Service.
apiVersion: v1
kind: Service
metadata:
  name: api-service
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
    envoy-control/scrape: "true"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
  ports:
    - name: http
      port: 8080
      targetPort: http
    - name: metrics
      port: 9090
      targetPort: metrics
---
# A single address for proxies whose bootstrap allows only one. It balances connections across ready
# pods only. Prefer the headless Service above.
apiVersion: v1
kind: Service
metadata:
  name: xds-service
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
  ports:
    - name: grpc-xds
      port: 18000
      targetPort: grpc-xds
      appProtocol: kubernetes.io/h2c
