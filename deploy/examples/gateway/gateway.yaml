# A plain HTTP listener. For a real site, use port 80 and remove the annotation.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: public
  annotations:
    ecp.internal/bind: 127.0.0.1
spec:
  gatewayClassName: ecp # any value works
  listeners:
    - {name: http, protocol: HTTP, port: 10091}
