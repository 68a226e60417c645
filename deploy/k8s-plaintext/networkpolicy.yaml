# Deny all traffic that the policies below do not allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: api-server-default-deny
  namespace: envoy-control
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Only nodes can reach Raft and gossip. Only the configured peers can reach REST, metrics and xDS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: api-server-network-policy
  namespace: envoy-control
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: envoy-control
      app.kubernetes.io/instance: envoy-control
      app.kubernetes.io/component: node
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: node
      ports:
        - {protocol: TCP, port: raft}
        - {protocol: TCP, port: gossip}
        - {protocol: UDP, port: gossip-udp}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: client
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: ingress-nginx
      ports:
        - {protocol: TCP, port: http}
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - {protocol: TCP, port: metrics}
    - from:
        - podSelector: {}
      ports:
        - {protocol: TCP, port: grpc-xds}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: node
      ports:
        - {protocol: TCP, port: raft}
        - {protocol: TCP, port: gossip}
        - {protocol: UDP, port: gossip-udp}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
        - ipBlock: {cidr: 169.254.20.10/32}
        - ipBlock: {cidr: 169.254.10.10/31}
        - ipBlock: {cidr: 169.254.169.254/32}
      ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports:
        - {protocol: UDP, port: dns}
        - {protocol: TCP, port: dns-tcp}
    - ports:
        - {protocol: TCP, port: 5432}
---
# The chart's own jobs, which call the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: api-server-client
  namespace: envoy-control
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: envoy-control
      app.kubernetes.io/instance: envoy-control
      app.kubernetes.io/component: client
  policyTypes: [Ingress, Egress]
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: envoy-control
              app.kubernetes.io/instance: envoy-control
              app.kubernetes.io/component: node
      ports:
        - {protocol: TCP, port: http}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
        - ipBlock: {cidr: 169.254.20.10/32}
        - ipBlock: {cidr: 169.254.10.10/31}
        - ipBlock: {cidr: 169.254.169.254/32}
      ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports:
        - {protocol: UDP, port: dns}
        - {protocol: TCP, port: dns-tcp}
