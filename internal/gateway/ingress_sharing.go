package gateway

import (
	"regexp"
	"slices"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
)

// A host can have both Ingresses and stored routes or listeners. Neither may bypass the other's policies.

// followHostnames attaches a route of a listener for Ingresses to the more specific listeners that serve its
// hostnames. Users cannot do that themselves, and a stored route would lose its requests, with their access
// control, as soon as an Ingress has a certificate for its host.
func (b *builder) followHostnames(r *route, l *listener, hostnames []gatewayv1.Hostname) *failure {
	gw := l.parent.gateway
	servesIngresses := gw.ingresses != nil && (l == gw.ingresses.http || l == gw.ingresses.https)
	if l.port == nil || !servesIngresses && l != gw.defaultHTTPS(l.Port) {
		return nil
	}
	for i, hostname := range hostnames {
		winner := l.port.listenerFor(string(hostname))
		if winner == nil && r.expanded != nil && !l.serves() {
			b.advise(Warning, specOf(r.id), "the listener %s of %s does not serve; see the Gateway's status", l.Name, l.parent.id)
		}
		if winner == nil || winner == l {
			continue
		}
		// A stored route follows to the listeners of Ingresses, and the route of an Ingress to stored ones.
		follows := winner.standsInFor() == l
		if r.expanded != nil {
			follows = winner.parent.expanded == nil
		}
		allowed := winner.Protocol == l.Protocol && b.selects(winner.namespaces, r.namespace)
		// The policies of a third namespace could remove the route's protection. For a stored route,
		// closeOnForeignListeners prevents that.
		safe := r.expanded == nil || !winner.isForeignTo(r)
		switch {
		case !follows:
		case allowed && safe:
			b.attachToListener(r, winner, hostnames[i:i+1])
		case r.expanded != nil:
			return failuref(gatewayv1.RouteReasonNotAllowedByListeners,
				"the listener %s of %s serves %s, but belongs to another namespace or does not allow HTTPRoutes from namespace %s",
				winner.Name, winner.parent.id, hostname, r.namespace)
		}
	}
	return nil
}

// isForeignTo reports whether a listener belongs neither to the namespace of a route nor to the Gateway's.
func (l *listener) isForeignTo(r *route) bool {
	return l.parent.namespace != r.namespace && l.parent.namespace != l.parent.gateway.namespace
}

// hasParent reports whether a route names a ListenerSet in another namespace.
func (r *route) hasParent(set *parent) bool {
	return slices.ContainsFunc(r.parents, func(p routeParent) bool {
		return set.id == wire.DocumentID(string(ptr.Deref(p.ref.Kind, "")), string(ptr.Deref(p.ref.Namespace, "")), string(p.ref.Name))
	})
}

// closeOnForeignListeners closes a route on each converted listener that it has followed its hostname to,
// if that listener's own policies would replace its protection. Anyone can label a ListenerSet as
// converted. Leaving the route out instead would give its paths to the open routes there.
func (b *builder) closeOnForeignListeners(r *route) {
	for _, l := range r.listeners {
		https := l.standsInFor()
		if https == nil || !l.isForeignTo(r) || r.hasParent(l.parent) {
			continue
		}
		cause := replacingPolicy(r, https, l)
		if cause == nil {
			continue
		}
		closed := *cause
		closed.access = true
		closed.invalid = "it would replace the protection of " + r.id
		if r.closedBy == nil {
			r.closedBy = map[*listener]*policy{}
		}
		r.closedBy[l] = &closed
		b.reportError(specOf(r.id), failuref("Conflicted", "the route responds with 500 on %s, where %s would replace the policies of "+
			"the listener %s; remove that policy, or accept it by adding the ListenerSet to parentRefs", l.parent.id, cause.id, https.Name))
	}
}

// replacingPolicy returns a policy of a converted listener that would change the access control that a
// route has on the HTTPS listener, or nil. A ClientTrafficPolicy can change the client's address.
func replacingPolicy(r *route, https, converted *listener) *policy {
	for rule := range r.policies {
		before, after := policiesOf(https, r, rule), policiesOf(converted, r, rule)
		isProtected := before.protector() != nil
		if isProtected && !slices.Equal(before[:2], after[:2]) {
			return converted.security
		}
		if (isProtected || https.validator != nil) && converted.client != https.client {
			return converted.client
		}
	}
	return nil
}

// closeOutrankingPaths closes the open paths of Ingresses that take the prefix of a protected HTTPRoute in
// their namespace. Users cannot see that a path has become a regular expression, which outranks every prefix.
func (b *builder) closeOutrankingPaths() {
	if b.expanded == nil {
		return
	}
	type protected struct {
		route  *route
		prefix string
	}
	for _, a := range b.attachments(func(a attachment) bool { return len(a.routes()) > 1 }) {
		var prefixes []protected
		for _, r := range a.routes() {
			for i := 0; r.expanded == nil && i < len(r.rules); i++ {
				for _, m := range r.rules[i].matches {
					if m != nil && m.envoy.GetPathSeparatedPrefix() != "" && policiesOf(a.listener, r, i).protector() != nil {
						prefixes = append(prefixes, protected{r, m.envoy.GetPathSeparatedPrefix()})
					}
				}
			}
		}
		for _, r := range a.routes() {
			for i := 0; prefixes != nil && r.expanded != nil && r.protector(a.listener) == nil && i < len(r.rules); i++ {
				x := r.rules[i]
				if x.invalid != nil || len(x.backends) == 0 || x.matches[0].rank[0] != rankRegex {
					continue
				}
				re, err := regexp.Compile("^(?:" + x.matches[0].envoy.GetSafeRegex().GetRegex() + ")$")
				taken := func(p protected) bool {
					return p.route.namespace == r.namespace && (err != nil || re.MatchString(p.prefix))
				}
				if n := slices.IndexFunc(prefixes, taken); n >= 0 {
					x.backends = nil
					b.fail(&r.conditions, accepted, x.at, failuref("Conflicted", "this path would take requests from %s, without its SecurityPolicy; "+
						"serve the whole host with Ingresses, or with HTTPRoutes", prefixes[n].route.id))
				}
			}
		}
	}
}
