apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: store
spec:
  parentRefs: [{name: public}]
  hostnames: [store.example.com]
  rules:
    - backendRefs: [{name: store, port: 80}]
---
# Without this document, the route would use the tenant's endpoints named "store".
apiVersion: v1
kind: Service
metadata:
  name: store
  annotations:
    ecp.internal/addresses: 127.0.0.1:10080
