# The same Gateway for a release with identity.enabled. See docs/deploy/helm.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../gateway, policy.yaml]
patches: [{path: certificate.yaml}]
