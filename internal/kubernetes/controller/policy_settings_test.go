package controller

import (
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func TestSettingsArePreservedOrCloseTheRoute(t *testing.T) {
	const settings = `{"later": 1}`
	for id, targets := range map[string]string{login: "targetSelectors: [{kind: HTTPRoute}]", "BackendTrafficPolicy/shop/limit": forWeb} {
		f := policyFleet(t)
		put(t, f.objects, id+" metadata: {annotations: {ecp.internal/settings: '"+settings+"'}}, spec: {"+targets+"}")
		all := f.replan().acceptAll()
		if got := policyOf(all[id]).settings[policyapi.AnnotationSettings]; got != settings || isClosed(all[webRoute]) {
			t.Errorf("%s has the settings %v, and the route is %s", id, got, all[webRoute].document)
		}
		if stub := policyOf(f.plan.documents[id]); stub.invalid == "" || stub.settings == nil {
			t.Errorf("%s waits without a stub that closes the route: %+v", id, stub)
		}
	}
}
