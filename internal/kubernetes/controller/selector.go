package controller

import (
	"bytes"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	operators "k8s.io/apimachinery/pkg/selection"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Documents have no labels, since each change to those would create a revision. So the controller
// replaces a policy's selectors with references.

// anyNamespace is a parent of the policies that select targets in other namespaces.
const anyNamespace = kindNamespace + "/*"

// targetSelector is the part of a policy that the nodes never see, and so cannot validate.
type targetSelector struct {
	metav1.LabelSelector `json:",inline"`

	Group      string `json:"group"`
	Kind       string `json:"kind"`
	Namespaces struct {
		From     string                `json:"from"`
		Selector *metav1.LabelSelector `json:"selector"`
	} `json:"namespaces"`
}

type selectors struct {
	TargetSelectors []targetSelector `json:"targetSelectors"`
}

func (s targetSelector) crossesNamespaces() bool {
	return s.Namespaces.From != "" && s.Namespaces.From != "Same"
}

// labelIndex keeps a policy per route from costing quadratic time.
type labelIndex map[labelKey][]*object

// labelKey stands for the objects of a kind that have a label. An empty namespace or key matches all.
type labelKey struct{ kind, namespace, key, value string }

func (x labelIndex) add(o *object) {
	for _, namespace := range []string{o.Namespace, ""} {
		k := labelKey{kind: o.kind, namespace: namespace}
		x[k] = append(x[k], o)
		for k.key, k.value = range o.Labels {
			x[k] = append(x[k], o)
		}
	}
}

// candidates returns a superset of the objects that a selector matches.
func (x labelIndex) candidates(kind, namespace string, selector labels.Selector) []*object {
	fewest := x[labelKey{kind: kind, namespace: namespace}]
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		if r.Operator() != operators.Equals && r.Operator() != operators.In {
			continue
		}
		var lists [][]*object
		count := 0
		for _, value := range r.ValuesUnsorted() {
			list := x[labelKey{kind, namespace, r.Key(), value}]
			lists, count = append(lists, list), count+len(list)
		}
		if count < len(fewest) {
			fewest = slices.Concat(lists...)
		}
	}
	return fewest
}

// resolveSelectors returns a policy in which references replace the selectors, and the IDs of its
// targets in other namespaces, which references cannot name.
func (v *view) resolveSelectors(o *object, index labelIndex, previous documents) (_ *object, foreign []string) {
	p := policyOf(o)
	if p.TargetSelectors == nil {
		return o, nil
	}
	selected := v.selectTargets(o, index)
	// An edit that removes a label may wait, or be held, and the labelled version is served meanwhile.
	for _, ref := range policyOf(previous[o.id]).Refs() {
		id := targetID(o, ref)
		if p.access && ref.SectionName == "" && isOutdated(previous[id], v.targets[id]) {
			selected[id] = v.targets[id]
		}
	}
	for _, ref := range p.Refs() {
		if ref.SectionName == "" {
			delete(selected, targetID(o, ref))
		}
	}
	refs := slices.Clone(p.Refs())
	for _, id := range slices.Sorted(maps.Keys(selected)) {
		if target := selected[id]; target.Namespace == o.Namespace {
			refs = append(refs, policyapi.TargetRef{Group: kinds.GatewayGroup, Kind: target.kind, Name: target.Name})
		} else {
			foreign = append(foreign, id)
		}
	}
	return o.withTargets(refs), foreign
}

// isOutdated reports whether a fleet has an object that has been edited since. Both may be nil.
func isOutdated(stored, current *object) bool {
	return stored != nil && current != nil && !same(stored, current) && !bytes.Equal(stored.source, current.source)
}

// selectTargets returns the objects that a policy's selectors match. An invalid selector matches
// every object of its kind, and the problem is recorded.
func (v *view) selectTargets(o *object, index labelIndex) documents {
	p, selected := policyOf(o), documents{}
	if p.selectorErr != nil {
		v.problems[o.id] = "spec.targetSelectors: " + p.selectorErr.Error()
	}
	for _, s := range p.selectors {
		selector, err := metav1.LabelSelectorAsSelector(&s.LabelSelector)
		if err != nil {
			v.problems[o.id], selector = "spec.targetSelectors: "+err.Error(), labels.Everything()
		}
		namespace := o.Namespace
		if s.crossesNamespaces() {
			v.problems[o.id], namespace = "spec.targetSelectors: namespaces is not supported; create a policy in each namespace", ""
		}
		for _, c := range index.candidates(s.Kind, namespace, selector) {
			if selector.Matches(labels.Set(c.Labels)) && (c.Namespace == o.Namespace || v.reaches(o, s, c)) {
				selected[c.id] = c
			}
		}
	}
	return selected
}

// reaches reports whether Envoy Gateway would apply a policy to a target in another namespace. That
// needs a ReferenceGrant, so a policy cannot close the routes of a namespace without its consent.
func (v *view) reaches(policy *object, s targetSelector, target *object) bool {
	if _, permitted := v.grants(policy, reference{kind: target.kind, namespace: target.Namespace, name: target.Name}); !permitted {
		return false
	}
	namespace := v.get(idOf(kindNamespace, "", target.Namespace))
	selector, err := metav1.LabelSelectorAsSelector(s.Namespaces.Selector)
	return s.Namespaces.Selector == nil || err != nil || namespace == nil || selector.Matches(labels.Set(namespace.Labels))
}
