# Matches, precedence, listener isolation and every HTTP filter.
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/trusted-hops: "1", ecp.internal/access-log: stdout}}
spec:
  gatewayClassName: any
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: admin, protocol: HTTP, port: 80, hostname: admin.example.com}
---
kind: Service
metadata: {name: api, annotations: {ecp.internal/addresses: "10.0.0.5:8080, api.internal:8080"}}
---
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [shop.example.com]
  rules:
  - backendRefs: [{name: web, port: 80, weight: 9}, {name: web-next, port: 80}]
  - matches:
    - {path: {value: /api/}, method: POST, headers: [{name: Version, value: "2"}], queryParams: [{name: debug, type: RegularExpression, value: "[01]"}]}
    filters:
    - {type: URLRewrite, urlRewrite: {hostname: api.internal, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}
    - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-share, value: 100%}], remove: [cookie]}}
    - {type: RequestMirror, requestMirror: {backendRef: {group: ecp.internal, kind: Cluster, name: audit}, percent: 5}}
    - {type: CORS, cors: {allowOrigins: ["https://*.example.com"], allowMethods: ["*"], allowCredentials: true}}
    - {type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: limit}}
    timeouts: {request: 10s, backendRequest: 2s}
    retry: {codes: [503], attempts: 3, backoff: 100ms}
    backendRefs: [{name: api, port: 80}]
  - matches: [{path: {type: RegularExpression, value: "/orders/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/[^/]+"}}]
    backendRefs:
    - {name: web, port: 80, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: x-track, value: old}]}}]}
    - {name: web-next, port: 80, weight: 3}
---
kind: HTTPRoute
metadata: {name: fallback}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: ["*.example.com"]
  rules:
  - matches: [{path: {type: Exact, value: /old}}]
    filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 308, path: {type: ReplaceFullPath, replaceFullPath: /new}}}]
---
kind: GRPCRoute
metadata: {name: cart}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [shop.example.com]
  rules:
  - matches: [{method: {service: shop.Cart}}, {method: {type: RegularExpression, method: "^Get.*$"}}]
    backendRefs: [{name: cart, port: 9000}]
