# Evict one node at a time, because a quorum needs two of three voters.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: api-server
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: envoy-control
      app.kubernetes.io/instance: envoy-control
      app.kubernetes.io/component: node
