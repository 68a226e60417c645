//go:build full

package controller

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// setFeatureSchema replaces the schema of supportedFeatures, and waits until the API server publishes it.
func (s *scenario) setFeatureSchema(schema string) {
	path, _, _, _ := s.locate(classDefinition)
	marker := fmt.Sprint("schema ", scenarios.Add(1), ".")
	s.send(http.MethodPatch, path, "application/json-patch+json", fmt.Sprintf(
		`[{"op": "replace", "path": %q, "value": %s}, {"op": "add", "path": "%[1]s/description", "value": %[3]q}]`,
		"/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/supportedFeatures", schema, marker))
	testkit.Until(s, "the schema is published", func() bool {
		return strings.Contains(string(s.send(http.MethodGet, "/openapi/v3/apis/"+gatewayAPI, "", "")), marker)
	})
}

const classDefinition = "CustomResourceDefinition/gatewayclasses.gateway.networking.k8s.io"

// This test is not parallel, because it changes a CRD.
func TestClassWithFeaturesAsStrings(t *testing.T) {
	s := newScenario(t, sharedNodes)
	s.setFeatureSchema(`{"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"}`) // as in version 1.1
	t.Cleanup(func() {
		s.delete("GatewayClass/$NS")
		s.setFeatureSchema(`{"type": "array", "items": {"type": "object", "properties": {"name": {"type": "string"}}}}`)
	})
	s.start()
	s.wantCondition("GatewayClass/$NS", "Accepted=True")
	testkit.Until(t, "the features", func() bool {
		class := get[struct {
			Status struct{ SupportedFeatures []any }
		}](s, "GatewayClass/$NS")
		return strings.Contains(fmt.Sprint(class.Status.SupportedFeatures), " HTTPRouteRetry ")
	})
}
