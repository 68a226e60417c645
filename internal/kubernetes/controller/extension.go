package controller

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// An EnvoyExtensionPolicy may control access, and the nodes cannot store one. So the controller closes
// the rules and Ingresses to which Envoy Gateway would apply it. A stub would not do: a SecurityPolicy
// for the same or a more specific target would replace it.

// scope is a target of a policy: an object, or one of its rules or listeners.
type scope struct{ id, section string }

// listenerOf is a listener with the ID of its Gateway or ListenerSet.
type listenerOf struct {
	parent string
	gatewayv1.Listener
}

// extensions is the part of a [view] for EnvoyExtensionPolicies.
type extensions struct {
	byScope map[scope][]*object
	// listeners caches those of the current and the previous version of a Gateway or ListenerSet.
	listeners map[string][]gatewayv1.Listener
	// closedIngresses has the reasons by ID.
	closedIngresses map[string]string
	exemptions
}

// extendedRoute has the fields of an HTTPRoute or GRPCRoute that decide which policies apply to it.
type extendedRoute struct {
	ParentRefs []gatewayv1.ParentReference
	Hostnames  []string
	Rules      []struct{ Name string }
}

// findExtensions records the policies in some namespaces that have targets in the fleet.
func (v *view) findExtensions(index labelIndex, namespaces map[string]bool) {
	policies := documents{}
	for namespace := range namespaces {
		for _, p := range v.attached(kindExtensionPolicy, namespace) {
			policies[p.id] = p
		}
	}
	x := &v.extensions
	x.byScope = map[scope][]*object{}
	x.listeners = map[string][]gatewayv1.Listener{}
	x.closedIngresses = map[string]string{}
	for _, p := range policies {
		for _, ref := range v.targetsOf(p) {
			s := scope{targetID(p, ref), ref.SectionName}
			x.byScope[s] = append(x.byScope[s], p)
		}
		for id := range v.selectTargets(p, index) {
			x.byScope[scope{id: id}] = append(x.byScope[scope{id: id}], p)
		}
	}
}

// closeExtended closes the routes and Ingresses that need a policy, also in their previous versions.
func (f *fleet) closeExtended(v *view, previous documents) {
	v.extensions.recorded = f.exempted
	if len(v.extensions.byScope) == 0 {
		return
	}
	for id, route := range v.targets {
		if route.kind != "HTTPRoute" && route.kind != "GRPCRoute" {
			continue
		}
		if rules, needed := v.extendedRules(route, route, previous); rules != nil {
			v.marked[id] = closeRules(cmp.Or(v.marked[id], route), rules)
			v.omitted[id] = heldObject{route, hold{reasonUnsupportedPolicy, describeExtensions(needed)}}
		}
		if old := previous[id]; old != nil {
			if rules, _ := v.extendedRules(route, old, previous); rules != nil {
				previous[id] = closeRules(old, rules)
			}
		}
	}
	f.closeExtendedIngresses(v, previous)
}

// closeExtendedIngresses records the Ingresses that need a policy of one of their listeners.
func (f *fleet) closeExtendedIngresses(v *view, previous documents) {
	if len(v.ingresses) == 0 {
		return
	}
	gateway := v.ingressGateway
	specific := v.specificListeners(previous)
	for id, o := range v.ingresses {
		needed := documents{}
		for _, l := range f.ingressGateway.listeners {
			scopes := v.listenerScopes(listenerOf{gateway.id, l}, previous)
			maps.Copy(needed, v.neededExtensions(o, previous[id], scopes))
		}
		hosts := append(ingressOf(o).hosts(), ingressOf(previous[id]).hosts()...)
		// The nodes never serve an Ingress on the listener of a third namespace.
		for _, namespace := range slices.Compact([]string{gateway.Namespace, o.Namespace}) {
			for _, l := range specific[namespace] {
				if slices.ContainsFunc(hosts, func(host string) bool { return coversHostname(string(*l.Hostname), host) }) {
					maps.Copy(needed, v.neededExtensions(o, previous[id], v.listenerScopes(l, previous)))
				}
			}
		}
		if len(needed) > 0 {
			v.extensions.closedIngresses[id] = describeExtensions(needed)
		}
	}
}

// specificListeners returns, by namespace, the listeners that have a hostname and share a port with
// a hostless one of the Gateway. They serve the Ingresses for that hostname with their own policies.
func (v *view) specificListeners(previous documents) map[string][]listenerOf {
	found := map[string][]listenerOf{}
	for id, parent := range v.targets {
		if !hasListeners(parent.kind) {
			continue
		}
		for _, l := range v.listenersOf(id, previous) {
			if l.Hostname != nil && servesHTTP(l) && v.hostlessScopes(v.ingressGateway.id, l, previous) != nil {
				found[parent.Namespace] = append(found[parent.Namespace], listenerOf{id, l})
			}
		}
	}
	return found
}

// hostlessScopes returns a Gateway's listeners without a hostname that have the port and protocol of l.
func (v *view) hostlessScopes(gateway string, l gatewayv1.Listener, previous documents) (found []scope) {
	for _, other := range v.listenersOf(gateway, previous) {
		if other.Hostname == nil && other.Port == l.Port && other.Protocol == l.Protocol {
			found = append(found, scope{gateway, string(other.Name)})
		}
	}
	return found
}

func describeExtensions(needed documents) string {
	return fmt.Sprintf("requests that need %s are refused, because that kind is not supported; to serve them without it, "+
		"list its name in the annotation %s", summarize(slices.Collect(maps.Keys(needed))), kinds.AnnotationIgnore)
}

// needsExtensions reports whether some documents have a route or an Ingress that is closed for a policy.
func needsExtensions(docs documents) bool {
	for _, o := range docs {
		// Both the filter of [closeRules] and the reason of [describeExtensions] name the kind.
		hasClosedRule := isClosed(o) && bytes.Contains(o.document, []byte(kindExtensionPolicy))
		if hasClosedRule || strings.Contains(ingressOf(o).Annotations[policyapi.AnnotationInvalid], kindExtensionPolicy) {
			return true
		}
	}
	return false
}

// extendedRules returns the indexes of the rules that need policies in a version of a route, and those
// policies. A rule is closed on all of its listeners if one of them needs a policy.
func (v *view) extendedRules(route, version *object, previous documents) (rules []int, needed documents) {
	spec := extendedRouteOf(version)
	// The edit that names a rule may be held, so a new name can stand for any rule of the previous version.
	var added []string
	if version != route {
		for _, rule := range extendedRouteOf(route).Rules {
			if !slices.Contains(spec.Rules, rule) {
				added = append(added, rule.Name)
			}
		}
	}
	var inherited [][]scope
	for _, l := range v.listenersFor(route, spec, previous) {
		inherited = append(inherited, v.listenerScopes(l, previous))
	}
	needed = documents{}
	for i, rule := range spec.Rules {
		closed := false
		for _, name := range append([]string{rule.Name}, added...) {
			for _, ofListener := range inherited {
				scopes := append([]scope{{route.id, name}, {id: route.id}}, ofListener...)
				found := v.neededExtensions(route, previous[route.id], scopes)
				maps.Copy(needed, found)
				closed = closed || len(found) > 0
			}
		}
		if closed {
			rules = append(rules, i)
		}
	}
	return rules, needed
}

func extendedRouteOf(o *object) extendedRoute {
	return decode[struct{ Spec extendedRoute }](o.document).Spec
}

// listenersFor returns the listeners to which a route may attach, or else an empty one.
func (v *view) listenersFor(route *object, spec extendedRoute, previous documents) (found []listenerOf) {
	for _, ref := range spec.ParentRefs {
		id := parentID(route.Namespace, ref)
		for _, l := range v.listenersOf(id, previous) {
			selected := ptr.Deref(ref.SectionName, l.Name) == l.Name && ptr.Deref(ref.Port, l.Port) == l.Port
			if selected && servesHTTP(l) && sharesHostname(l, spec.Hostnames) {
				found = append(found, listenerOf{id, l})
			}
		}
	}
	if found == nil {
		return []listenerOf{{}}
	}
	return found
}

func servesHTTP(l gatewayv1.Listener) bool {
	return l.Protocol == gatewayv1.HTTPProtocolType || l.Protocol == gatewayv1.HTTPSProtocolType
}

func (v *view) listenersOf(id string, previous documents) []gatewayv1.Listener {
	type parent struct {
		Spec struct{ Listeners []gatewayv1.Listener }
	}
	listeners, known := v.extensions.listeners[id]
	if known || v.targets[id] == nil {
		return listeners
	}
	listeners = decode[parent](v.targets[id].document).Spec.Listeners
	if old := previous[id]; old != nil && !same(old, v.targets[id]) {
		listeners = append(listeners, decode[parent](old.document).Spec.Listeners...)
	}
	v.extensions.listeners[id] = listeners
	return listeners
}

// sharesHostname reports whether some name matches both a listener and the hostnames of a route.
func sharesHostname(l gatewayv1.Listener, hostnames []string) bool {
	own := string(ptr.Deref(l.Hostname, "*"))
	overlaps := func(name string) bool { return coversHostname(own, name) || coversHostname(name, own) }
	return len(hostnames) == 0 || slices.ContainsFunc(hostnames, overlaps)
}

func coversHostname(pattern, name string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == name || wildcard && strings.HasSuffix(name, suffix)
}

// listenerScopes returns where the policies of a listener can be, with the most specific first. As on
// the nodes, a converted ListenerSet inherits from the Gateway's HTTPS listener, which it replaces.
func (v *view) listenerScopes(l listenerOf, previous documents) []scope {
	scopes := []scope{{l.parent, string(l.Name)}, {id: l.parent}}
	owner := v.targets[l.parent]
	if owner == nil {
		return scopes
	}
	for _, gateway := range owner.parents {
		if l.Protocol == gatewayv1.HTTPSProtocolType && isConvertedSet(owner, previous[owner.id]) {
			scopes = append(scopes, v.hostlessScopes(gateway, l.Listener, previous)...)
		}
		scopes = append(scopes, scope{id: gateway})
	}
	return scopes
}

// isConvertedSet reports whether an object is a ListenerSet from "ingress convert", now or in its
// previous version, which may be nil.
func isConvertedSet(o, old *object) bool {
	if o.kind != kindListenerSet {
		return false
	}
	if o.Labels[kinds.LabelConverted] == "true" {
		return true
	}
	return old != nil && !same(old, o) && metadataOf(old).Labels[kinds.LabelConverted] == "true"
}

// neededExtensions returns the policies without which a route or Ingress must not be served. served is its
// previous version, or nil. As in Envoy Gateway, the most specific policy replaces the others unless it merges.
func (v *view) neededExtensions(o, served *object, scopes []scope) documents {
	needed := documents{}
	// An invalid selector matches everything, which must not let its policy replace others.
	inherits := func(p *object) bool { return policyOf(p).merges || v.problems[p.id] != "" }
	for _, s := range scopes {
		policies := v.extensions.byScope[s]
		for _, p := range policies {
			isOptional := policyOf(p).failsOpen || v.isIgnored(p, o, scopes)
			if !isOptional && !v.extensions.exempts(p, o, served) {
				needed[p.id] = p
			}
		}
		if len(policies) > 0 && !slices.ContainsFunc(policies, inherits) {
			break
		}
	}
	return needed
}

// isIgnored reports whether a policy is named in its own annotation, in that of a route or Ingress, or in that
// of a parent among the scopes. A parent has routes from many namespaces, whose policies may have equal names.
func (v *view) isIgnored(p, o *object, scopes []scope) bool {
	lists := func(annotations map[string]string, byName bool) bool {
		return policyapi.ListsExtensionPolicy(annotations[kinds.AnnotationIgnore], p.Namespace, p.Name, byName)
	}
	if lists(p.Annotations, true) || lists(o.Annotations, true) || lists(ingressOf(o).Annotations, true) {
		return true
	}
	return slices.ContainsFunc(scopes, func(s scope) bool {
		parent := v.targets[s.id]
		return parent != nil && lists(parent.Annotations, parent.Namespace == p.Namespace)
	})
}

// closeRules returns a route in which some rules have only an unresolved filter. That makes their requests
// fail, including redirects, and the nodes treat such rules as protected.
func closeRules(o *object, indexes []int) *object {
	spec := specOf(o)
	rules, _ := spec["rules"].([]any)
	for _, i := range indexes {
		if rule, ok := rules[i].(fields); ok {
			rule["filters"] = []any{fields{
				"type": "ExtensionRef", "extensionRef": fields{"group": closedGroup, "kind": kindExtensionPolicy, "name": "unsupported"},
			}}
		}
	}
	return o.withSpec(nil, spec)
}
