//go:build full

package gateway

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// TestEveryPolicyFieldIsCovered fails for an accepted field of Envoy Gateway's kinds that no scenario
// with requests sets.
func TestEveryPolicyFieldIsCovered(t *testing.T) {
	set := map[string]bool{}
	for _, scenarios := range policyScenarios() {
		for _, s := range scenarios {
			if s.await == nil && s.calls == nil && s.then == nil {
				continue
			}
			documents, _ := parse(s.documents, "")
			for _, document := range documents {
				collectPaths(fmt.Sprint(document["kind"]), document["spec"], set)
			}
		}
	}
	// The same code resolves targets and references wherever they occur, so they need to be covered once.
	shared := []reflect.Type{
		reflect.TypeFor[policyapi.Targets](), reflect.TypeFor[policyapi.TargetRef](), reflect.TypeFor[policyapi.TargetSelector](),
		reflect.TypeFor[policyapi.LabelRequirement](), reflect.TypeFor[policyapi.SecretRef](), reflect.TypeFor[policyapi.BackendRef](),
	}
	covered, places := map[string]bool{}, map[string][]string{}
	for kind, spec := range map[string]any{
		policyapi.KindSecurityPolicy: policyapi.SecurityPolicySpec{}, policyapi.KindBackendTrafficPolicy: policyapi.BackendTrafficPolicySpec{},
		policyapi.KindClientTrafficPolicy: policyapi.ClientTrafficPolicySpec{}, policyapi.KindBackend: policyapi.BackendSpec{},
		policyapi.KindHTTPRouteFilter: policyapi.HTTPRouteFilterSpec{},
	} {
		walkFields(kind, reflect.TypeOf(spec), nil, func(path string, owner reflect.Type, field string) {
			key := path
			if slices.Contains(shared, owner) {
				key = owner.Name() + "." + field
			}
			covered[key], places[key] = covered[key] || set[path], append(places[key], path)
		})
	}
	for key, paths := range places {
		if !covered[key] {
			t.Errorf("no scenario sets %s", slices.Min(paths))
		}
	}
}
