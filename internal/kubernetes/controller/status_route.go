package controller

import (
	"bytes"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// routeStatus updates this controller's entries in place, so that their order is stable.
func (l *leader) routeStatus(o *object, status *gatewayv1.RouteStatus) {
	refs := decode[struct{ Spec gatewayv1.CommonRouteSpec }](o.document).Spec.ParentRefs
	ownEntryFor := func(ref gatewayv1.ParentReference) func(gatewayv1.RouteParentStatus) bool {
		return func(p gatewayv1.RouteParentStatus) bool {
			return string(p.ControllerName) == l.Name && reflect.DeepEqual(p.ParentRef, ref)
		}
	}
	refs = slices.DeleteFunc(refs, func(ref gatewayv1.ParentReference) bool { return l.reportOn(parentID(o.Namespace, ref)) == nil })
	status.Parents = slices.DeleteFunc(status.Parents, func(p gatewayv1.RouteParentStatus) bool {
		return string(p.ControllerName) == l.Name && !slices.ContainsFunc(refs, func(ref gatewayv1.ParentReference) bool { return ownEntryFor(ref)(p) })
	})
	for _, ref := range refs {
		r := l.reportOn(parentID(o.Namespace, ref))
		if r == nil {
			continue
		}
		i := slices.IndexFunc(status.Parents, ownEntryFor(ref))
		var existing []metav1.Condition
		if i >= 0 {
			existing = status.Parents[i].Conditions
		}
		wanted := r.routeConditions(o, ref, existing)
		if wanted == nil {
			continue
		}
		if i < 0 {
			if i = len(status.Parents); i >= maxParents {
				continue
			}
			status.Parents = append(status.Parents, gatewayv1.RouteParentStatus{ParentRef: ref, ControllerName: gatewayv1.GatewayController(l.Name)})
		}
		status.Parents[i].Conditions = mergeConditions(existing, l.withIgnoredPolicies(o, wanted), o.Generation)
	}
}

// routeConditions returns a route's conditions for one parent, or nil to keep the existing ones. A
// route stays accepted while any version of it is served, or external-dns would delete its records.
func (r *report) routeConditions(o *object, ref gatewayv1.ParentReference, existing []metav1.Condition) []metav1.Condition {
	computed, held, ok := r.about(o)
	var lastAccepted int64
	if c := meta.FindStatusCondition(existing, accepted); c != nil && c.Status == metav1.ConditionTrue {
		lastAccepted = c.ObservedGeneration
	}
	if waiting := r.searched[o.id]; !ok && lastAccepted == o.Generation && waiting != nil && bytes.Equal(waiting.source, o.source) {
		held, ok = &hold{string(gatewayv1.RouteReasonPending), "this version was rolled back with other changes, and is tried again"}, true
	}
	served := r.documents[o.id]
	if !ok || served != nil && computed == nil {
		return nil
	}
	var conditions []metav1.Condition
	for _, p := range decode[gatewayv1.RouteStatus](computed).Parents {
		// The version that is served may name another listener of the parent.
		sameParent := parentID(o.Namespace, p.ParentRef) == parentID(o.Namespace, ref)
		if reflect.DeepEqual(p.ParentRef, ref) ||
			held != nil && conditions == nil && sameParent && meta.IsStatusConditionTrue(p.Conditions, accepted) {
			conditions = p.Conditions
		}
	}
	switch {
	case held == nil:
		return conditions
	case !meta.IsStatusConditionTrue(conditions, accepted):
		return []metav1.Condition{held.condition()}
	case isClosed(served):
		meta.SetStatusCondition(&conditions, falseCondition(resolvedRefs, held.reason, held.message))
		return conditions
	}
	// Documents have no generation, so only the status knows which one is served.
	if lastAccepted == 0 || lastAccepted >= o.Generation {
		lastAccepted = max(o.Generation-1, 1)
	}
	for i := range conditions {
		conditions[i].ObservedGeneration = lastAccepted
	}
	meta.SetStatusCondition(&conditions, metav1.Condition{
		Type: partiallyInvalid, Status: metav1.ConditionTrue, Reason: held.reason, Message: "Fall Back: " + held.message,
	})
	return conditions
}
