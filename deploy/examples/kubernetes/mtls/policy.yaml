# Lets the Gateway's pods request certificates for its fleet, and for no other.
apiVersion: policy.cert-manager.io/v1alpha1
kind: CertificateRequestPolicy
metadata:
  name: envoy-control-public-envoy
spec:
  selector:
    issuerRef: {name: envoy-control-proxies, kind: Issuer, group: cert-manager.io}
  allowed:
    uris: {required: true, values: ["spiffe://ecp.internal/tenant/kubernetes/fleet/envoy-control.public/*"]}
    usages: [digital signature, client auth]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: public-envoy
  namespace: envoy-control
rules:
  - {apiGroups: [policy.cert-manager.io], resources: [certificaterequestpolicies], verbs: [use], resourceNames: [envoy-control-public-envoy]}
  - {apiGroups: [cert-manager.io], resources: [certificaterequests], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: public-envoy
  namespace: envoy-control
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: public-envoy}
subjects:
  - {kind: ServiceAccount, name: public-envoy, namespace: envoy-control}
