package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Skipping another implementation's policy could publish what it protects. This file finds the
// policies that attach to applied objects: by reference, by selector or by annotation.

// istioRoot is the namespace whose Istio policies apply to all namespaces.
const istioRoot = "istio-system"

func policyTargetKinds() []string { return append(kinds.Names(kinds.Route, kinds.Parent), "Service") }

// policyScope describes what is applied.
type policyScope struct {
	// includes reports whether the object with an ID is applied, or may be in the fleet already.
	includes func(id string) bool
	// targets are the applied and stored objects that a policy can protect, and all are those in the input.
	targets, all []*object
}

func newPolicyScope(includes func(id string) bool, documents, all []*object) policyScope {
	targets := slices.DeleteFunc(slices.Clone(documents), func(o *object) bool { return !o.is(policyTargetKinds()...) })
	return policyScope{includes, targets, all}
}

func (o *object) errUnprotected(path, policyKind, target string) error {
	return o.errorf(path, "%s is not supported, so %s would be served without this policy, which may control access; "+
		"to apply the rest anyway, add --skip-kind %s", policyKind, strings.TrimSpace("the "+target), wire.ShellWord(policyKind))
}

// checkPolicy returns an error if an unsupported object modifies a Gateway, a route or a Service.
func (s policyScope) checkPolicy(o *object) error {
	hasTargets := false
	for _, r := range o.references {
		if r.relation != kinds.AppliesTo {
			continue
		}
		hasTargets = true
		if s.isTarget(o, r) {
			return o.errUnprotected(r.path, o.kind, r.kind+" "+r.name)
		}
	}
	if path, selects := s.selector(o); selects != nil && !hasTargets {
		if i := slices.IndexFunc(s.targets, selects); i >= 0 {
			return o.errUnprotected(path, o.kind, s.targets[i].kind+" "+s.targets[i].name)
		}
	}
	return nil
}

// isTarget reports whether a policy's reference names something that is applied.
func (s policyScope) isTarget(policy *object, r reference) bool {
	switch {
	case r.kind == "GatewayClass":
		return true
	case r.kind == "Namespace":
		return slices.ContainsFunc(s.targets, func(t *object) bool { return t.mayBeIn(r.name) })
	case r.kind == kinds.Ingress:
		return slices.ContainsFunc(s.all, func(t *object) bool { return t.served && t.id() == r.id() && s.includes(t.id()) })
	case !slices.Contains(policyTargetKinds(), r.kind):
		return false
	case r.name == "" || s.includes(r.id()):
		return true
	}
	return slices.ContainsFunc(s.targets, func(t *object) bool {
		named := slices.ContainsFunc(t.identities, func(id identity) bool { return id.name == r.name })
		return t.is(r.kind) && named && (t.mayBeIn(r.namespace) || r.namespace == policy.namespace && t.sharesNamespace(policy))
	})
}

// mayBeIn reports whether an object is in a namespace, as it is written or after "kustomize build".
func (o *object) mayBeIn(namespace string) bool {
	return slices.ContainsFunc(o.identities, func(id identity) bool { return id.namespace == namespace })
}

func (o *object) sharesNamespace(other *object) bool {
	return slices.ContainsFunc(other.identities, func(id identity) bool { return o.mayBeIn(id.namespace) })
}

// selector returns the field and the test by which a policy selects its targets without naming them.
// The test is nil for other objects, such as a Deployment or a NetworkPolicy, which the cluster enforces.
func (s policyScope) selector(o *object) (path string, selects func(*object) bool) {
	if o.is("KongClusterPlugin") && o.child("metadata").child("labels").text("global") == "true" {
		return "metadata.labels.global", func(*object) bool { return true }
	}
	istio := strings.HasSuffix(o.group, ".istio.io") && o.is("AuthorizationPolicy", "RequestAuthentication", "EnvoyFilter", "WasmPlugin")
	path, selector := "spec", fields(nil)
	for _, name := range []string{"selector", "workloadSelector"} {
		if f := o.child("spec").child(name); f != nil {
			path, selector = "spec."+name, f
		}
	}
	if !istio && (selector == nil || !strings.HasSuffix(o.kind, "Policy") || strings.HasSuffix(o.kind, "NetworkPolicy")) {
		return "", nil
	}
	// Expressions are ignored, which can only select too much.
	want := fields{}
	maps.Copy(want, selector.child("matchLabels"))
	maps.Copy(want, selector.child("labels"))
	return path, func(t *object) bool {
		return (t.sharesNamespace(o) || istio && o.mayBeIn(istioRoot)) && s.hasLabels(t, want)
	}
}

// hasLabels reports whether an object, or some of the pods behind it, may have the given labels.
func (s policyScope) hasLabels(t *object, want fields) bool {
	sets := []fields{t.child("metadata").child("labels")}
	switch spec := t.child("spec"); {
	case t.is("Gateway"):
		pods := fields{kinds.GatewayGroup + "/gateway-name": t.name, "istio.io/gateway-name": t.name}
		if spec.text("gatewayClassName") == "istio" { // it may use the default ingress gateway
			pods["istio"], pods["app"] = "ingressgateway", "istio-ingressgateway"
		}
		maps.Copy(pods, sets[0])
		maps.Copy(pods, spec.child("infrastructure").child("labels"))
		sets = append(sets, pods)
	case len(spec.child("selector")) > 0:
		if isSubset(spec.child("selector"), want) {
			return true
		}
		sets = append(sets, spec.child("selector"))
		for _, workload := range s.all {
			pods := workload.child("spec").child("template").child("metadata").child("labels")
			if isSubset(spec.child("selector"), pods) && workload.sharesNamespace(t) {
				sets = append(sets, pods)
			}
		}
	}
	return slices.ContainsFunc(sets, func(labels fields) bool {
		return slices.ContainsFunc(t.identities, func(id identity) bool { return isSubset(want, id.labels, labels) })
	})
}

// isSubset reports whether each label is in one of the sets.
func isSubset(labels fields, sets ...fields) bool {
	for key, value := range labels {
		if !slices.ContainsFunc(sets, func(set fields) bool { return set[key] != nil && fmt.Sprint(set[key]) == fmt.Sprint(value) }) {
			return false
		}
	}
	return true
}

// attachingAnnotation matches the keys of annotations whose values may name policies, but not "author".
var attachingAnnotation = regexp.MustCompile(`(?i)plugin|polic|middleware|auth(?:$|[^o]|ori[sz])`)

// checkAnnotations returns an error if an annotation of an applied object names a policy. A Kong plugin
// counts even if it is not in the input.
func (l *loader) checkAnnotations(o *object) error {
	for _, key := range slices.Sorted(maps.Keys(o.child("metadata").child("annotations"))) {
		if !attachingAnnotation.MatchString(key) {
			continue
		}
		kong := key == "konghq.com/plugins" || key == "plugins.konghq.com"
		for name := range strings.SplitSeq(o.annotation(key), ",") {
			name = strings.TrimSpace(name[strings.LastIndexByte(name, ':')+1:]) // Kong allows NAMESPACE:NAME
			var policy *object
			for _, x := range l.objects {
				if x.name == name && !isBuiltInGroup(x.group) && (!kong || x.is("KongPlugin", "KongClusterPlugin")) {
					policy = x
				}
			}
			if kong {
				policy = cmp.Or(policy, &object{kind: "KongPlugin", group: "configuration.konghq.com", fields: fields{"kind": "KongPlugin"}})
			}
			if name != "" && policy != nil && !l.skips(policy) {
				return o.errUnprotected("metadata.annotations."+key, policy.kind, o.kind+" "+o.name)
			}
		}
	}
	return nil
}
