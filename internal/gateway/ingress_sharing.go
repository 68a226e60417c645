package gateway

import (
	"regexp"
	"slices"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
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
		switch winner := l.port.listenerFor(string(hostname)); {
		case r.expanded != nil && !l.serves() && winner == nil:
			b.advise(Warning, specOf(r.id), "the listener %s of %s does not serve; see the Gateway's status", l.Name, l.parent.id)
		case winner == nil || winner == l:
		case r.expanded == nil && winner.standsInFor() != l, r.expanded != nil && winner.parent.expanded != nil:
		case winner.Protocol == l.Protocol && b.selects(winner.namespaces, r.namespace) &&
			// The policies of a third namespace could remove the route's protection. None can target an expanded listener.
			(winner.parent.expanded != nil || winner.parent.namespace == r.namespace || winner.parent.namespace == l.parent.namespace):
			b.attachToListener(r, winner, hostnames[i:i+1])
		case r.expanded != nil:
			return failuref(gatewayv1.RouteReasonNotAllowedByListeners,
				"the listener %s of %s serves %s, but belongs to another namespace or does not allow HTTPRoutes from namespace %s",
				winner.Name, winner.parent.id, hostname, r.namespace)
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
