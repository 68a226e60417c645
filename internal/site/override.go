package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// InForce returns the documents without those policies of a site that others replace, so that [Read]
// omits the options that have no effect. applied has the IDs of the policies on the site's routes.
func InForce(host string, documents Lookup, applied []string) Lookup {
	s := site{host: host, Lookup: documents}
	return func(id string) []byte {
		kind, _, _ := splitID(id)
		replaces := func(other string) bool {
			return other != id && strings.HasPrefix(other, kind+"/") && s.overridden(s.find(other)) != ""
		}
		if id == s.id(kind) && slices.ContainsFunc(applied, replaces) {
			return nil
		}
		return documents(id)
	}
}

// checkOverrides refuses an option that someone else's policy would override for the whole site.
func (p *Plan) checkOverrides(kind, field string) error {
	set, own := p.after.listenerSet(), p.after.id(kind)
	named, selecting := p.mentioning(`"`+p.after.name("")+`"`), p.mentioning(`"targetSelectors"`)
	policies := slices.DeleteFunc(slices.AppendSeq(slices.Collect(named), selecting), func(d *document) bool {
		return d.Kind != kind || p.before.owns(d)
	})
	for _, d := range policies {
		if d.id() != own && p.after.own(own) == nil && slices.Contains(d.sectionsOf(set), p.policySection(kind)) {
			// Force must not delete the user's policy, and the two cannot coexist.
			return refuse(wire.CodeInvalid, field, "%s already targets %s, and a target can have only one %s; add the setting to that policy, "+
				"or remove it: ecpctl delete document --fleet %s %[1]s", d.id(), set.id(), kind, p.change.Fleet)
		}
	}
	const conflict = "%s also targets %s, and only one %s applies to a route"
	for _, d := range policies {
		if target := p.after.overridden(d); target != "" && d.id() != own {
			detail := fmt.Sprintf(conflict+", so this option has no effect; add the setting to that policy, "+
				"or give it mergeType: StrategicMerge if it targets routes", d.id(), target, kind)
			p.warnings = append(p.warnings, wire.FieldError{Path: field, Detail: detail})
			return p.edited(field, "%s", detail)
		}
	}
	for d := range p.users(set.id()) {
		if d.Kind == kind && slices.Contains(d.sectionsOf(set), "") { // the site's policy would replace this one
			return p.edited(field, conflict, d.id(), set.id(), kind)
		}
	}
	return nil
}

// overridden returns the ID of the site's document through which a policy, which may be nil, replaces
// the site's own policy of that kind for its main rule. It returns "" if there is none.
func (s site) overridden(policy *document) string {
	if policy == nil || s.owns(policy) || policy.Spec.MergeType != "" {
		return ""
	}
	main := httpListener
	if s.listener(httpsListener) != nil {
		main = httpsListener
	}
	if set := s.listenerSet(); slices.Contains(policy.sectionsOf(set), main) {
		return set.id()
	}
	route := s.own(s.id("HTTPRoute"))
	for _, section := range policy.sectionsOf(route) {
		if section == "" || slices.ContainsFunc(route.Spec.Rules, func(r rule) bool { return r.Name == section && r.matchesAll() }) {
			return route.id()
		}
	}
	return ""
}

// sectionsOf returns the listeners or rules of a document, which may be nil, that a policy names or
// selects. "" stands for the whole document.
func (d *document) sectionsOf(target *document) (sections []string) {
	if target == nil {
		return nil
	}
	for _, ref := range d.referencesTo(target.id()) {
		sections = append(sections, ref.SectionName)
	}
	for _, selector := range d.Spec.TargetSelectors {
		if d.target(objectRef{Kind: selector.Kind, Name: target.Metadata.Name}) == target.id() && selects(selector, target.Metadata.Labels) {
			sections = append(sections, "")
		}
	}
	return sections
}

// selects lets an unknown operator match, as the translator does.
func selects(selector policyapi.TargetSelector, labels map[string]string) bool {
	for key, want := range selector.MatchLabels {
		if value, exists := labels[key]; !exists || value != want {
			return false
		}
	}
	return !slices.ContainsFunc(selector.MatchExpressions, func(e policyapi.LabelRequirement) bool {
		value, exists := labels[e.Key]
		listed := exists && slices.Contains(e.Values, value)
		return map[string]bool{"In": !listed, "NotIn": listed, "Exists": !exists, "DoesNotExist": exists}[e.Operator]
	})
}
