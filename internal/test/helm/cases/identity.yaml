# Certificates on all ports, enrolment, OIDC tokens, and Postgres with TLS.
generateKeys: false
identity:
  enabled: true
  selfIssued: false
  trustDomain: prod.example.com
  restTLS: true
  restHosts: [cp.example.com]
  authorities: {proxies: {kind: ConfigMap, name: proxies}}
enrolment: {enabled: true}
oidc: {issuer: "https://id.example.com", clientID: ecp, scopes: [email, groups], claims: groups=roles, ca: {kind: ConfigMap, name: id-ca}}
jwks: {url: "https://id.example.com/keys", issuer: "https://id.example.com", audience: ecp}
ingress: {enabled: true, trustedProxies: [10.0.0.0/8, 192.0.2.1]}
xds: {external: {enabled: true, host: xds.example.com, sourceRanges: [0.0.0.0/0]}}
secretsKey: {existingSecret: my-keys}
postgresql: {enabled: true, tls: {existingSecret: postgres-tls}}
