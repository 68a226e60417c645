# Connects to a backend over TLS, and verifies its certificate. It needs the ConfigMap "backend-ca".
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: billing
spec:
  targetRefs: [{group: "", kind: Service, name: billing}]
  validation:
    hostname: localhost # sent as SNI, and required in the certificate
    caCertificateRefs: [{group: "", kind: ConfigMap, name: backend-ca}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: billing
spec:
  parentRefs: [{name: public}]
  hostnames: [billing.example.com]
  rules:
    - backendRefs: [{name: billing, port: 443}]
---
apiVersion: v1
kind: Service
metadata:
  name: billing
  annotations:
    ecp.internal/addresses: 127.0.0.1:10493
