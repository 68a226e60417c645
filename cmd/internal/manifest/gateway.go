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

// storedTargets returns the objects that a policy in the input may protect, but that only the fleet
// has. Skipping the policy would leave them unprotected.
func (l *loader) storedTargets(objects []*object) (stored []*object, _ error) {
	needsTargets := func(o *object) bool {
		_, selects := policyScope{}.selector(o)
		return selects != nil || l.Gateway != "" && slices.ContainsFunc(o.references, func(r reference) bool { return r.relation == kinds.AppliesTo })
	}
	if l.FleetDocuments == nil || !slices.ContainsFunc(objects, needsTargets) {
		return nil, nil
	}
	documents, err := l.FleetDocuments()
	if err != nil {
		return nil, fmt.Errorf("read the fleet's documents, which policies may target: %w", err)
	}
	known := idsOf(objects)
	for _, raw := range documents {
		if o := newObject(Document{Raw: raw}); o.is(policyTargetKinds()...) && !known[o.id()] {
			stored = append(stored, o)
		}
	}
	return stored, nil
}

func idsOf(objects []*object) map[string]bool {
	ids := map[string]bool{}
	for _, o := range objects {
		ids[o.id()] = true
	}
	return ids
}

// selectForGateway returns the IDs of the objects that --gateway selects, and the Gateway's part of
// the stored objects.
func (l *loader) selectForGateway(objects, stored []*object) (map[string]bool, []*object, error) {
	gateway, all := gatewayID(l.Gateway), slices.Concat(objects, stored)
	known := idsOf(all)
	attached, _ := selectGateway(all, nil, gateway) // the next call repeats an error
	stored = slices.DeleteFunc(stored, func(o *object) bool { return !attached[o.id()] })
	selected, err := selectGateway(objects, stored, gateway)
	if !known[gateway] { // only its name is known
		id := strings.SplitN(gateway, "/", 3)
		stored = append(stored, &object{kind: id[0], namespace: id[1], name: id[2], identities: []identity{{namespace: id[1], name: id[2]}}})
	}
	targets := slices.Concat(stored, slices.DeleteFunc(slices.Clone(objects), func(o *object) bool { return !selected[o.id()] }))
	for _, o := range objects {
		if selected[o.id()] || !o.isDocument() || l.reportKustomized(o, targets) {
			continue
		}
		i := slices.IndexFunc(o.references, func(r reference) bool {
			return r.relation == kinds.AppliesTo && r.name != "" && r.kind != "Gateway" && !known[r.id()]
		})
		if i >= 0 && o.isAttachedPolicy() {
			l.notices = append(l.notices, o.Origin.finding(o.references[i].path,
				"skipped this %s, because --gateway did not find its target %s; add that to the input", o.kind, o.references[i].id()))
		}
	}
	return selected, stored, err
}

// reportKustomized reports an object that --gateway has not selected, but would select after
// "kustomize build". It returns false for other objects.
func (l *loader) reportKustomized(o *object, targets []*object) bool {
	const format = `--gateway skips this %s, because it attaches to the %s %s only with the namespace, name or labels from a ` +
		`kustomization: use the output of "kustomize build %s" with -f -`
	for _, r := range o.references {
		for _, t := range targets {
			switch dir := o.attachingBuild(r, t); {
			case dir == "":
				continue
			case o.mayControlAccess():
				l.ok(o.errorf(r.path, format, o.kind, t.kind, t.name, wire.ShellWord(dir)))
			default:
				l.warnings = append(l.warnings, o.Origin.finding(r.path, format, o.kind, t.kind, t.name, wire.ShellWord(dir)))
			}
			return true
		}
	}
	return false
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
		func(o *object) bool { return o.is("ListenerSet") && o.refersTo(kinds.AttachesTo, selected) },
		func(o *object) bool {
			return o.hasRole(kinds.Route, kinds.Expanded) && o.refersTo(kinds.AttachesTo, selected)
		},
		func(o *object) bool {
			return o.isAttachedPolicy() && (o.refersTo(kinds.AppliesTo, selected) || o.refersTo(kinds.AppliesTo, storedIDs) || o.selectsOneOf(targets))
		},
		func(o *object) bool {
			return o.is(policyapi.KindBackend, policyapi.KindHTTPRouteFilter) && selected[o.id()]
		},
		func(o *object) bool { return o.is("BackendTLSPolicy") && o.refersTo(kinds.AppliesTo, selected) },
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
				if r.relation == kinds.DependsOn {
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
