package gateway

import (
	"cmp"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/widen"
)

// An invalid listener, route or match is normally left out, and a less specific one gets its traffic.
// That would bypass its access control, so a protected one keeps its traffic and refuses it.

// attachInvalidRoute attaches a protected route although all of its rules are invalid.
func (b *builder) attachInvalidRoute(r *route) {
	for _, l := range r.skipped {
		r.protected = true
		b.attachToListener(r, l, r.hostnames())
	}
	r.skipped = nil
}

// attachInvalidRoutes attaches the invalid routes that a listener's policy or a raw filter protects.
// Those with a policy of their own are attached already.
func (b *builder) attachInvalidRoutes() {
	unordered := map[*listener]bool{}
	for _, r := range b.routeOrder {
		if r.skipped != nil && (r.hasRawFilter() || slices.ContainsFunc(r.skipped, (*listener).hasProtector)) {
			b.attachInvalidRoute(r)
		}
		if r.protected {
			for _, l := range r.listeners {
				unordered[l] = true
			}
		}
	}
	for l := range unordered {
		for _, routes := range l.routes {
			slices.SortFunc(routes, func(x, y *route) int { return cmp.Compare(x.order, y.order) })
		}
	}
}

func (l *listener) hasProtector() bool { return policySet{l.security}.protector() != nil }

// widenInvalidMatches replaces the matches of a protected route that have an invalid regular expression.
func (b *builder) widenInvalidMatches(r *route) {
	if !slices.ContainsFunc(r.rules, func(x *rule) bool { return x.invalid != nil }) {
		return
	}
	r.widened = r.hasRawFilter() || slices.ContainsFunc(r.listeners, func(l *listener) bool { return r.protector(l) != nil })
	reported := b.problems
	for i, x := range r.rules {
		for j, m := range x.matches {
			if !r.widened || x.invalid == nil || m != nil && !strings.Contains(m.envoy.GetSafeRegex().GetRegex(), matchesNothing) {
				continue
			}
			switch object := r.object.(type) {
			case *gatewayv1.HTTPRoute:
				x.matches[j] = b.httpMatch(x, x.at, widen.HTTP(&object.Spec.Rules[i].Matches[j]))
			case *gatewayv1.GRPCRoute:
				x.matches[j] = b.grpcMatch(x, x.at, widen.GRPC(&object.Spec.Rules[i].Matches[j]))
			}
		}
	}
	b.problems = reported // the original matches have had the same advice
}

// closeHostname keeps the hostname of an invalid listener from a less specific listener, if that one
// would bypass its access control or belongs to a newcomer.
func (b *builder) closeHostname(l *listener) {
	p := b.ports[portOf(l)]
	if l.serves() || p == nil || p.gateway != l.parent.gateway || !sharesPort(l, p.first) {
		return
	}
	wider := p.listenerFor(l.hostname)
	if wider == nil || wider.hostname == l.hostname {
		return
	}
	if l.mayDeny() || wider.parent.namespace != l.parent.namespace && wider.parent.order > l.parent.order {
		p.closed[l.hostname] = l
	}
}

// mayDeny reports whether a listener would keep some requests from its backends.
func (l *listener) mayDeny() bool {
	validation, _ := l.parent.gateway.clientValidation(l.Port)
	// With an invalid namespace selector, the listener's routes are unknown.
	if l.hasProtector() || validation != nil && l.usesTLS() || l.namespaces.from == gatewayv1.NamespacesFromNone ||
		l.client != nil && l.client.access || l.validator != nil {
		return true
	}
	denies := func(x *rule) bool { return x.protection().hasRawFilter || x.protection().blocks }
	for _, routes := range l.routes {
		for _, r := range routes {
			// The controller invalidates the backends of a route whose policy it cannot store.
			if r.protector(l) != nil || r.conditions.failed(resolvedRefs) || slices.ContainsFunc(r.rules, denies) {
				return true
			}
		}
	}
	return false
}
