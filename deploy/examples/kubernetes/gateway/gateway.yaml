apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: public
  annotations:
    # Envoy is unprivileged, so it binds 8080. The Gateway's Service still has port 80.
    ecp.internal/port-offset: "8000"
spec:
  gatewayClassName: ecp
  listeners:
    - name: http
      protocol: HTTP
      port: 80
      allowedRoutes: {namespaces: {from: All}}
