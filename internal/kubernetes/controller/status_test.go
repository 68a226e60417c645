package controller

import (
	"fmt"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func summary(conditions []metav1.Condition) string {
	var all []string
	for _, c := range conditions {
		all = append(all, c.Type+"="+string(c.Status))
	}
	return strings.Join(all, " ")
}

func TestConditionsOfOtherControllersAreKept(t *testing.T) {
	var existing []metav1.Condition
	for _, typ := range []string{"DNSReady", "PartiallyInvalid", accepted, "example.com/Audited"} {
		existing = append(existing, metav1.Condition{Type: typ, Status: metav1.ConditionTrue})
	}
	got := summary(mergeConditions(existing, []metav1.Condition{falseCondition(accepted, "Invalid", "")}, 1))
	if want := "DNSReady=True Accepted=False example.com/Audited=True"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStatusOfListenerSetWithoutGateway(t *testing.T) {
	for name, c := range map[string]struct{ manager, parent, want string }{
		"its Gateway is gone":             {component, "deleted", "Accepted=False Programmed=False"},
		"another controller has reported": {"other", "deleted", "Accepted=True"},
		"its Gateway has another class":   {component, "edge", "Accepted=True"},
	} {
		l := &leader{Controller: &Controller{objects: newCache(t, testGateway)}}
		o := put(t, l.objects, "ListenerSet/infra/more metadata: {managedFields: [{manager: "+c.manager+"}]}, spec: {parentRef: {name: "+c.parent+"}}")
		status := gatewayv1.ListenerSetStatus{Conditions: []metav1.Condition{{Type: accepted, Status: metav1.ConditionTrue}}}
		if l.listenerSetStatus(o, &status); summary(status.Conditions) != c.want {
			t.Errorf("%s: got %s, want %s", name, summary(status.Conditions), c.want)
		}
	}
}

// The API server would refuse the whole status, and with it the updates of the existing entries.
func TestRouteStatusStaysWithinLimit(t *testing.T) {
	all := newCache(t, "GatewayClass/ecp spec: {controllerName: example.com/own}", "Gateway/infra/edge spec: {gatewayClassName: ecp}")
	route := put(t, all, "HTTPRoute/infra/web spec: {parentRefs: [{name: edge, port: 80}, {name: edge, port: 81}]}")
	l := &leader{Controller: &Controller{Config: Config{Name: "example.com/own"}, objects: all}, fleets: map[string]*fleet{}}
	held := heldObject{route, hold{reasonRefused, "over quota"}}
	l.track("infra.edge").reporter.report.Store(&report{outcome: outcome{holds: map[string]heldObject{route.id: held}}})
	status := gatewayv1.RouteStatus{Parents: make([]gatewayv1.RouteParentStatus, maxParents-1)}
	l.routeStatus(route, &status)
	if got := fmt.Sprint(len(status.Parents), " ", summary(status.Parents[len(status.Parents)-1].Conditions)); got != "32 Accepted=False" {
		t.Errorf("got %s, want 32 entries, of which the last is the controller's", got)
	}
}

// The report is the first of its term, so no earlier one has the route.
func TestRolledBackRouteIsNotAcceptedWhileItWaits(t *testing.T) {
	all := newCache(t, "GatewayClass/ecp spec: {controllerName: example.com/own}", "Gateway/infra/edge spec: {gatewayClassName: ecp}")
	route := put(t, all, "HTTPRoute/infra/web metadata: {generation: 2}, spec: {parentRefs: [{name: edge}]}")
	l := &leader{Controller: &Controller{Config: Config{Name: "example.com/own"}, objects: all}, fleets: map[string]*fleet{}}
	l.statusQueue = &queue{TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedItemBasedRateLimiter[string]())}
	t.Cleanup(l.statusQueue.ShutDown)
	f := l.track("infra.edge")
	f.searching, f.plan = true, &plan{selection: &selection{postponed: documents{route.id: route}, view: newView(all)}}
	f.reporter.outcome.Store(f.outcome(progress{}))
	if err := l.syncReport(t.Context(), f.name); err != nil || l.statusQueue.Len() != 1 {
		t.Errorf("got %v and %d queued objects, want the route", err, l.statusQueue.Len())
	}
	for generation, want := range map[int64]string{1: "Accepted=True", 2: "Accepted=False"} {
		status := gatewayv1.RouteStatus{Parents: []gatewayv1.RouteParentStatus{{
			ParentRef: gatewayv1.ParentReference{Name: "edge"}, ControllerName: "example.com/own",
			Conditions: []metav1.Condition{{Type: accepted, Status: metav1.ConditionTrue, ObservedGeneration: generation}},
		}}}
		if l.routeStatus(route, &status); summary(status.Parents[0].Conditions) != want {
			t.Errorf("after generation %d was accepted: got %s, want %s", generation, summary(status.Parents[0].Conditions), want)
		}
	}
}
