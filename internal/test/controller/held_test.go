//go:build full

package controller

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	rolloutFailed = "Accepted=False RolloutFailed"
	managedBy     = "ecp.internal/managed-by"
)

// held returns the IDs of the objects whose failed rollouts the fleet's labels record.
func (s *scenario) held() string {
	var ids []string
	for key, value := range s.state().Labels {
		if strings.HasPrefix(key, "ecp.internal/held-") {
			ids = append(ids, strings.Fields(value)[0])
		}
	}
	return strings.Join(ids, " ")
}

func (s *scenario) wantHeld(id string) {
	s.Helper()
	s.await("the held objects", id, s.held)
}

// wantHoldsToSurviveRestart checks that a new controller does not try the held changes again.
func (s *scenario) wantHoldsToSurviveRestart() {
	s.Helper()
	before := s.state().Revision
	s.restart()
	s.addRoute("after-restart")
	if rollouts := s.rollouts(before); len(rollouts) != 1 || rollouts[0].Reason != "" {
		s.Errorf("want only the rollout of the new route, got %+v", rollouts)
	}
}

func (s *scenario) occupy(port int) net.Listener {
	l := must(net.Listen("tcp", launch.Loopback(port)))
	s.Cleanup(func() { l.Close() })
	return l
}

func TestBadRoutesBlockNobody(t *testing.T) {
	s := running(t)
	s.addRoute("refused")
	s.addRoute("rejected")
	s.traffic("steady", "a")
	stopRefused, stopRejected := s.traffic("refused", "a"), s.traffic("rejected", "a")

	s.stop()
	good := []string{"first", "middle", "the-last"}
	for _, name := range good {
		s.route(name, to("b"))
	}
	s.route("invalid", to("b")+invalidRegex)
	s.route("no-backend", to("missing"))
	s.route("refused", to("b")+refusedByNodes)
	s.route("rejected", to("b")+rejectedByEnvoy)
	s.start()

	check := func() {
		s.wantCondition("HTTPRoute/invalid", "Accepted=False UnsupportedValue", "missing closing )")
		s.wantCondition("HTTPRoute/no-backend", "ResolvedRefs=False BackendNotFound")
		s.wantCondition("HTTPRoute/refused", "PartiallyInvalid=True UnsupportedValue", "sessionPersistence", "previous version is still served")
		s.wantCondition("HTTPRoute/rejected", "PartiallyInvalid=True RolloutFailed", "RE2 program size", "previous version is still served")
		for _, name := range good {
			s.wantCondition("HTTPRoute/"+name, "Accepted=True")
			s.wantResponse(name, "b")
		}
		s.wantResponse("no-backend", "500")
		s.wantHeld("HTTPRoute/$NS/rejected")
		s.await("the metric", "2", func() string { return fmt.Sprint(s.controller.metric(`held_objects{fleet="` + s.fleet + `"}`)) })
	}
	check()
	s.wantEvent("refused", "UnsupportedValue")
	s.wantEvent("rejected", "RolloutFailed")
	s.wantHoldsToSurviveRestart()
	check()

	stopRefused()
	stopRejected()
	for _, name := range []string{"invalid", "refused", "rejected"} {
		s.route(name, to("b"))
		s.wantCondition("HTTPRoute/"+name, "Accepted=True")
		s.wantResponse(name, "b")
	}
	s.wantHeld("")
}

func TestListenerOnTakenPortIsHeld(t *testing.T) {
	s := running(t)
	s.certificate("$NS", "site")
	https := httpsListener(s.spare[0], "$NS")
	s.gateway(https)
	s.wantCertificate("site")
	s.apply("HTTPRoute/idle", "spec: {parentRefs: [{name: edge, sectionName: taken}], hostnames: [idle.test], rules: [{"+to("b")+"}]}")
	s.wantCondition("HTTPRoute/idle", "Accepted=False NoMatchingParent")
	s.traffic("steady", "a")

	s.stop()
	other := s.occupy(s.spare[1])
	s.gateway(https, listener("taken", s.spare[1], ""))
	s.route("good", to("b"))
	s.start()
	s.wantCondition("Gateway/edge", rolloutFailed, "Address already in use", "previous version is still served")
	s.wantResponse("good", "b")
	s.await("the routes", "good idle steady", func() string { return s.documents("HTTPRoute") })
	s.wantCondition("HTTPRoute/good", "Accepted=True")
	s.wantHoldsToSurviveRestart()

	// The held Gateway and the idle route do not confuse the next search.
	s.route("rejected", to("b")+rejectedByEnvoy)
	s.wantCondition("HTTPRoute/rejected", rolloutFailed)
	s.delete("HTTPRoute/rejected")

	// The version that is still served loses a deleted Secret.
	s.delete("Secret/site")
	s.wantCertificate(closed)
	s.addRoute("last")
	s.wantHeld("Gateway/$NS/edge")

	// Removing the label tries the change again.
	other.Close()
	testkit.Until(t, "the listener", func() bool {
		s.ok(s.api.PatchFleet(t.Context(), s.fleet, wire.FleetPatch{Labels: map[string]string{managedBy: s.expand("$CONTROLLER")}}))
		return strings.Contains(s.conditions("Gateway/edge"), "taken.Programmed=True")
	})
	s.await("the response for idle", "b", func() string { return request(s.spare[1], "idle") })
}

// A first revision has nothing to roll back to, so the nodes pause its rollout.
func TestRejectedFirstRevision(t *testing.T) {
	t.Parallel()
	t.Run("route", func(t *testing.T) {
		t.Parallel()
		s := newScenario(t, sharedNodes)
		s.route("rejected", to("b")+rejectedByEnvoy)
		s.run()
		s.wantCondition("HTTPRoute/rejected", rolloutFailed, "RE2 program size")
		s.wantCondition("HTTPRoute/steady", "Accepted=True")
		s.traffic("steady", "a")
		s.wantHeld("HTTPRoute/$NS/rejected")
		s.wantHoldsToSurviveRestart()
		s.route("rejected", to("b"))
		s.wantResponse("rejected", "b")
	})
	t.Run("Gateway", func(t *testing.T) {
		t.Parallel()
		s := newScenario(t, sharedNodes)
		s.occupy(s.spare[0])
		s.gateway(listener("taken", s.spare[0], ""))
		s.start()
		s.startProxy("proxy")
		s.wantCondition("Gateway/edge", rolloutFailed, "Address already in use")
		s.wantCondition("Gateway/edge", "Programmed=False")
		s.wantHeld("Gateway/$NS/edge")
		s.gateway()
		s.wantCondition("Gateway/edge", "Programmed=True")
		s.wantResponse("steady", "a")
	})
	t.Run("busy port", func(t *testing.T) {
		t.Parallel()
		s := newScenario(t, sharedNodes)
		other := s.occupy(s.port)
		s.start()
		s.startProxy("proxy")
		s.wantCondition("Gateway/edge", rolloutFailed, "Address already in use")
		other.Close()
		s.wantCondition("Gateway/edge", "Programmed=True")
		s.wantCondition("Gateway/edge", "Accepted=True")
		s.wantResponse("steady", "a")
		s.wantHeld("")
	})
}

func TestAbortAfterRevisionHasSpread(t *testing.T) {
	s := running(t)
	s.waitUntilStable()
	s.setStrategy("1h")
	s.traffic("steady", "a")
	s.addRoute("good")
	s.addRoute("bad")
	s.traffic("good", "a")

	// Neither revision is stable, but the abort reverts only the second one.
	s.ok(s.api.AbortRollout(t.Context(), s.fleet))
	s.wantCondition("HTTPRoute/bad", rolloutFailed, "aborted")
	s.wantResponse("bad", "404")
	s.addRoute("later")
	s.wantHeld("HTTPRoute/$NS/bad")
	s.wantHoldsToSurviveRestart()
	s.route("bad", to("b"))
	s.wantResponse("bad", "b")
}

func TestRestartsAfterRevisionHasSpread(t *testing.T) {
	s := running(t)
	s.waitUntilStable()
	s.setStrategy("1h")
	s.addRoute("crashing")
	testkit.Until(t, "a held route", func() bool {
		if request(s.port, "crashing") == "a" {
			s.envoy.Kill()
			testkit.Until(t, "the proxy is gone", func() bool { return s.state().Connected == 0 })
			s.startProxy("proxy")
		}
		return s.held() != ""
	})
	s.wantCondition("HTTPRoute/crashing", rolloutFailed, "restarted 3 times")
	s.wantResponse("crashing", "404")
	s.addRoute("good")
	s.wantHeld("HTTPRoute/$NS/crashing")
}

func TestBadRouteAttachedByNamespaceLabel(t *testing.T) {
	s := running(t)
	s.apply("Gateway/edge", gatewayWith(listener("http", s.port, "allowedRoutes: {namespaces: {from: Selector, selector: "+
		"{matchExpressions: [{key: team, operator: NotIn, values: [outside]}]}}}")))
	s.wantCondition("Gateway/edge", "Programmed=True")
	s.apply("Namespace/$OTHER", "metadata: {labels: {team: outside}}")
	s.backend("$OTHER/c")
	s.route("$OTHER/good", to("c"))
	s.route("$OTHER/rejected", to("c")+rejectedByEnvoy)
	s.wantCondition("HTTPRoute/$OTHER/good", "Accepted=False NotAllowedByListeners")
	s.wantCondition("HTTPRoute/$OTHER/rejected", "Accepted=False NotAllowedByListeners")
	s.traffic("steady", "a")

	s.apply("Namespace/$OTHER", "metadata: {labels: {team: inside}}")
	s.wantCondition("HTTPRoute/$OTHER/rejected", rolloutFailed, "RE2 program size")
	s.wantCondition("HTTPRoute/$OTHER/good", "Accepted=True")
	s.wantResponse("good", "c")
	s.wantHeld("HTTPRoute/$OTHER/rejected")
	s.wantHoldsToSurviveRestart()
	s.route("$OTHER/rejected", to("c"))
	s.wantResponse("rejected", "c")

	s.apply("Namespace/$OTHER", "metadata: {labels: {team: outside}}")
	s.wantResponse("good", "404")
}

func TestGrantThatActivatesBadListenerBlocksNobody(t *testing.T) {
	s := running(t)
	s.occupy(s.spare[0])
	s.certificate("$OTHER", "site")
	s.gateway(httpsListener(s.spare[0], "$OTHER"))
	s.wantCondition("Gateway/edge", "https.ResolvedRefs=False RefNotPermitted")
	s.traffic("steady", "a")
	s.grant("secrets", "Gateway", "Secret")
	s.wantHeld("ReferenceGrant/$OTHER/secrets")
	s.addRoute("good")
}

// A paused trial has not passed, so the search waits for the operator.
func TestSearchWithApprovalStep(t *testing.T) {
	s := running(t)
	s.startProxy("second")
	testkit.Until(t, "two proxies", func() bool { return s.state().Connected == 2 })
	s.setStrategy("1h", wire.StrategyStep{Proxies: 1, Approval: true})
	s.traffic("steady", "a")
	s.stop()
	s.route("good", to("b"))
	s.route("rejected", to("b")+rejectedByEnvoy)
	s.start()
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "paused")
	if got := s.documents("HTTPRoute"); got != "good steady" {
		t.Fatalf("the paused revision has the routes %s", got)
	}
	s.ok(s.api.PromoteRollout(t.Context(), s.fleet, true))
	s.wantCondition("HTTPRoute/rejected", rolloutFailed)
	s.wantResponse("good", "b")
}
