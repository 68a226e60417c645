package gateway

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// route is a route of any kind.
type route struct {
	referrer
	identity

	object metav1.Object
	// order is the position in order of precedence.
	order int
	// rules are those of an HTTPRoute or GRPCRoute. The other kinds have only backends.
	rules    []*rule
	backends []weightedBackend
	// services are the Services that the route refers to.
	services []*service
	// conditions apply to all parents.
	conditions conditions
	parents    []routeParent
	// ownProtocol means that a policy replaces the appProtocol of its backends.
	ownProtocol bool
	// dropsPort means that a redirect may have to remove the port from the request's host.
	dropsPort bool
	// listeners are those that the route is attached to.
	listeners []*listener
	// skipped are those that it would be attached to if it were accepted. protected means that it is
	// attached to them nevertheless; see attachInvalidRoute.
	skipped   []*listener
	protected bool
	// widened means that widenInvalidMatches has replaced its invalid matches.
	widened bool
	// policies has the route's own policies for each rule. It is empty if the fleet has none.
	policies []listenerPolicies
	// closedBy has an invalid policy for each listener of closeOnForeignListeners.
	closedBy map[*listener]*policy

	// The generator's notes: branches are those for the listeners of table that have the policies inherited.
	// matches are those for variant. virtualHost is the number of the last one that included the route.
	table       *routeTable
	inherited   listenerPolicies
	branches    [][]branch
	variant     variant
	matches     []compiledMatch
	virtualHost int
}

// routeParent is a parentRef that names a document in the fleet.
type routeParent struct {
	ref        *gatewayv1.ParentReference
	conditions conditions
}

// weightedBackend is a backendRef with a positive weight.
type weightedBackend struct {
	// backend is nil if the reference is invalid. Its share of the traffic then fails.
	backend *backend
	weight  uint32
	// filters are those of the rule followed by those of the backendRef, or nil if it has none.
	filters *filters
}

func (b *builder) newRoute(id string, object metav1.Object) *route {
	r := &route{referrer: referrer{kindOf(id), object.GetNamespace()}, identity: b.identify(id), object: object, order: len(b.routeOrder)}
	r.ownProtocol = b.hasOwnProtocol(id)
	b.status[id], b.routes[id], b.routeOrder = r.status, r, append(b.routeOrder, r)
	return r
}

// appendBackend resolves a backendRef, and appends it unless its weight is 0.
func (b *builder) appendBackend(to []weightedBackend, r *route, at Location, ref gatewayv1.BackendRef, f *filters) []weightedBackend {
	be := b.resolveBackend(r, at, ref.BackendObjectReference)
	if weight := ptr.Deref(ref.Weight, 1); weight > 0 {
		return append(to, weightedBackend{be, uint32(weight), f})
	}
	return to
}

// addBackends resolves the backends of a TLSRoute, TCPRoute or UDPRoute, which has exactly one rule.
func (b *builder) addBackends(r *route, refs []gatewayv1.BackendRef) {
	for i, ref := range refs {
		r.backends = b.appendBackend(r.backends, r, specOf(r.id).item("rules[0].backendRefs", i), ref, nil)
	}
}

// attach attaches a route to the listeners of its parents.
func (b *builder) attach(r *route, refs []gatewayv1.ParentReference, hostnames []gatewayv1.Hostname) {
	var foreign []Problem
	for i := range refs {
		ref, at := &refs[i], specOf(r.id).item("parentRefs", i)
		to := r.resolve(ref.Group, ptr.Deref(ref.Kind, "Gateway"), ref.Namespace, ref.Name)
		p := b.parents[to.id()]
		if p == nil || to.group != gatewayv1.GroupName || p.expanded != nil && r.expanded == nil {
			foreign = append(foreign, Problem{Location: at, Severity: Notice, Detail: b.describeMissingParent(to)})
			continue
		}
		status := routeParent{ref: ref}
		if f := b.attachTo(r, p, ref, hostnames); f != nil {
			b.fail(&status.conditions, accepted, at, f)
		}
		r.parents = append(r.parents, status)
	}
	// A route may also serve Gateways in other fleets, but it needs one parent here.
	switch {
	case r.parents != nil:
		b.problems = append(b.problems, foreign...)
	case foreign != nil:
		b.reportError(foreign[0].Location, failuref(gatewayv1.RouteReasonNoMatchingParent, "%s", foreign[0].Detail))
	default:
		b.reportError(specOf(r.id), failuref(gatewayv1.RouteReasonNoMatchingParent, "parentRefs must name a Gateway or ListenerSet"))
	}
}

// maxListedParents is the number of Gateways or ListenerSets up to which an error suggests them.
const maxListedParents = 3

func (b *builder) describeMissingParent(to target) string {
	if to.group != gatewayv1.GroupName || to.kind != "Gateway" && to.kind != "ListenerSet" {
		return fmt.Sprintf("a parent must be a Gateway or a ListenerSet, not a %s", to.qualifiedKind())
	}
	detail := to.id() + " is not in the fleet"
	// Other parts may have more ListenerSets to list.
	b.isEntangled = b.isEntangled || to.kind == "ListenerSet" && len(b.byKind[to.kind]) <= maxListedParents
	if docs := b.byKind[to.kind]; len(docs) > 0 && len(docs) <= maxListedParents {
		var ids []string
		for _, doc := range docs {
			ids = append(ids, b.identify(doc.ID).id)
		}
		detail += ", which has " + strings.Join(ids, ", ")
	}
	return detail
}

// attachTo attaches a route to every listener that a parentRef selects and that admits the route. If
// there is none, the failure describes the listener that came closest.
func (b *builder) attachTo(r *route, p *parent, ref *gatewayv1.ParentReference, hostnames []gatewayv1.Hostname) *failure {
	if p.gateway == nil {
		return failuref(gatewayv1.RouteReasonNoMatchingParent, "%s is not accepted", p.id)
	}
	var selected, ofKind, allowed *listener
	attached := false
	for _, l := range p.listeners {
		if ptr.Deref(ref.SectionName, l.Name) != l.Name || ptr.Deref(ref.Port, l.Port) != l.Port {
			continue
		}
		if selected = l; !slices.Contains(l.kinds, r.kind) {
			continue
		}
		if ofKind = l; !b.selects(l.namespaces, r.namespace) {
			continue
		}
		allowed, attached = l, b.attachToListener(r, l, hostnames) || attached
		if f := b.followHostnames(r, l, hostnames); f != nil {
			return f
		}
	}
	switch {
	case attached:
		for _, s := range r.services {
			s.gateways[p.gateway] = true
		}
		return nil
	case allowed != nil:
		return failuref(gatewayv1.RouteReasonNoMatchingListenerHostname,
			"none of the route's hostnames matches %s, the hostname of listener %s of %s", allowed.hostname, allowed.Name, p.id)
	case ofKind != nil:
		return failuref(gatewayv1.RouteReasonNotAllowedByListeners,
			"listener %s of %s does not allow routes from namespace %s; see its allowedRoutes.namespaces", ofKind.Name, p.id, r.namespace)
	case selected != nil:
		return failuref(gatewayv1.RouteReasonNotAllowedByListeners,
			"listener %s of %s (protocol %s) does not allow the kind %s", selected.Name, p.id, selected.Protocol, r.kind)
	}
	var names []string
	for _, l := range p.listeners[:min(len(p.listeners), maxNamedListeners)] {
		names = append(names, fmt.Sprintf("%s (port %d)", l.Name, l.Port))
	}
	if more := len(p.listeners) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return failuref(gatewayv1.RouteReasonNoMatchingParent,
		"no listener of %s has this sectionName and port; its listeners are %s", p.id, strings.Join(names, ", "))
}

// attachToListener reports whether the hostnames of a route and a listener intersect. If so, and if
// the route is valid or protected, it attaches the route.
func (b *builder) attachToListener(r *route, l *listener, hostnames []gatewayv1.Hostname) (matched bool) {
	if len(hostnames) == 0 {
		hostnames = []gatewayv1.Hostname{gatewayv1.Hostname(l.hostname)}
	}
	for _, hostname := range hostnames {
		h := string(hostname)
		if _, ok := intersect(h, l.hostname); !ok {
			continue
		}
		if matched = true; b.hostnames > maxAttachments {
			break
		}
		if r.conditions.failed(accepted) && !r.protected {
			r.skipped = append(r.skipped, l)
			break
		}
		if routes := l.routes[h]; len(routes) == 0 || routes[len(routes)-1] != r {
			l.routes[h] = append(routes, r)
			b.hostnames++
		}
		if l.lastAttached != r {
			l.lastAttached, r.listeners = r, append(r.listeners, l)
			if !r.protected {
				l.attachedRoutes++
			}
		}
	}
	return matched
}

// hostnames returns the sorted hostnames for which a listener needs a virtual host or a filter
// chain. Its own hostname is always one of them, so that traffic without a route does not reach a
// less specific listener.
func (l *listener) hostnames() []string {
	out := append(make([]string, 0, 1+len(l.routes)), l.hostname)
	for declared := range l.routes {
		if h, _ := intersect(declared, l.hostname); l.port.listenerFor(h) == l {
			out = append(out, h)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (r *route) status() any {
	out := gatewayv1.RouteStatus{Parents: []gatewayv1.RouteParentStatus{}}
	for _, p := range r.parents {
		c := slices.Concat(p.conditions, r.conditions)
		if c.failed(accepted) {
			c = slices.DeleteFunc(c, isPartiallyInvalid)
		}
		out.Parents = append(out.Parents, gatewayv1.RouteParentStatus{
			ParentRef: *p.ref, ControllerName: controllerName, Conditions: c.complete(accepted, resolvedRefs),
		})
	}
	return out
}
