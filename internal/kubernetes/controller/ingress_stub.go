package controller

import (
	"cmp"
	"maps"
	"regexp"
	"slices"

	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// An Ingress with access annotations is its own access policy, so neither its previous version nor its
// absence is safe while it is held. A stub takes its place, and is handled like a placeholder.

// maxStubPaths is the number of paths in a stub, counting each alias. With more, it closes whole hosts.
const maxStubPaths = 256

// harmlessPath matches the paths that cannot be the cause of a failure, even as regular expressions.
var harmlessPath = regexp.MustCompile(`^(/[-\w./~]{0,127})?$`)

// stubMessage says why a postponed object needs the stub of an Ingress, or returns "".
func (f *fleet) stubMessage(o *object) string {
	h, served := f.holds.current[o.id], f.plan.previous[o.id]
	switch {
	case !ingressOf(o).Protected:
		return ""
	case h.object != nil:
		return "its paths are closed, because this version is held: " + h.message
	case f.searching && served != nil && !ingressOf(served).Protected: // a search can take hours
		return "its paths are closed, because this version waits for its rollout"
	}
	return ""
}

// ingressStub returns a blocked Ingress with the paths of a held one and of its served version, which
// may be nil. It has no backends and no new certificates. If it is wide, or if a path could be what has
// failed, it closes its whole hosts instead, as an unusable regular expression does.
func ingressStub(o, served *object, wide bool, message string) *object {
	type claim struct{ path, pathType string }
	claims, merged := map[string]map[claim]bool{}, ingress.References{HostWide: wide}
	for _, version := range []*object{o, served} {
		in := ingressOf(version)
		if version == nil || in.Canary { // the paths of a canary are another Ingress's
			continue
		}
		merged.Aliases = append(merged.Aliases, in.Aliases...)
		merged.HostWide, merged.Regex = merged.HostWide || in.HostWide, merged.Regex || in.Regex
		rules := in.Spec.Rules
		if len(rules) == 0 {
			rules = make([]ingress.Rule, 1)
			rules[0].HTTP.Paths = []ingress.Path{{Path: "/", PathType: "Prefix"}}
		}
		for _, rule := range rules {
			if claims[rule.Host] == nil {
				claims[rule.Host] = map[claim]bool{}
			}
			for _, p := range rule.HTTP.Paths {
				if harmlessPath.MatchString(p.Path) {
					claims[rule.Host][claim{cmp.Or(p.Path, "/"), cmp.Or(p.PathType, "ImplementationSpecific")}] = true
				} else {
					merged.HostWide = true
				}
			}
		}
	}
	merged.Aliases = slices.Compact(slices.Sorted(slices.Values(merged.Aliases)))
	var rules []fields
	room := maxStubPaths / (1 + len(merged.Aliases))
	for _, host := range slices.Sorted(maps.Keys(claims)) {
		// Of two claims to a path, the first wins, and ImplementationSpecific matches the most requests.
		sorted := slices.SortedFunc(maps.Keys(claims[host]), func(a, b claim) int {
			return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.pathType, b.pathType))
		})
		var paths []fields
		for _, c := range sorted {
			if room--; room < 0 || wide {
				merged.HostWide = true
				break
			}
			paths = append(paths, fields{"path": c.path, "pathType": c.pathType, "backend": fields{}})
		}
		rule := fields{"host": host}
		if paths != nil {
			rule["http"] = fields{"paths": paths}
		}
		rules = append(rules, rule)
	}
	spec := fields{"ingressClassName": ingressOf(o).Class(), "rules": rules}
	if served != nil && ingressOf(served).Spec.TLS != nil {
		spec["tls"] = specOf(served)["tls"]
	}
	annotations := fields{policyapi.AnnotationInvalid: truncate(message, maxLabelValue)}
	for key, value := range ingress.StubAnnotations(merged) {
		annotations[key] = value
	}
	stub := o.withSpec(annotations, spec)
	typed[*ingressObject](stub).References = merged
	return stub
}

// controlsAccess reports whether an object, which may be nil, is an access policy or a protected Ingress.
func controlsAccess(o *object) bool { return policyOf(o).access || ingressOf(o).Protected }

// changesAccessRules reports whether an edit to an Ingress or a Gateway may keep more clients out.
func changesAccessRules(old, edited *object) bool {
	if old == nil {
		return false
	}
	rules := kinds.AccessRules(annotationsOf(edited))
	return rules != "" && rules != kinds.AccessRules(annotationsOf(old))
}

// withHeldDefaults blocks an Ingress while its Gateway is held with new defaults for access control.
func (v *view) withHeldDefaults(o *object) *object {
	if o == nil || o.kind != kindIngress {
		return o
	}
	if message, held := v.held[v.ingressGateway.id]; held {
		return editIngress(o, specOf(o), "the access rules of "+v.ingressGateway.id+" are held: "+message)
	}
	return o
}
