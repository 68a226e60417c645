package gateway

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// scope is what one policy of a kind can claim: a document, or one of its listeners or rules.
type scope struct{ kind, id, section string }

// labelKey selects the documents of a kind in a namespace that have a label, or all if key is empty.
type labelKey struct{ kind, namespace, key, value string }

// hasPolicies reports whether the whole fleet has a policy.
func (b *builder) hasPolicies() bool {
	return len(b.policies) > 0 || b.role != nil && b.role.hasPolicies
}

// attachPolicies resolves the targets of all policies, and decides which policy applies where.
func (b *builder) attachPolicies() error {
	if !b.hasPolicies() {
		b.attachInvalidRoutes()
		return b.checkLimits()
	}
	for _, p := range b.policies {
		b.attachToTargets(p)
		if err := b.checkLimits(); err != nil {
			return err
		}
	}
	b.settleClientPolicies()
	b.inheritPolicies()
	return b.checkLimits()
}

// claim is a target of a policy that exists.
type claim struct {
	scope

	at Location
}

func (b *builder) attachToTargets(p *policy) {
	var claims []claim
	var missing []Problem
	for i, ref := range p.targets.Refs() {
		at := specOf(p.id).field("targetRef")
		if p.targets.TargetRef == nil {
			at = specOf(p.id).item("targetRefs", i)
		}
		if !b.checkTargetKind(p, at, ref.Group, ref.Kind) {
			continue
		}
		s := scope{p.kind, wire.DocumentID(ref.Kind, p.namespace, ref.Name), ref.SectionName}
		if detail := b.describeMissingTarget(p, s); detail != "" {
			missing = append(missing, Problem{
				Location: at, Severity: Warning, Reason: string(gatewayv1.PolicyReasonTargetNotFound), Detail: detail,
			})
		} else {
			claims = append(claims, claim{s, at})
		}
	}
	for i, selector := range p.targets.TargetSelectors {
		at := specOf(p.id).item("targetSelectors", i)
		if b.checkTargetKind(p, at, cmp.Or(selector.Group, gatewayv1.GroupName), selector.Kind) {
			for _, id := range b.selectTargets(p, at, selector) {
				claims = append(claims, claim{scope{p.kind, id, ""}, at})
			}
		}
	}
	if len(claims) == 0 && len(missing) > 0 {
		b.fail(&p.conditions, accepted, missing[0].Location, &failure{missing[0].Reason, missing[0].Detail})
		missing = missing[1:]
	}
	b.problems = append(b.problems, missing...)
	for _, c := range claims {
		if r := b.routes[c.id]; r != nil && p.kind == policyapi.KindSecurityPolicy {
			b.attachInvalidRoute(r)
		}
		b.claimTarget(p, c)
	}
	if len(claims) == 0 { // the conditions still need an entry in the status
		for _, ref := range p.targets.Refs() {
			p.under(wire.DocumentID(ref.Kind, p.namespace, ref.Name))
		}
	}
}

// checkTargetKind reports whether a policy can attach to a kind.
func (b *builder) checkTargetKind(p *policy, at Location, group, kind string) bool {
	allowed := []string{"Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute"}
	if p.kind == policyapi.KindClientTrafficPolicy {
		allowed = allowed[:2]
	}
	if group != gatewayv1.GroupName || !slices.Contains(allowed, kind) {
		b.rejectField(p, at, "the target must be one of %s in group %s, not a %s",
			strings.Join(allowed, ", "), gatewayv1.GroupName, target{group: group, kind: kind}.qualifiedKind())
		return false
	}
	if p.merges && !strings.HasSuffix(kind, "Route") {
		b.rejectField(p, at, "a policy with mergeType can target only routes, not a %s", kind)
	}
	return true
}

// describeMissingTarget returns "" if a target exists.
func (b *builder) describeMissingTarget(p *policy, s scope) string {
	switch parent, r := b.parents[s.id], b.routes[s.id]; {
	case parent == nil && r == nil, b.expanded[s.id] != nil && p.expanded == nil:
		return s.id + " is not in the fleet"
	case s.section == "":
	case parent != nil && !slices.ContainsFunc(parent.listeners, func(l *listener) bool { return string(l.Name) == s.section }):
		return s.id + " has no listener named " + s.section
	case r != nil && !slices.Contains(r.ruleNames(), s.section):
		return s.id + " has no rule named " + s.section
	}
	return ""
}

// ruleNames returns the name of each rule, which may be empty.
func (r *route) ruleNames() (names []string) {
	add := func(name *gatewayv1.SectionName) {
		if names = append(names, ""); name != nil {
			names[len(names)-1] = string(*name)
		}
	}
	switch object := r.object.(type) {
	case *gatewayv1.HTTPRoute:
		for i := range object.Spec.Rules {
			add(object.Spec.Rules[i].Name)
		}
	case *gatewayv1.GRPCRoute:
		for i := range object.Spec.Rules {
			add(object.Spec.Rules[i].Name)
		}
	case *gatewayv1.TLSRoute:
		add(object.Spec.Rules[0].Name)
	case *gatewayv1.TCPRoute:
		add(object.Spec.Rules[0].Name)
	}
	return names
}

// selectTargets returns the IDs of the documents that a selector matches. An invalid selector matches
// all that have its labels, so that the documents that were probably meant fail closed.
func (b *builder) selectTargets(p *policy, at Location, spec policyapi.TargetSelector) (ids []string) {
	selector := labels.SelectorFromValidatedSet(spec.MatchLabels)
	for i, e := range spec.MatchExpressions {
		operator := selection.Operator(strings.ToLower(e.Operator))
		if e.Operator == string(metav1.LabelSelectorOpDoesNotExist) {
			operator = selection.DoesNotExist
		}
		requirement, err := labels.NewRequirement(e.Key, operator, slices.Clone(e.Values))
		if err != nil {
			b.rejectField(p, at.item("matchExpressions", i), "%v", err)
			continue
		}
		selector = selector.Add(*requirement)
	}
	for _, doc := range b.selectorCandidates(labelKey{kind: spec.Kind, namespace: p.namespace}, selector) {
		if b.selections++; b.expanded[doc.ID] == nil && selector.Matches(labels.Set(doc.Object.GetLabels())) {
			ids = append(ids, doc.ID)
		}
	}
	if ids == nil {
		b.advise(Warning, at, "the selector matches no %s in namespace %s", spec.Kind, p.namespace)
	}
	return ids
}

// selectorCandidates returns a superset of the documents that a selector matches. Without the index,
// a policy per site would cost quadratic time.
func (b *builder) selectorCandidates(all labelKey, selector labels.Selector) []*document.Document {
	if indexed := (labelKey{kind: all.kind}); b.labelled[indexed] == nil {
		b.labelled[indexed] = b.byKind[all.kind]
		for _, doc := range b.byKind[all.kind] {
			k := labelKey{kind: all.kind, namespace: doc.Object.GetNamespace()}
			b.labelled[k] = append(b.labelled[k], doc)
			for k.key, k.value = range doc.Object.GetLabels() {
				b.labelled[k] = append(b.labelled[k], doc)
			}
		}
	}
	fewest := b.labelled[all]
	requirements, _ := selector.Requirements()
	for _, r := range requirements {
		values := r.ValuesUnsorted()
		if len(values) != 1 || r.Operator() == selection.NotIn || r.Key() == "" {
			continue
		}
		if docs := b.labelled[labelKey{all.kind, all.namespace, r.Key(), values[0]}]; len(docs) < len(fewest) {
			fewest = docs
		}
	}
	return fewest
}

// claimTarget attaches a policy to a target, unless an older policy has it.
func (b *builder) claimTarget(p *policy, c claim) {
	ancestors := b.ancestorsOf(c.id)
	for _, id := range ancestors {
		p.under(id)
	}
	if kind := kindOf(c.id); kind == "TCPRoute" || kind == "TLSRoute" {
		if s := p.httpOnly(); s != nil && p.once("stream route") {
			b.rejectField(p, c.at,
				"%s cannot protect a %s, to which only authorization rules with clientCIDRs apply", s.field, kind)
		}
	}
	holder := b.claims[c.scope]
	if !holder.inForce() {
		b.claims[c.scope] = p
		return
	}
	if holder == p {
		return
	}
	conflict := func(other *policy) *failure {
		return failuref(gatewayv1.PolicyReasonConflicted,
			"%s also targets %s, and only one %s applies to a target; combine them", other.id, c.id, p.kind)
	}
	for _, id := range ancestors {
		if under := p.under(id); !under.failed(accepted) {
			under.set(accepted, metav1.ConditionFalse, string(gatewayv1.PolicyReasonConflicted), c.at.Path+": "+conflict(holder).detail)
		}
	}
	if p.once(c.at.Path) {
		f := conflict(p)
		b.reportError(c.at, conflict(holder))
		b.problems[len(b.problems)-1].Converse = &Problem{Location: specOf(holder.id), Reason: f.reason, Detail: f.detail}
	}
}

// ancestorsOf returns the Gateways that serve a target, or the target itself if there are none.
func (b *builder) ancestorsOf(id string) (ids []string) {
	if parent := b.parents[id]; parent != nil && parent.gateway != nil {
		return []string{parent.gateway.id}
	}
	if r := b.routes[id]; r != nil {
		for _, l := range r.listeners {
			if !slices.Contains(ids, l.parent.gateway.id) {
				ids = append(ids, l.parent.gateway.id)
			}
		}
	}
	if ids == nil {
		return []string{id}
	}
	return ids
}
