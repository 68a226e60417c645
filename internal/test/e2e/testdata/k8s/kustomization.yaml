apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - infra/gateways.yaml
  - shop/app.yaml
  - shop/routes.yaml
patches:
  - path: replicas.yaml
