package controller

import (
	"os"
	"slices"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestFeaturesFollowTheCRDs(t *testing.T) {
	files, err := local.GatewayAPIDefinitions(t.Context(), "standard")
	if err != nil {
		t.Fatal(err)
	}
	installed := &apiSchema{Properties: map[string]*apiSchema{}}
	for _, file := range files {
		var crd struct {
			Spec struct {
				Names    struct{ Kind string }
				Versions []struct {
					Schema struct{ OpenAPIV3Schema *apiSchema }
				}
			}
		}
		text, err := os.ReadFile(file)
		if err != nil || yaml.Unmarshal(text, &crd) != nil {
			t.Fatalf("cannot read %s: %v", file, err)
		}
		installed.Properties[crd.Spec.Names.Kind] = crd.Spec.Versions[0].Schema.OpenAPIV3Schema
	}
	wantMissing := func(want ...string) {
		t.Helper()
		var missing []string
		listed := decode[[]struct{ Name string }](encode(supportedFeatures(installed)))
		for _, names := range features {
			for _, name := range names {
				if !slices.Contains(listed, struct{ Name string }{name}) {
					missing = append(missing, name)
				}
			}
		}
		if slices.Sort(missing); !slices.Equal(missing, slices.Sorted(slices.Values(want))) {
			t.Errorf("got all features but %v, want all but %v", missing, want)
		}
	}
	retries := []string{"HTTPRouteRetry", "HTTPRouteRetryBackendTimeout", "HTTPRouteRetryConnectionError"}
	wantMissing(retries...)

	delete(installed.Properties, "UDPRoute")
	installed.find("Gateway.spec.addresses").Required = []string{"value"}
	installed.find("HTTPRoute.spec.rules.filters.requestRedirect.statusCode").Enum = []any{301, 302, 307, 308}
	wantMissing(append(retries, "UDPRoute", "GatewayAddressEmpty", "HTTPRoute303RedirectStatusCode")...)
}
