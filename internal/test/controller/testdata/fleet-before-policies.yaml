# What the controller of 2b546ee0 stored for a new scenario. It ignored all policies, and set no other
# label. $NS, $CONTROLLER, $PORT, $POD and $CREATED replace the values that differ in each run.
labels:
  ecp.internal/managed-by: $CONTROLLER
endpoints:
  cluster_name: $NS/a:80
  endpoints:
    - lb_endpoints:
        - endpoint: {address: {socket_address: {address: $POD, port_value: 8080}}}
documents:
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata:
      name: edge
      namespace: $NS
      creationTimestamp: "$CREATED"
      annotations: {ecp.internal/bind: 127.0.0.1}
    spec:
      gatewayClassName: $NS
      allowedListeners: {namespaces: {from: All}}
      listeners:
        - {name: http, port: $PORT, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata: {name: steady, namespace: $NS, creationTimestamp: "$CREATED"}
    spec:
      hostnames: [steady.test]
      parentRefs:
        - {group: gateway.networking.k8s.io, kind: Gateway, name: edge, namespace: $NS}
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          backendRefs: [{group: "", kind: Service, name: a, port: 80, weight: 1}]
  - apiVersion: v1
    kind: Namespace
    metadata:
      name: $NS
      labels: {kubernetes.io/metadata.name: $NS}
  - apiVersion: v1
    kind: Service
    metadata:
      name: a
      namespace: $NS
      annotations: {ecp.internal/endpoints: "80=$NS/a:80"}
    spec:
      ports: [{name: http, port: 80, protocol: TCP}]
