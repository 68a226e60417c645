# Rendered from deploy/helm by `make manifests`, as are the files that it lists:
#   kubectl apply -k deploy/k8s
# Uses mTLS. For a cluster that runs without TLS, apply deploy/k8s-plaintext instead.
# The pods start once you create the Secret (see deploy/k8s/example/secret.yaml). Requires
# Kubernetes 1.30 or later.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - adapter.yaml
  - bootstrap.yaml
  - configmap.yaml
  - create-keys.yaml
  - hpa.yaml
  - ingress.yaml
  - namespace.yaml
  - networkpolicy.yaml
  - pdb.yaml
  - service.yaml
  - serviceaccount.yaml
  - statefulset.yaml
