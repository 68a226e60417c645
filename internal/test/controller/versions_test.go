//go:build full

package controller

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// installNext applies a channel of the next Gateway API version over the installed CRDs. It does not
// wait for them, because [scenario.send] repeats requests.
func installNext(t *testing.T, k *local.Kubernetes, channel string) {
	files := must(filepath.Glob(filepath.Join(paths.NextDefinitions, channel, "gateway.networking.k8s.io_*.yaml")))
	if files == nil {
		t.Fatalf("%s has no channel %s", paths.NextDefinitions, channel)
	}
	s := &scenario{T: t, kube: k}
	for _, file := range files {
		group, plural, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".yaml"), "_")
		if strings.HasPrefix(plural, "vap_") { // an admission policy
			continue
		}
		path, _, _, _ := s.locate("CustomResourceDefinition/" + plural + "." + group)
		s.send(http.MethodPatch, path+"?fieldManager=test", "application/apply-patch+yaml", string(must(os.ReadFile(file))))
	}
}

// The other tests use the experimental channel of the version that the controller is built with, and
// those of package kubernetes its standard channel.
func TestNextGatewayAPI(t *testing.T) {
	t.Parallel()
	k := must(local.StartKubernetes(t.Context(), paths.Servers, t.TempDir()))
	t.Cleanup(func() { k.Kill(); k.Etcd.Kill() })

	serve := func(s *scenario) {
		s.certificate("$NS", "site")
		s.gateway(httpsListener(s.spare[0], "$NS"))
		s.route("retry", to("b")+", retry: {codes: [503]}")
		s.run()
		s.wantCertificate("site")
		s.wantResponse("retry", "b")
		s.wantCondition("HTTPRoute/retry", "Accepted=True")
		s.wantCondition("GatewayClass/$NS", "Accepted=True")
		testkit.Until(s, "the class supports retries", func() bool {
			class := get[gatewayv1.GatewayClass](s, "GatewayClass/$NS")
			return slices.Contains(class.Status.SupportedFeatures, gatewayv1.SupportedFeature{Name: "HTTPRouteRetry"})
		})
	}
	t.Run("standard", func(t *testing.T) {
		installNext(t, k, "standard")
		serve(newScenarioOn(t, sharedNodes, k))
	})
	t.Run("experimental", func(t *testing.T) {
		installNext(t, k, "experimental")
		s := newScenarioOn(t, sharedNodes, k)
		// These come first: once they are stored, the controller's watches get the new schemas.
		filters := "filters: {requests: [{type: ExtensionRef, extensionRef: {group: example.com, kind: Login, name: staff}}]}"
		s.apply("Gateway/filtered", gatewayWith(listener("http", s.spare[1], filters)))
		s.apply("ListenerSet/filtered", fmt.Sprintf("spec: {parentRef: {name: edge}, listeners: [%s]}", listener("more", s.spare[1], filters)))
		s.route("sticky", to("a")+", sessionPersistence: {type: Cookie, cookie: {name: visitor}}")
		serve(s)
		s.wantCondition("Gateway/filtered", "Accepted=False UnsupportedValue", "filters")
		s.wantCondition("ListenerSet/filtered", "Accepted=False UnsupportedValue", "filters")
		s.wantCondition("HTTPRoute/sticky", "Accepted=False UnsupportedValue", "sessionPersistence")
		if got := request(s.spare[1], "steady"); got != closed {
			t.Errorf("a listener is served without its filters: %s", got)
		}
	})
}
