# A Gateway with HTTPS, a route and a sample application, for a release that was installed with
# values-gateway.yaml. The certificate is the TLS Secret "hello". See docs/kubernetes/quickstart.md.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: public
spec:
  gatewayClassName: ecp
  listeners:
    - name: http
      protocol: HTTP
      port: 80
    - name: https
      protocol: HTTPS
      port: 443
      hostname: hello.example.com
      tls:
        certificateRefs: [{name: hello}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: hello
spec:
  parentRefs: [{name: public}]
  hostnames: [hello.example.com]
  rules:
    - backendRefs: [{name: hello, port: 80}]
---
apiVersion: v1
kind: Service
metadata:
  name: hello
spec:
  selector: {app: hello}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
spec:
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 101, runAsGroup: 101, seccompProfile: {type: RuntimeDefault}}
      containers:
        # Any HTTP server would do. This one needs no further image.
        - name: hello
          image: envoyproxy/envoy:v1.40.2
          command: [envoy, --concurrency, "1", --disable-hot-restart, --config-yaml]
          args:
            - |
              static_resources:
                listeners:
                  - address: {socket_address: {address: 0.0.0.0, port_value: 8080}}
                    filter_chains:
                      - filters:
                          - name: envoy.filters.network.http_connection_manager
                            typed_config:
                              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                              stat_prefix: hello
                              route_config:
                                virtual_hosts:
                                  - name: hello
                                    domains: ["*"]
                                    routes: [{match: {prefix: /}, direct_response: {status: 200, body: {inline_string: "Hello from Kubernetes\n"}}}]
                              http_filters:
                                - name: envoy.filters.http.router
                                  typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          ports: [{name: http, containerPort: 8080}]
          readinessProbe:
            httpGet: {path: /, port: http}
            periodSeconds: 2
          lifecycle:
            # Keep serving until the proxies have learned that the pod is terminating.
            preStop: {sleep: {seconds: 5}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
