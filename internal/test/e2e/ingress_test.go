//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// ingressFleet needs the HTTP and HTTPS ports, and those of two backends.
const ingressFleet = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/ingress-classes: _, ecp.internal/bind: 127.0.0.1}}
spec:
  gatewayClassName: ecp
  listeners:
  - {name: http, protocol: HTTP, port: %d}
  - {name: https, protocol: HTTPS, port: %d, tls: {certificateRefs: [{name: fallback}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web, annotations: {ecp.internal/addresses: "127.0.0.1:%d"}}}
---
{apiVersion: v1, kind: Service, metadata: {name: next, annotations: {ecp.internal/addresses: "127.0.0.1:%d"}}}
---
{apiVersion: v1, kind: Service, metadata: {name: down, annotations: {ecp.internal/addresses: "127.0.0.1:1"}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: users}, stringData: {auth: "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}
`

// appIngress returns an Ingress with one path. In annotations, "~" stands for ingress-nginx's prefix.
func appIngress(name, path, service, annotations string) string {
	return fmt.Sprintf(`---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %s, annotations: {%s}}
spec:
  rules:
  - host: app.localhost
    http: {paths: [{path: %q, pathType: ImplementationSpecific, backend: {service: {name: %s, port: {number: 80}}}}]}
`, name, strings.ReplaceAll(annotations, "~", "nginx.ingress.kubernetes.io/"), path, service)
}

func TestIngressesFromFiles(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 2)
	s := &visitedSite{cluster: startCluster(t, 1, "", "--secrets-key-file", secretsKey(t)), port: ports[0]}
	apply := []string{"apply", "-f", "-", "--fleet", "edge"}
	cert, key := certificate(t, "fallback")
	s.ecpctl(0, "", "secrets", "put", "fallback", "--cert", cert, "--key", key)
	s.ecpctl(0, fmt.Sprintf(ingressFleet, ports[0], ports[1], startUpstream(t, "web"), startUpstream(t, "next"))+
		appIngress("app", "/", "web", "")+
		appIngress("beta", "/", "next", "~canary: true, ~canary-by-header: beta")+
		appIngress("api", "/api/(.*)", "web", "~rewrite-target: /v2/$1")+
		appIngress("admin", "/admin", "web", "~auth-type: basic, ~auth-secret: users"), apply...)
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge", MetricsInterval: time.Second})
	s.proven("edge")
	s.keepVisiting(time.Second, 50*time.Millisecond)

	for _, c := range []struct{ path, header, value, want string }{
		{"/", "Beta", "always", `"upstream": "next"`},
		{"/api/orders", "Beta", "always", `"path": "/v2/orders"`},
		{"/admin", "Authorization", "Basic YW5uOnBhc3N3b3Jk", `"upstream": "web"`},
		{"/admin", "Authorization", "Basic YW5uOndyb25n", "401 User authentication failed"},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", s.port, c.path), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "app.localhost"
		req.Header.Set(c.header, c.value)
		if status, body, err := do(req); !strings.Contains(fmt.Sprint(status, " ", body), c.want) {
			t.Errorf("%+v: got %d %q, %v", c, status, body, err)
		}
	}

	out := s.ecpctl(4, appIngress("app", "/", "down", ""), append(apply, "--wait=healthy", "--no-probe")...)
	if !strings.Contains(out, "rolled back to revision 1") {
		t.Fatal(out)
	}
	testkit.Until(t, "the site works again", func() bool { return s.visit() == http.StatusOK })
	testkit.Until(t, "the log names the Ingress", func() bool {
		return strings.Contains(s.ecpctl(0, "", "logs", "--fleet", "edge"), "refused the connection (Ingress/default/app)")
	})

	// This rollback would remove the allow list.
	out = s.ecpctl(3, appIngress("app", "/", "down", "~allowlist-source-range: 127.0.0.1"), append(apply, "--wait=healthy", "--no-probe")...)
	if !strings.Contains(out, "was not rolled back") || s.visit() != http.StatusServiceUnavailable {
		t.Fatal(out)
	}
	s.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "1", "--wait")
	testkit.Until(t, "the rollback repairs the site", func() bool { return s.visit() == http.StatusOK })
}
