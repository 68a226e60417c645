// Starting points for the editor.
import { scalar } from "../components/yaml";

export const clusterExample = `"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: web
type: STRICT_DNS
`;

const gatewayExample = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: example
spec:
  gatewayClassName: envoy
  listeners:
    - name: http
      protocol: HTTP
      port: 8080
---
`;

/** Returns an HTTPRoute for the Gateway with an ID. Without one, it includes a new Gateway. */
export function routeExample(gateway?: string): string {
  const [, namespace = "default", name = "example"] = gateway?.split("/") ?? [];
  return `${gateway ? "" : gatewayExample}apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: example
  namespace: ${scalar(namespace)}
spec:
  parentRefs:
    - name: ${scalar(name)}
  hostnames: [app.example.com]
  rules:
    - backendRefs:
        - name: web # one of the tenant's services
          port: 80
`;
}
