# An HTTPS listener that requires a client certificate. It needs the secret "partners" and the
# ConfigMap "partner-ca".
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: partners
  annotations:
    ecp.internal/bind: 127.0.0.1
spec:
  gatewayClassName: ecp
  tls:
    frontend:
      default:
        validation:
          caCertificateRefs: [{group: "", kind: ConfigMap, name: partner-ca}]
  listeners:
    - name: https
      protocol: HTTPS
      port: 10492
      tls:
        certificateRefs: [{name: partners}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: partners
spec:
  parentRefs: [{name: partners}]
  rules:
    - backendRefs: [{name: store, port: 80}]
