//go:build full

package files_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/test/internal/routes"
)

// TestChartForwardsEveryRoute checks the Ingress and the HTTPRoute against the nodes' routes.
func TestChartForwardsEveryRoute(t *testing.T) {
	t.Parallel()
	check := func(name, within string, prefixes []string) {
		t.Helper()
		for _, path := range routes.Paths(t) {
			matches := func(prefix string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(prefix, "/")+"/") }
			if got := slices.ContainsFunc(prefixes, matches); got != matches(within) {
				t.Errorf("%s with %q: %s is forwarded: %v", name, prefixes, path, got)
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(prefixes)))) != len(prefixes) {
			t.Errorf("%s repeats a path: %q", name, prefixes)
		}
	}
	ingress := func(set ...string) (prefixes []string) {
		all := render(t, "helm/plain.yaml", set...)
		for _, p := range only[networkingv1.Ingress](t, all, "Ingress/api-ingress").Spec.Rules[0].HTTP.Paths {
			if *p.PathType == networkingv1.PathTypePrefix {
				prefixes = append(prefixes, p.Path)
			}
		}
		return prefixes
	}
	check("the default Ingress", "/api", ingress())
	check("ingress.console", "/", ingress("ingress.console=true"))
	check("ingress.console with its path listed", "/", ingress("ingress.console=true",
		"ingress.hosts[0].host=cp.example.com,ingress.hosts[0].paths[0].path=/,ingress.hosts[0].paths[0].pathType=Prefix"))

	all := render(t, "helm/plain.yaml", "httpRoute.enabled=true,httpRoute.parentRefs[0].name=public")
	raw, _ := json.Marshal(all["HTTPRoute/api-server"])
	var route gatewayv1.HTTPRoute
	if err := json.Unmarshal(raw, &route); err != nil {
		t.Fatal(err)
	}
	var prefixes []string
	for _, rule := range route.Spec.Rules {
		for _, m := range rule.Matches {
			if *m.Path.Type == gatewayv1.PathMatchPathPrefix {
				prefixes = append(prefixes, *m.Path.Value)
			}
		}
	}
	check("the HTTPRoute", "/", prefixes)
}
