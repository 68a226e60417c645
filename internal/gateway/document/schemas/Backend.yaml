# The supported fields of a Backend. The anchors are in definitions.yaml.
x-alternatives:
  endpoints.hostname: set tls.sni, or rewrite the hostname in the route
  endpoints.unix: use ip or fqdn
  kubernetesService: refer to the Service itself
  tls.clientCertificateRef: set tls.backend in the Gateway
  type: list the addresses in endpoints
x-ignored-defaults:
  type: Endpoints
type: object
required: [spec]
properties:
  spec:
    type: object
    required: [endpoints]
    properties:
      endpoints:
        type: array
        minItems: 1
        maxItems: 256
        items:
          type: object
          x-kubernetes-validations: [{rule: has(self.fqdn) != has(self.ip), message: set exactly one of fqdn and ip}]
          properties:
            fqdn:
              type: object
              required: [hostname, port]
              properties:
                hostname: {type: string, maxLength: 253, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.?$'}
                port: *port
            ip:
              type: object
              required: [address, port]
              properties: {address: {type: string, minLength: 2, maxLength: 45}, port: *port}
      appProtocols:
        type: array
        maxItems: 3
        items: {type: string, enum: [gateway.envoyproxy.io/h2c, gateway.envoyproxy.io/ws, gateway.envoyproxy.io/wss]}
      tls:
        type: object
        x-kubernetes-validations:
          - rule: >-
              [has(self.insecureSkipVerify) && self.insecureSkipVerify, has(self.wellKnownCACertificates),
              has(self.caCertificateRefs) && self.caCertificateRefs.size() > 0].filter(x, x).size() <= 1
            message: insecureSkipVerify, caCertificateRefs and wellKnownCACertificates exclude each other
        properties:
          insecureSkipVerify: *boolean
          caCertificateRefs: {type: array, maxItems: 8, items: *configMapRef}
          wellKnownCACertificates: {type: string, enum: [System]}
          sni: *hostname
