kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: internal, protocol: HTTP, port: 80, hostname: internal.test}
  - {name: tcp, protocol: TCP, port: 5432}
---
kind: HTTPRoute
metadata: {name: app}
spec:
  parentRefs: [{name: edge}]
  rules: [{name: main, backendRefs: [{name: web, port: 80}]}]
---
kind: TCPRoute
metadata: {name: db}
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: db, port: 5432}]}]
---
kind: SecurityPolicy
metadata: {name: internal}
spec:
  targetRefs:
  - {group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: internal}
  - {group: gateway.networking.k8s.io, kind: TCPRoute, name: db}
  authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}
---
kind: SecurityPolicy
metadata: {name: app}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: app, sectionName: main}]
  mergeType: StrategicMerge
  cors: {allowOrigins: ["https://app.test"]}
---
kind: BackendTrafficPolicy
metadata: {name: all}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: http}]
  loadBalancer: {type: Random}
  timeout: {http: {requestTimeout: 5s}}
