# Runs Envoy proxies for every Gateway of the class "ecp", with generated keys and mTLS. Install the
# Gateway API CRDs first. See docs/kubernetes/quickstart.md, and SECURITY.md for the controller's permissions.
# The first five values repeat the defaults, for upgrades with --reuse-values.
generateKeys: true
identity:
  enabled: true
  selfIssued: true
  restTLS: true
enrolment:
  enabled: true

gatewayController:
  enabled: true
  proxies: all
  proxyDefaults:
    provider:
      type: Kubernetes
      kubernetes:
        envoyService:
          # Preserves client addresses. With Cluster, clients appear as Kubernetes nodes, so an allow
          # list of private addresses admits everyone. ClusterIP Services omit the field.
          externalTrafficPolicy: Local
