# Sends a tenth of the requests to a new version, and all requests with the header "canary: always".
# It replaces the route in ../gateway/store.yaml. For a site, use "ecpctl expose --split" instead.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: store
spec:
  parentRefs: [{name: public}]
  hostnames: [store.example.com]
  rules:
    - backendRefs:
        - {name: store, port: 80, weight: 90}
        - {name: store-v2, port: 80, weight: 10}
    - matches:
        - headers: [{name: canary, value: always}]
      backendRefs: [{name: store-v2, port: 80}]
---
apiVersion: v1
kind: Service
metadata:
  name: store-v2
  annotations:
    ecp.internal/addresses: 127.0.0.1:10081
