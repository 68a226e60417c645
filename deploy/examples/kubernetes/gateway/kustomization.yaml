# A Gateway with its proxies, for a Helm release and namespace named envoy-control. See
# docs/kubernetes/managed-proxies.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: envoy-control
resources: [gateway.yaml, envoy.yaml]
