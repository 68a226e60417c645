//go:build full

package controller

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// wantFallBack waits until the status of a route says that an earlier generation is served.
func (s *scenario) wantFallBack(route string, generation int, reason string, details ...string) {
	s.Helper()
	s.wantCondition("HTTPRoute/"+route, "PartiallyInvalid=True "+reason+": Fall Back", details...)
	s.await("the conditions of "+route, fmt.Sprintf("Accepted=True@%d ResolvedRefs=True@%[1]d ", generation), func() (got string) {
		for _, c := range get[object](s, "HTTPRoute/"+route).Status.Parents[0].Conditions {
			if c.Type != "PartiallyInvalid" {
				got += fmt.Sprintf("%s=%s@%d ", c.Type, c.Status, c.ObservedGeneration)
			}
		}
		return got
	})
}

func TestHeldRouteStaysAccepted(t *testing.T) {
	s := running(t)
	s.wantCondition("HTTPRoute/steady", "Accepted=True")
	s.route("steady", to("b")+refusedByNodes)
	s.wantFallBack("steady", 1, "UnsupportedValue", "sessionPersistence")
	s.route("steady", to("b")+rejectedByEnvoy)
	s.wantFallBack("steady", 1, "RolloutFailed", "RE2 program size")
	s.route("steady", to("a"))
	s.await("the conditions", "Accepted=True Accepted: \nResolvedRefs=True ResolvedRefs: \n", func() string {
		return s.conditions("HTTPRoute/steady")
	})

	// This generation is accepted at first, with a false condition, and then rolled back.
	s.wantHeld("")
	s.waitUntilStable()
	s.setStrategy("1h")
	s.route("steady", to("missing"))
	s.wantCondition("HTTPRoute/steady", "ResolvedRefs=False")
	testkit.Until(t, "a held route", func() bool { // a controller that has lost its Lease meanwhile tries again
		if s.state().State != wire.RolloutDegraded {
			s.ok(s.api.AbortRollout(t.Context(), s.fleet))
		}
		return s.held() != ""
	})
	s.wantFallBack("steady", 4, "RolloutFailed", "aborted")
	s.wantResponse("steady", "a")
}
