//go:build full

package controller

import (
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// addGrantedRoute serves the route "granted" from a Service in the other namespace.
func (s *scenario) addGrantedRoute() {
	s.backend("$OTHER/c")
	s.grant("services", "HTTPRoute", "Service")
	s.route("granted", to("$OTHER/c"))
	s.wantResponse("granted", "c")
	s.wantCondition("HTTPRoute/granted", "ResolvedRefs=True")
}

func TestRemovalsAreReappliedAfterRollback(t *testing.T) {
	s := running(t)
	s.addRoute("deleted")
	s.addGrantedRoute()
	s.traffic("steady", "a")
	before := s.state().Revision

	s.stop()
	s.delete("HTTPRoute/deleted")
	s.delete("ReferenceGrant/$OTHER/services")
	s.route("rejected", to("b")+rejectedByEnvoy)
	s.start()
	s.wantCondition("HTTPRoute/rejected", rolloutFailed)
	s.wantCondition("HTTPRoute/granted", "ResolvedRefs=False RefNotPermitted")
	s.wantResponse("deleted", "404")
	s.wantResponse("granted", "500")

	rollouts := s.rollouts(before)
	slices.Reverse(rollouts)
	if len(rollouts) < 2 || rollouts[0].State != wire.RolloutDegraded || rollouts[1].Strategy.Preset != "now" {
		t.Errorf("want a failed rollout, and then one with the strategy now; got %+v", rollouts)
	}
}

func TestRemovalsAreReappliedAfterAbort(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.route("deleted", to("a"))
	s.run().waitUntilStable()
	s.setStrategy("1h")
	s.traffic("steady", "a")
	s.delete("HTTPRoute/deleted")
	testkit.Until(t, "the deletion has spread", func() bool {
		return s.documents("HTTPRoute") == "steady" && !s.rollouts(0)[0].Spread.IsZero()
	})
	s.ok(s.api.AbortRollout(t.Context(), s.fleet))
	s.await("the routes", "steady", func() string { return s.documents("HTTPRoute") })
	s.wantResponse("deleted", "404")
}

func TestRemovalsAndEndpointsDoNotWaitForSlowRollout(t *testing.T) {
	s := running(t)
	s.addRoute("old")
	s.addGrantedRoute()
	s.setStrategy("1h", wire.StrategyStep{Proxies: 1, Bake: "1h"})
	s.traffic("steady", "a")
	s.traffic("old", "a")
	s.route("slow", to("b"))
	s.wantResponse("slow", "b") // the only proxy is the canary

	s.apply("HTTPRoute/replacement", "spec: {parentRefs: [{name: edge}], hostnames: [old.test], rules: [{"+to("a")+"}]}")
	s.slice("b", startPod("b-2", podPort).endpoint(ready))
	s.wantResponse("slow", "b-2")
	if got := s.documents("HTTPRoute"); got != "granted old slow steady" {
		t.Errorf("a new route has not waited for the rollout: %s", got)
	}

	// The traffic would fail if the deletion overtook the route that replaces it.
	s.delete("HTTPRoute/old")
	s.await("the routes", "granted replacement slow steady", func() string { return s.documents("HTTPRoute") })
	s.delete("ReferenceGrant/$OTHER/services")
	s.wantResponse("granted", "500")
}

func TestDeletedGatewayIsEmptiedAndThenRemoved(t *testing.T) {
	s := running(t)
	s.certificate("$NS", "site")
	s.gateway(httpsListener(s.spare[0], "$NS"))
	s.wantCertificate("site")
	s.wantCondition("HTTPRoute/steady", "Accepted=True")

	s.delete("Gateway/edge")
	s.wantResponse("steady", closed)
	s.wantCertificate(closed)
	s.await("the route's conditions", "", func() string { return s.conditions("HTTPRoute/steady") })
	if left := collect(s, s.api.Resources(t.Context(), s.fleet, client.ResourceQuery{})); len(left) > 0 {
		t.Errorf("the fleet still has %d resources", len(left))
	}

	s.envoy.Kill()
	testkit.Until(t, "the fleet is deleted", func() bool { return len(collect(s, s.api.Fleets(t.Context()))) == 0 })
	s.await("the endpoints", "", s.endpoints)
	s.await("the secrets", "", s.secrets)
}
