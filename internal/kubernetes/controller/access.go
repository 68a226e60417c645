package controller

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Other objects fall back to their previous version, or to none. For an access policy, that could
// publish its targets, so it falls back to a stub, for whose targets the nodes answer 500. If the
// nodes cannot store even a stub, the routes lose their backends, with the same result.

// closedGroup replaces the group of the backends of such a route.
const closedGroup = "closed." + kinds.OwnGroup

// stub returns an invalid version of a policy that has nothing but its targets in the fleet.
func (v *view) stub(o *object, message string) *object {
	annotations := fields{policyapi.AnnotationInvalid: truncate(message, maxLabelValue)}
	if policyOf(o).settings != nil { // a BackendTrafficPolicy closes its targets only with the annotation
		annotations[policyapi.AnnotationSettings] = "{}"
	}
	return o.withSpec(annotations, fields{"targetRefs": v.targetsOf(o)})
}

// keepOldSections returns an access policy that still targets the rules and listeners that have been
// renamed or removed, while the fleet has them. That change may wait, or be held, after the policy's.
func (v *view) keepOldSections(o *object, previous documents) *object {
	p := policyOf(o)
	refs := slices.Clone(p.Refs())
	for _, ref := range policyOf(previous[o.id]).Refs() {
		id := targetID(o, ref)
		if p.access && ref.SectionName != "" && !slices.Contains(refs, ref) && v.targets[id] != nil &&
			hasSection(previous[id], ref.SectionName) && !hasSection(v.targets[id], ref.SectionName) {
			refs = append(refs, ref)
		}
	}
	if len(refs) == len(p.Refs()) {
		return o
	}
	return o.withTargets(refs)
}

// hasSection reports whether an object, which may be nil, has a rule or listener with a name.
func hasSection(o *object, name string) bool {
	if o == nil {
		return false
	}
	type section struct{ Name string }
	spec := decode[struct {
		Spec struct{ Rules, Listeners []section }
	}](o.document).Spec
	return slices.Contains(slices.Concat(spec.Rules, spec.Listeners), section{name})
}

// addStubs replaces the postponed access policies that are held, or that have a target in the
// selection which their previous version lacks.
func (s *selection) addStubs() {
	for id, current := range s.postponed {
		if !policyOf(current).access {
			continue
		}
		if message, held := s.view.held[id]; held {
			s.documents[id] = s.view.stub(current, message)
			continue
		}
		covered := map[policyapi.TargetRef]bool{}
		if previous := s.documents[id]; policyOf(previous).access {
			for _, ref := range s.view.targetsOf(previous) {
				covered[ref] = true
			}
		}
		isOpen := func(ref policyapi.TargetRef) bool { return !covered[ref] && s.documents[targetID(current, ref)] != nil }
		if slices.ContainsFunc(s.view.targetsOf(current), isOpen) {
			waiting := s.view.stub(current, "the policy is waiting for its rollout")
			waiting.source = nil // its conditions are not those of the policy
			s.documents[id] = waiting
		}
	}
}

// stubHeldPolicies updates the plan if the holds of access policies or of their targets have changed.
func (f *fleet) stubHeldPolicies() {
	held := map[string]string{}
	for id, h := range f.holds.current {
		if policyOf(h.object).access || h.object.kind == kindGateway && changesAccessRules(f.plan.previous[id], h.object) {
			held[id] = h.message
		}
	}
	placeholders := f.placeholders()
	if v := f.plan.view; !maps.Equal(held, v.held) || !placeholders.equal(v.placeholders) {
		v.held, v.placeholders = held, placeholders
		f.setPlan(v, f.plan.gateway, f.plan.previous)
	}
}

// policiesFirst makes sure that the next group of a search changes no route or listener while an
// access policy is left waiting.
func (f *fleet) policiesFirst(group []string, isDone func(id string) bool) []string {
	isTarget := func(id string) bool {
		return f.plan.view.targets[id] != nil || kindOf(id) == kindIngress && !controlsAccess(f.plan.postponed[id])
	}
	hasGuests := slices.ContainsFunc(group, f.plan.isGuest)
	waiting := slices.DeleteFunc(f.plan.changes(), func(id string) bool {
		if f.plan.isGuest(id) && !hasGuests { // it must follow the owner of its host
			return true
		}
		// An Ingress is idle before its Gateway, which would then get the blame for it.
		return isDone(id) || !controlsAccess(f.plan.postponed[id]) || slices.Contains(group, id) ||
			kindOf(id) == kindIngress && slices.Contains(group, f.plan.gateway.id)
	})
	if len(waiting) == 0 || !slices.ContainsFunc(group, isTarget) {
		return group
	}
	waiting = waiting[:min(len(waiting), maxBatch)]
	f.groups = slices.Insert(f.groups, 0, waiting)
	return waiting
}

// refusedStub records that the nodes have refused the stub for a version of a policy.
type refusedStub struct {
	source  string
	message string
	since   time.Time
}

// refuseStubs handles a refused write that had no changes. It returns false if it had no stubs either.
func (f *fleet) refuseStubs(sent []string, message string) (found bool) {
	for _, id := range sent {
		if policyOf(f.plan.documents[id]).invalid == "" || f.plan.view.policies[id] == nil {
			continue
		}
		if f.refusedStubs == nil {
			f.refusedStubs = map[string]refusedStub{}
		}
		f.refusedStubs[id], found = refusedStub{hash(f.plan.view.policies[id].source), message, time.Now()}, true
	}
	return found
}

// policyView returns a view with the policies and Ingresses of a Gateway, which may be nil. It modifies previous.
func (f *fleet) policyView(gateway *object, previous documents) *view {
	v := newView(f.objects)
	v.findPolicies(gateway, previous)
	f.omitUnstorable(v, previous)
	f.findIngresses(v, gateway, previous)
	f.closeExtended(v, previous)
	return v
}

// omitUnstorable keeps the policies that the nodes cannot store out of a view, and closes the routes
// that depend on one for access control, also in their previous versions.
func (f *fleet) omitUnstorable(v *view, previous documents) {
	maps.DeleteFunc(f.refusedStubs, func(id string, r refusedStub) bool {
		return v.policies[id] == nil || hash(v.policies[id].source) != r.source || time.Since(r.since) > retryRefusedAfter
	})
	for id, o := range v.policies {
		if r, refused := f.refusedStubs[id]; refused {
			v.omitted[id] = heldObject{o, hold{reasonRefused, r.message}}
		}
	}
	if len(v.omitted) == 0 {
		return
	}
	for id, route := range v.targets {
		if !isRoute(route.kind) || route.kind == "UDPRoute" {
			continue
		}
		var missing []string
		for _, o := range append(v.policiesFor(route), v.policiesFor(previous[id])...) {
			if v.omitted[o.id].object != nil && policyOf(o).access {
				missing = append(missing, o.id)
			}
		}
		if missing == nil {
			continue
		}
		cause := v.omitted[slices.Min(missing)]
		v.marked[id] = closeRoute(route)
		message := fmt.Sprintf("the route refuses all requests, because %s cannot be applied: %s", cause.object.id, cause.message)
		v.omitted[id] = heldObject{route, hold{cause.reason, message}}
		if previous[id] != nil {
			previous[id] = closeRoute(previous[id])
		}
	}
}

// closeRoute returns a route whose backends and extension filters are invalid. Without the route, a
// less specific one could serve its requests.
func closeRoute(o *object) *object {
	spec := specOf(o)
	for _, ref := range kinds.References(o.kind, spec) {
		if strings.HasPrefix(ref.Field, "backendRef") || ref.Field == "extensionRef" { // a filter can have a direct response
			ref.Value["group"] = closedGroup
		}
	}
	return o.withSpec(nil, spec)
}

// isClosed reports whether an object, which may be nil, is a result of [closeRoute] or [closeRules].
func isClosed(o *object) bool {
	return o != nil && bytes.Contains(o.document, []byte(`"group":"`+closedGroup+`"`))
}

// checkPolicies replaces each access policy that cannot work with its stub.
func (f *fleet) checkPolicies(v *view) {
	for id, o := range v.policies {
		if v.omitted[id].object != nil || !policyOf(o).access {
			continue
		}
		problem := v.problems[id]
		for _, check := range []func(*view, *object) string{f.urlProblem, f.credentialProblem, f.discoveryProblem} {
			if problem == "" {
				problem = check(v, o)
			}
		}
		if problem != "" {
			v.policies[id] = v.stub(o, problem)
		}
	}
}
