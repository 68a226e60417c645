# A valid Gateway that Envoy rejects, for docs/sites/rollouts.md: under `make run`, a sample backend
# already listens on port 10081.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: internal
  annotations:
    ecp.internal/bind: 127.0.0.1
spec:
  gatewayClassName: ecp
  listeners:
    - {name: http, protocol: HTTP, port: 10081}
