# HTTPS with ACME and client certificates, passthrough, backend TLS, TCP and UDP.
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/bind: "::", ecp.internal/port-offset: "10000", ecp.internal/proxy-protocol: "true"}}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  tls:
    backend: {clientCertificateRef: {name: proxy}}
    frontend:
      default: {}
      perPort: [{port: 8443, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: wildcard, protocol: HTTPS, port: 443, hostname: "*.example.com", tls: {certificateRefs: [{name: wildcard}]}}
  - {name: passthrough, protocol: TLS, port: 443, hostname: "*.example.net", tls: {mode: Passthrough}}
  - {name: partners, protocol: HTTPS, port: 8443, tls: {certificateRefs: [{name: wildcard}]}}
  - {name: tcp, protocol: TCP, port: 5432}
  - {name: udp, protocol: UDP, port: 53}
---
kind: ConfigMap
metadata: {name: ca}
data:
  ca.crt: |
    -----BEGIN CERTIFICATE-----
    MIIBOjCB7aADAgECAhQQqlSjK+nmyesyAI5XOZ7ecy5FPDAFBgMrZXAwEjEQMA4G
    A1UEAwwHdGVzdC1jYTAgFw0yNjEyMjYwMzA2MTdaGA8yMTI2MTIwMjAzMDYxN1ow
    EjEQMA4GA1UEAwwHdGVzdC1jYTAqMAUGAytlcAMhAKlcAUXkBRr48NIRGatNRYQL
    AdEF1X2m5vhGrH8QP4SSo1MwUTAdBgNVHQ4EFgQUaO2tDkQ8Evge6z0oyRRMWQ0G
    qewwHwYDVR0jBBgwFoAUaO2tDkQ8Evge6z0oyRRMWQ0GqewwDwYDVR0TAQH/BAUw
    AwEB/zAFBgMrZXADQQAg0PjaLVqf8is8szddCWeJVhkCuQO8L0y+tsceWIgHs2Zm
    7sCtrQ21auHKHsvwruu5Y3YpHmAv6Z4DcmvIrWsC
    -----END CERTIFICATE-----
---
kind: ListenerSet
metadata: {name: shop, namespace: shop}
spec:
  parentRef: {name: edge, namespace: default}
  listeners: [{name: https, protocol: HTTPS, port: 443, hostname: shop.example.com, tls: {certificateRefs: [{name: acme}]}}]
---
kind: ReferenceGrant
metadata: {name: shop}
spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: "", kind: Service, name: secure}]}
---
kind: BackendTLSPolicy
metadata: {name: secure}
spec:
  targetRefs: [{group: "", kind: Service, name: secure}]
  validation: {hostname: secure.internal, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}
---
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{kind: ListenerSet, name: shop}]
  rules: [{backendRefs: [{name: secure, namespace: default, port: 443}]}]
---
kind: HTTPRoute
metadata: {name: redirect}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]
---
kind: TLSRoute
metadata: {name: secure}
spec: {parentRefs: [{name: edge}], hostnames: [vault.example.net], rules: [{backendRefs: [{name: secure, port: 443}]}]}
---
kind: TCPRoute
metadata: {name: db}
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: db, port: 5432}, {name: db, namespace: other, port: 5432}]}]}
---
kind: UDPRoute
metadata: {name: dns}
spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: dns-a, port: 53, weight: 3}, {name: dns-b, port: 53}]}]}
