# The same Gateway for a release with identity.selfIssued. See docs/kubernetes/managed-proxies.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../gateway]
patches: [{path: certificate.yaml}]
