# The edits of part_test.go. Each adds or replaces documents, in which site-a and site-b stand for two sites.
# The first two make up the fleet. "(whole)" marks an edit that is enough to prevent a split.

# edit: the Gateway
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}

# edit: a site
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}
---
kind: HTTPRoute
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: site-a, port: 80}]}]
---
kind: Service
metadata: {name: site-a, annotations: {ecp.internal/addresses: "10.0.0.1:80"}}

# edit: a changed backend
kind: Service
metadata: {name: site-a, annotations: {ecp.internal/addresses: "10.0.0.2:80"}}

# edit: a new site
kind: ListenerSet
metadata: {name: new-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "new.site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "new.site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}
---
kind: HTTPRoute
metadata: {name: new-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: new-site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: an older route to the same endpoints
kind: HTTPRoute
metadata: {name: old-site-a, creationTimestamp: "2020-01-01T00:00:00Z"}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{matches: [{path: {value: /old}}], backendRefs: [{name: web, port: 80}]}]
---
kind: GRPCRoute
metadata: {name: grpc-site-b}
spec:
  parentRefs: [{kind: ListenerSet, name: site-b}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: the Service of another site
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: site-b, port: 80}]}]

# edit: the same endpoints with another port (whole)
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {name: site-b}
spec:
  parentRefs: [{kind: ListenerSet, name: site-b}]
  rules: [{backendRefs: [{name: web, port: 81}]}]

# edit: a Service that most sites use
kind: Service
metadata: {name: popular, annotations: {ecp.internal/addresses: "10.0.0.1:80"}}

# edit: a route to that Service
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: popular, port: 80}]}]

# edit: a route for two sites
kind: HTTPRoute
metadata: {name: both-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}, {kind: ListenerSet, name: site-b}]
  rules: [{matches: [{path: {value: /both}}], backendRefs: [{name: web, port: 80}]}]

# edit: a route that hides another
kind: HTTPRoute
metadata: {name: first-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a route without its parent (whole)
kind: HTTPRoute
metadata: {name: lost-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: lost}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: an invalid route
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{matches: [{path: {type: RegularExpression, value: "("}}], backendRefs: [{name: web, port: 80}]}]

# edit: a redirect loop
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]

# edit: a raw filter and a raw cluster
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: raw}}], backendRefs: [{group: ecp.internal, kind: Cluster, name: raw}]}]

# edit: a mirror
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{filters: [{type: RequestMirror, requestMirror: {backendRef: {name: site-b, port: 80}}}], backendRefs: [{name: site-a, port: 80}]}]

# edit: a large response
kind: ConfigMap
metadata: {name: page}
data: {response.body: LARGE}
---
kind: HTTPRouteFilter
metadata: {name: page}
spec:
  directResponse: {body: {type: ValueRef, valueRef: {group: "", kind: ConfigMap, name: page}}}
---
kind: HTTPRoute
metadata: {name: page-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{matches: [{path: {value: /page}}], filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: page}}]}]

# edit: a changed query
kind: HTTPRouteFilter
metadata: {name: query, annotations: {ecp.internal/settings: '{"query": "a=1"}'}}
spec:
  urlRewrite: {path: {type: ReplaceRegexMatch, replaceRegexMatch: {pattern: "^/a(.*)", substitution: "/b"}}}
---
kind: HTTPRoute
metadata: {name: query-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{matches: [{path: {value: /a}}], filters: [{type: ExtensionRef, extensionRef: {group: gateway.envoyproxy.io, kind: HTTPRouteFilter, name: query}}], backendRefs: [{name: web, port: 80}]}]

# edit: a Backend
kind: Backend
metadata: {name: outside}
spec:
  endpoints: [{fqdn: {hostname: outside.test, port: 80}}]
---
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: outside}]}]

# edit: TLS to a backend
kind: ConfigMap
metadata: {name: ca}
data: {ca.crt: CERTIFICATE}
---
kind: BackendTLSPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: "", kind: Service, name: site-a}]
  validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}

# edit: TLS to endpoints
kind: ConfigMap
metadata: {name: ca}
data: {ca.crt: CERTIFICATE}
---
kind: BackendTLSPolicy
metadata: {name: web}
spec:
  targetRefs: [{group: "", kind: Service, name: web}]
  validation: {hostname: backend.test, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
---
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {name: site-b}
spec:
  parentRefs: [{kind: ListenerSet, name: site-b}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: another namespace
kind: Namespace
metadata: {name: team, labels: {team: a}}
---
kind: ReferenceGrant
metadata: {name: team}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: team}]
  to: [{group: "", kind: Service}]
---
kind: ListenerSet
metadata: {name: team-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: site-a.team.test, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: a}}}}}
---
kind: HTTPRoute
metadata: {name: site-a, namespace: team}
spec:
  parentRefs: [{kind: ListenerSet, namespace: default, name: team-site-a}]
  rules: [{backendRefs: [{namespace: default, name: site-b, port: 80}]}]

# edit: a site without HTTP
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: https, protocol: HTTPS, port: 443, hostname: "site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}

# edit: a site without HTTPS
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "site-a.example.test"}

# edit: the certificate of another site
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "site-a.example.test", tls: {certificateRefs: [{name: site-b}]}}

# edit: the HTTPS hostname of another site
kind: ListenerSet
metadata: {name: copy-site-a, creationTimestamp: "2020-01-01T00:00:00Z"}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: https, protocol: HTTPS, port: 443, hostname: "site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}

# edit: the HTTP hostname of another site (whole)
kind: ListenerSet
metadata: {name: twin-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "site-a.example.test"}

# edit: other ports
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 8080, hostname: "site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 8443, hostname: "site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}

# edit: HTTP on the HTTPS port (whole)
kind: ListenerSet
metadata: {name: site-a, labels: {ecp.internal/expose: site-a}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 443, hostname: "site-a.example.test"}

# edit: a wildcard for one site
kind: ListenerSet
metadata: {name: wild-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "*.site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "*.site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}
---
kind: HTTPRoute
metadata: {name: wild-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: wild-site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: SecurityPolicy
metadata: {name: wild-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: wild-site-a}]
  basicAuth: {users: {name: users}}
---
kind: ListenerSet
metadata: {name: below-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "below.site-a.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "below.site-a.example.test", tls: {certificateRefs: [{name: site-b}]}}
---
kind: HTTPRoute
metadata: {name: below-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: below-site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a wildcard for all sites
kind: ListenerSet
metadata: {name: wild}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "*.example.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "*.example.test", tls: {certificateRefs: [{name: wild}]}}
---
kind: HTTPRoute
metadata: {name: wild}
spec:
  parentRefs: [{kind: ListenerSet, name: wild}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a site for a port
kind: ListenerSet
metadata: {name: port, labels: {ecp.internal/expose: port_80}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
---
kind: HTTPRoute
metadata: {name: port}
spec:
  parentRefs: [{kind: ListenerSet, name: port}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: passthrough
kind: ListenerSet
metadata: {name: site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: tls, protocol: TLS, port: 443, hostname: site-a.example.test, tls: {mode: Passthrough}}
---
kind: TLSRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: web, port: 80}, {name: lost, namespace: other, port: 80}]}]

# edit: TCP and UDP
kind: ListenerSet
metadata: {name: streams}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: tcp, protocol: TCP, port: 5432}
  - {name: udp, protocol: UDP, port: 53}
---
kind: TCPRoute
metadata: {name: db}
spec:
  parentRefs: [{kind: ListenerSet, name: streams}]
  rules: [{backendRefs: [{name: site-a, port: 80}]}]
---
kind: UDPRoute
metadata: {name: dns}
spec:
  parentRefs: [{kind: ListenerSet, name: streams}]
  rules: [{backendRefs: [{name: dns, port: 53}]}]

# edit: a route on the Gateway
kind: HTTPRoute
metadata: {name: own}
spec:
  parentRefs: [{name: edge}]
  hostnames: ["own.test"]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a route on the Gateway for a site
kind: HTTPRoute
metadata: {name: taken-site-a}
spec:
  parentRefs: [{name: edge}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a route on the Gateway for all hosts
kind: HTTPRoute
metadata: {name: all}
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a protected route for all hosts (whole)
kind: HTTPRoute
metadata: {name: all}
spec:
  parentRefs: [{name: edge}]
  rules: [{filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: raw}}], backendRefs: [{name: web, port: 80}]}]

# edit: listeners of the Gateway
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: inside, protocol: HTTP, port: 8081, hostname: "inside.test"}
  - {name: https, protocol: HTTPS, port: 443, hostname: "*.apps.test", tls: {certificateRefs: [{name: site-b}]}}
---
kind: HTTPRoute
metadata: {name: app}
spec:
  parentRefs: [{name: edge}]
  hostnames: ["one.apps.test"]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a default HTTPS listener (whole)
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: wild}]}}

# edit: an invalid listener of the Gateway
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: other, protocol: example.test/other, port: 99}

# edit: settings of the Gateway
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/access-log: otlp, ecp.internal/otlp: "collector.test:4317", ecp.internal/trusted-proxies: 0.0.0.0/0, ecp.internal/port-offset: "1000"}}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}

# edit: client certificates for the Gateway
kind: ConfigMap
metadata: {name: ca}
data: {ca.crt: CERTIFICATE}
---
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  tls: {frontend: {default: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}}

# edit: a second Gateway
kind: Gateway
metadata: {name: inner}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 8080}
---
kind: ListenerSet
metadata: {name: inner-site-a}
spec:
  parentRef: {name: inner}
  listeners:
  - {name: http, protocol: HTTP, port: 8080, hostname: "site-a.inner.test"}
---
kind: HTTPRoute
metadata: {name: inner-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: inner-site-a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]

# edit: a second Gateway on the HTTPS port (whole)
kind: Gateway
metadata: {name: inner}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 8080}
---
kind: ListenerSet
metadata: {name: inner-site-a}
spec:
  parentRef: {name: inner}
  listeners:
  - {name: https, protocol: HTTPS, port: 443, hostname: "site-a.inner.test", tls: {certificateRefs: [{name: site-a}]}}

# edit: a second Gateway with an offset (whole)
kind: Gateway
metadata: {name: inner, annotations: {ecp.internal/port-offset: "400"}}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 43}

# edit: a password
kind: SecurityPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  basicAuth: {users: {name: users}}

# edit: an API key
kind: SecurityPolicy
metadata: {name: route-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: site-a}]
  apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [key]}]}

# edit: tokens
kind: SecurityPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  jwt: {providers: [{name: login, remoteJWKS: {uri: "https://login.test/keys"}}]}

# edit: OIDC
kind: SecurityPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  oidc: {provider: {issuer: "https://login.test"}, clientID: app, clientSecret: {name: client}}

# edit: an authorization server
kind: SecurityPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  extAuth: {http: {backendRefs: [{name: site-b, port: 80}]}}

# edit: an authorization URL
kind: SecurityPolicy
metadata: {name: site-a, annotations: {ecp.internal/settings: '{"extAuth": {"url": "http://auth.test/check"}}'}}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  extAuth: {http: {backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: ecp.internal/settings}, {name: auth, port: 80}]}}

# edit: two logins for one site
kind: SecurityPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  basicAuth: {users: {name: users}}
---
kind: SecurityPolicy
metadata: {name: second-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}

# edit: a login without its target
kind: SecurityPolicy
metadata: {name: lost}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: lost}]
  basicAuth: {users: {name: users}}

# edit: a login by selector
kind: SecurityPolicy
metadata: {name: selected}
spec:
  targetSelectors: [{kind: HTTPRoute, matchLabels: {login: required}}]
  basicAuth: {users: {name: users}}

# edit: a label for that login
kind: HTTPRoute
metadata: {name: site-a, labels: {login: required}}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{backendRefs: [{name: site-a, port: 80}]}]

# edit: a login for the Gateway
kind: SecurityPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  jwt: {providers: [{name: login, remoteJWKS: {uri: "https://login.test/keys"}}]}

# edit: OIDC for the Gateway by selector
kind: SecurityPolicy
metadata: {name: edge}
spec:
  targetSelectors: [{kind: Gateway, matchLabels: {}}]
  oidc: {provider: {issuer: "https://login.test"}, clientID: app, clientSecret: {name: client}}

# edit: a server for the Gateway
kind: Service
metadata: {name: auth, annotations: {ecp.internal/addresses: "10.0.0.1:80"}}
---
kind: SecurityPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}

# edit: a login for the Gateway and a route (whole)
kind: SecurityPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}, {group: gateway.networking.k8s.io, kind: HTTPRoute, name: site-a}]
  authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}

# edit: a merged login
kind: SecurityPolicy
metadata: {name: route-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: site-a}]
  mergeType: StrategicMerge
  authorization: {rules: [{action: Allow, principal: {clientCIDRs: [10.0.0.0/8]}}]}

# edit: a rate limit by header
kind: BackendTrafficPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  rateLimit: {local: {rules: [{limit: {requests: 1, unit: Second}, clientSelectors: [{headers: [{name: key, type: Distinct}]}]}]}}

# edit: a health check
kind: BackendTrafficPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  healthCheck: {active: {type: HTTP, http: {path: /health}}}

# edit: upgrades behind a login
kind: BackendTrafficPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  httpUpgrade: [{type: spdy/3.1}]
---
kind: HTTPRoute
metadata: {name: admin-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{matches: [{path: {value: /admin}}], backendRefs: [{name: web, port: 80}]}]
---
kind: SecurityPolicy
metadata: {name: admin-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: admin-site-a}]
  basicAuth: {users: {name: users}}

# edit: traffic settings for the Gateway
kind: BackendTrafficPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  loadBalancer: {type: Random}
  requestBuffer: {limit: 1Mi}

# edit: upgrades for the Gateway
kind: BackendTrafficPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  httpUpgrade: [{type: spdy/3.1}]

# edit: a health check for the Gateway (whole)
kind: BackendTrafficPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  healthCheck: {active: {type: HTTP, http: {path: /health}}}

# edit: client settings for the Gateway
kind: ClientTrafficPolicy
metadata: {name: edge, annotations: {ecp.internal/settings: '{"ingress": {"blockUserAgents": ["bot"]}}'}}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  tcpKeepalive: {probes: 3}

# edit: HTTP/3
kind: ClientTrafficPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  http3: {}

# edit: client certificates for a site
kind: ConfigMap
metadata: {name: ca}
data: {ca.crt: CERTIFICATE}
---
kind: ClientTrafficPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a}]
  tls: {clientValidation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}

# edit: a socket setting for one site (whole)
kind: ClientTrafficPolicy
metadata: {name: site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: site-a, sectionName: https}]
  tcpKeepalive: {probes: 5}

# edit: UDP on the HTTPS port
kind: ListenerSet
metadata: {name: quic}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: udp, protocol: UDP, port: 443}
---
kind: UDPRoute
metadata: {name: quic}
spec:
  parentRefs: [{kind: ListenerSet, name: quic}]
  rules: [{backendRefs: [{name: quic, port: 443}]}]

# edit: a login for the route for all hosts
kind: SecurityPolicy
metadata: {name: all}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: all}]
  basicAuth: {users: {name: users}}

# edit: a login for one path
kind: HTTPRoute
metadata: {name: admin-site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  hostnames: ["site-a.example.test"]
  rules: [{matches: [{path: {value: /admin}}], backendRefs: [{name: web, port: 80}]}]
---
kind: SecurityPolicy
metadata: {name: admin-site-a}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: admin-site-a}]
  basicAuth: {users: {name: users}}

# edit: a site below a wildcard of the Gateway
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: inside.test}
  - {name: https, protocol: HTTPS, port: 443, hostname: "*.site-a.example.test", tls: {certificateRefs: [{name: wild}]}}
---
kind: ListenerSet
metadata: {name: below-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: https, protocol: HTTPS, port: 443, hostname: "below.site-a.example.test", tls: {certificateRefs: [{name: site-a}]}}

# edit: an invalid listener with a login, beside a site for a port (whole)
kind: ListenerSet
metadata: {name: site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - name: http
    protocol: HTTP
    port: 8081
    hostname: site-a.example.test
    allowedRoutes: {namespaces: {from: Selector, selector: {matchExpressions: [{key: a, operator: Unknown}]}}}
---
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: inside, protocol: HTTP, port: 8081, hostname: inside.test}
---
kind: ListenerSet
metadata: {name: port, labels: {ecp.internal/expose: port_8081}}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 8081}

# edit: TLS to the server for the Gateway (whole)
kind: Service
metadata: {name: auth, annotations: {ecp.internal/addresses: "10.0.0.1:80"}}
---
kind: SecurityPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}
---
kind: BackendTLSPolicy
metadata: {name: auth}
spec:
  targetRefs: [{group: "", kind: Service, name: auth}]
  validation: {hostname: auth.test, wellKnownCACertificates: System}

# edit: two ports of one Service in one site (whole)
kind: HTTPRoute
metadata: {name: old-site-b, creationTimestamp: "2020-01-01T00:00:00Z"}
spec:
  parentRefs: [{kind: ListenerSet, name: site-b}]
  rules: [{matches: [{path: {value: /old}}], backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {name: site-a}
spec:
  parentRefs: [{kind: ListenerSet, name: site-a}]
  rules: [{backendRefs: [{name: web, port: 80}, {name: web, port: 81}]}]

# edit: a route in the root without its parent (whole)
kind: HTTPRoute
metadata: {name: own}
spec:
  parentRefs: [{name: edge}, {kind: ListenerSet, name: lost}]
  hostnames: ["own.test"]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: ListenerSet
metadata: {name: streams}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: tcp, protocol: TCP, port: 5432}

# edit: two sites on a port that the Gateway lacks
kind: ListenerSet
metadata: {name: other-site-a}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 8082, hostname: site-a.other.test}
---
kind: ListenerSet
metadata: {name: other-site-b}
spec:
  parentRef: {name: edge}
  listeners:
  - {name: http, protocol: HTTP, port: 8082, hostname: site-b.other.test}

# edit: an Ingress (whole)
kind: Ingress
metadata: {name: site-a}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
