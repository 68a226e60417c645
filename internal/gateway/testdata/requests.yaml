# Route statistics, the request log, access logs and tracing. Only rules that forward are counted.
kind: Gateway
metadata:
  name: edge
  annotations:
    ecp.internal/route-metrics: "true"
    ecp.internal/request-log: "true"
    ecp.internal/access-log: json,otlp
    ecp.internal/otlp: collector.example:4317
    ecp.internal/tracing: "0.5"
spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
kind: HTTPRoute
metadata: {name: shop.example.com}
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example.com]
  rules:
  - matches: [{path: {value: /cart}}, {path: {value: /pay}}]
    backendRefs: [{name: shop.example.com, port: 80}]
  - filters: [{type: RequestRedirect, requestRedirect: {hostname: www.example.com}}]
