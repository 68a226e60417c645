package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// gatewayID returns the ID for the value of --gateway, which is NAMESPACE/NAME or NAME.
func gatewayID(flag string) string {
	namespace, name, qualified := strings.Cut(flag, "/")
	if !qualified {
		namespace, name = "", flag
	}
	return wire.DocumentID("Gateway", namespace, name)
}

// selectForGateway returns the IDs of the objects that --gateway selects. A policy's target may be
// in the fleet instead of the input; skipping the policy would leave that target unprotected.
func (l *loader) selectForGateway(objects []*object) (map[string]bool, error) {
	gateway, known := gatewayID(l.Gateway), map[string]bool{}
	for _, o := range objects {
		known[o.id()] = true
	}
	var stored []*object
	if l.FleetDocuments != nil && slices.ContainsFunc(objects, (*object).isAttachedPolicy) {
		documents, err := l.FleetDocuments()
		if err != nil {
			return nil, fmt.Errorf("--gateway: read the fleet's routes, which policies may target: %w", err)
		}
		for _, raw := range documents {
			if o := newObject(Document{Raw: raw}); o.hasRole(kinds.Parent, kinds.Route) && !known[o.id()] {
				stored, known[o.id()] = append(stored, o), true
			}
		}
		attached, _ := selectGateway(slices.Concat(objects, stored), nil, gateway) // the next call repeats an error
		stored = slices.DeleteFunc(stored, func(o *object) bool { return !attached[o.id()] })
	}
	selected, err := selectGateway(objects, stored, gateway)
	for _, o := range objects {
		i := slices.IndexFunc(o.references, func(r reference) bool {
			return r.relation == appliesTo && r.name != "" && r.kind != "Gateway" && !known[r.id()]
		})
		if i >= 0 && o.isAttachedPolicy() && !selected[o.id()] {
			l.notices = append(l.notices, o.Origin.finding(o.references[i].path,
				"skipped this %s, because --gateway did not find its target %s; add that to the input", o.kind, o.references[i].id()))
		}
	}
	return selected, err
}

// selectGateway returns the IDs of a Gateway, its ListenerSets, their routes, their policies, and
// everything that those need.
// The Gateway itself may be missing from the input, since the fleet may have it already. stored are
// the Gateway's ListenerSets and routes that only the fleet has; their policies are selected too.
func selectGateway(objects, stored []*object, gateway string) (map[string]bool, error) {
	selected := map[string]bool{gateway: true}
	namespaces, granting := map[string]bool{}, map[string]bool{}
	targets, storedIDs := map[string][]*object{}, map[string]bool{} // targets are by namespace
	for _, o := range stored {
		targets[o.namespace], storedIDs[o.id()] = append(targets[o.namespace], o), true
	}
	for _, matches := range []func(*object) bool{ // each step depends on the previous ones
		func(o *object) bool { return o.id() == gateway },
		func(o *object) bool { return o.is("ListenerSet") && o.refersTo(attachesTo, selected) },
		func(o *object) bool { return o.hasRole(kinds.Route) && o.refersTo(attachesTo, selected) },
		func(o *object) bool {
			return o.isAttachedPolicy() && (o.refersTo(appliesTo, selected) || o.refersTo(appliesTo, storedIDs) || o.selectsOneOf(targets))
		},
		func(o *object) bool {
			return o.is(policyapi.KindBackend, policyapi.KindHTTPRouteFilter) && selected[o.id()]
		},
		func(o *object) bool { return o.is("BackendTLSPolicy") && o.refersTo(appliesTo, selected) },
		func(o *object) bool { return o.is("ReferenceGrant") && granting[o.namespace] },
		func(o *object) bool { return o.is("Namespace") && namespaces[o.name] },
	} {
		for _, o := range objects {
			if !matches(o) {
				continue
			}
			selected[o.id()] = true
			if o.hasRole(kinds.Parent, kinds.Route) {
				targets[o.namespace] = append(targets[o.namespace], o)
			}
			if !o.is("Namespace") {
				namespaces[o.namespace] = true
			}
			for _, r := range o.references {
				if r.relation == dependsOn {
					selected[r.id()] = true
					granting[r.namespace] = granting[r.namespace] || r.namespace != o.namespace
				}
			}
		}
	}
	if len(namespaces) == 0 {
		return nil, errNoGateway(objects, gateway)
	}
	return selected, nil
}

// isAttachedPolicy reports whether the object is a supported policy for Gateways, ListenerSets or routes.
func (o *object) isAttachedPolicy() bool {
	return o.hasRole(kinds.Policy) && o.group == kinds.EnvoyGatewayGroup
}

// selectsOneOf reports whether a policy's selectors match an object in its namespace.
func (o *object) selectsOneOf(byNamespace map[string][]*object) bool {
	return slices.ContainsFunc(o.references, func(r reference) bool {
		candidates := slices.DeleteFunc(slices.Clone(byNamespace[o.namespace]), func(t *object) bool { return !t.is(r.kind) })
		matches := func(t *object) bool { return matchesSelector(t.child("metadata").child("labels"), r.selector) }
		return r.selector != nil && slices.ContainsFunc(candidates, matches)
	})
}

// matchesSelector lets an unknown operator match, so that the API reports it.
func matchesSelector(labels, selector fields) bool {
	for _, item := range selector.list("matchExpressions") {
		e := asFields(item)
		value, exists := labels[e.text("key")]
		listed := exists && slices.ContainsFunc(e.list("values"), func(v any) bool { return fmt.Sprint(v) == fmt.Sprint(value) })
		fails := map[string]bool{"In": !listed, "NotIn": listed, "Exists": !exists, "DoesNotExist": exists}
		if fails[e.text("operator")] {
			return false
		}
	}
	return isSubset(selector.child("matchLabels"), labels)
}

func errNoGateway(objects []*object, gateway string) error {
	var names []string
	for _, o := range objects {
		if o.is("Gateway") {
			names = append(names, o.namespace+"/"+o.name)
		}
	}
	return fmt.Errorf("--gateway: the input has neither the Gateway %s nor a route for it; Gateways in the input: %s",
		strings.TrimPrefix(gateway, "Gateway/"), cmp.Or(strings.Join(slices.Compact(names), ", "), "none"))
}
