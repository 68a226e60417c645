# Routes one gRPC service. The backends of a GRPCRoute are reached over HTTP/2.
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata:
  name: health
spec:
  parentRefs: [{name: public}]
  hostnames: [rpc.example.com]
  rules:
    - matches:
        - method: {service: grpc.health.v1.Health}
      backendRefs: [{name: rpc, port: 50051}]
---
apiVersion: v1
kind: Service
metadata:
  name: rpc
  annotations:
    ecp.internal/addresses: 127.0.0.1:50051
