# Rendered from deploy/helm by `make manifests`, as are the files that it lists:
#   kubectl apply -k deploy/k8s-plaintext
# Uses no TLS, so any client that can connect can read the proxies' private keys.
# The pods start once you create the Secret (see deploy/k8s/example/secret.yaml). Requires
# Kubernetes 1.30 or later.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - adapter.yaml
  - bootstrap.yaml
  - configmap.yaml
  - hpa.yaml
  - ingress.yaml
  - namespace.yaml
  - networkpolicy.yaml
  - pdb.yaml
  - service.yaml
  - serviceaccount.yaml
  - statefulset.yaml
