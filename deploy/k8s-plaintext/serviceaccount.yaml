# Nodes need Kubernetes API permissions only for in-cluster sources. A cloud IAM role for backups
# can be bound to this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: api-server
  namespace: envoy-control
  labels:
    app: api-server
    app.kubernetes.io/name: envoy-control
    app.kubernetes.io/instance: envoy-control
    app.kubernetes.io/component: node
automountServiceAccountToken: false
