package manifest

import (
	"slices"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// checkUnsupported returns an error if an unsupported object attaches to an applied one, unless it is an
// EnvoyExtensionPolicy that its targets can do without.
func (l *loader) checkUnsupported(s policyScope, o *object) error {
	err := s.checkPolicy(o)
	if err == nil || o.group != kinds.EnvoyGatewayGroup || !o.is(policyapi.KindExtensionPolicy) {
		return err
	}
	var reason string
	switch {
	case policyapi.MayFailOpen(o.child("spec")):
		reason = "all of its extensions may fail open"
	case o.ignoresPolicy(o) || s.targetsIgnore(o):
		reason = kinds.AnnotationIgnore + " names it"
	default:
		return err
	}
	l.notices = append(l.notices, o.Origin.finding("", "skipped this %s, because %s; its targets are served without it", o.kind, reason))
	return nil
}

// ignoresPolicy reports whether the object's annotation names an EnvoyExtensionPolicy.
func (o *object) ignoresPolicy(policy *object) bool {
	return policyapi.ListsExtensionPolicy(o.annotation(kinds.AnnotationIgnore), policy.namespace, policy.name, o.sharesNamespace(policy))
}

// targetsIgnore reports whether each of a policy's targets is in the input, and ignores the policy.
func (s policyScope) targetsIgnore(policy *object) bool {
	for _, r := range policy.references {
		if r.relation != kinds.AppliesTo || !s.isTarget(policy, r) {
			continue
		}
		targets := slices.DeleteFunc(slices.Clone(s.targets), func(t *object) bool { return !t.mayBeTarget(policy, r) })
		needsPolicy := func(t *object) bool { return !t.ignoresPolicy(policy) }
		if len(targets) == 0 || slices.ContainsFunc(targets, needsPolicy) {
			return false
		}
	}
	return true
}

// mayBeTarget reports whether a policy's reference or selector may mean the object. A kustomization can
// change labels, so a selector then counts for all objects of its kind.
func (o *object) mayBeTarget(policy *object, r reference) bool {
	switch {
	case !o.is(r.kind):
		return false
	case r.selector == nil:
		named := slices.ContainsFunc(o.identities, func(id identity) bool { return id.name == r.name })
		return named && (o.mayBeIn(r.namespace) || r.local && o.sharesNamespace(policy))
	case r.selector["namespaces"] == nil && !o.sharesNamespace(policy):
		return false
	}
	return len(o.identities) > 1 || matchesSelector(o.child("metadata").child("labels"), r.selector)
}

// dropIgnoredPolicies removes the annotation from a route, Gateway or ListenerSet. Nodes would refuse it.
func (o *object) dropIgnoredPolicies() {
	if _, set := o.annotations()[kinds.AnnotationIgnore]; set && o.hasRole(kinds.Parent, kinds.Route) {
		delete(o.annotations(), kinds.AnnotationIgnore)
		o.edited = true
	}
}
