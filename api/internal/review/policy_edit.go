package review

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// accessPolicy has the fields of a SecurityPolicy, ClientTrafficPolicy or Gateway that control access.
type accessPolicy struct {
	Metadata struct{ Labels, Annotations map[string]string }
	Spec     struct {
		policyapi.SecurityPolicySpec

		TLS struct {
			ClientValidation *policyapi.ClientValidation
			Frontend         any
		}
	}
}

func decodeAccessPolicy(res *fsmpb.Resource) (p accessPolicy) {
	object, _ := translation.Object(res) // the translation has just accepted it
	_ = json.Unmarshal(object, &p)       // other kinds have other fields
	return p
}

// withdraws reports whether the edit of a document explains the loss of a protection that it gave. Not
// every edit does: one write may change an address in a policy, and also override that policy by mistake.
func withdraws(oldDocument, newDocument *fsmpb.Resource, kind impact.ProtectionKind) bool {
	if generated.StoredAccessRules(oldDocument.GetBody()) != generated.StoredAccessRules(newDocument.GetBody()) {
		return true // an Ingress has its policy in annotations
	}
	old, now := decodeAccessPolicy(oldDocument), decodeAccessPolicy(newDocument)
	if kind == impact.ClientCertificate && old.Spec.TLS.Frontend != nil {
		return !reflect.DeepEqual(old.Spec.TLS.Frontend, now.Spec.TLS.Frontend)
	}
	if old.belongsToSite() && !now.belongsToSite() {
		return false // another policy has taken the name of the site's
	}
	given := old.outline(kind)
	return given != nil && (!slices.Equal(given, now.outline(kind)) || dropsTarget(old.Spec.Targets, now.Spec.Targets))
}

func (p accessPolicy) belongsToSite() bool {
	return p.Metadata.Labels[policyapi.LabelExposePolicy] != ""
}

// isEmpty reports whether a SecurityPolicy has nothing but targets.
func (p accessPolicy) isEmpty() bool {
	return reflect.DeepEqual(p.Spec.SecurityPolicySpec, policyapi.SecurityPolicySpec{Targets: p.Spec.Targets})
}

// skipsLogin reports whether a SecurityPolicy is like that of a site's public paths.
func (p accessPolicy) skipsLogin() bool {
	var settings struct{ SkipLogin bool }
	_ = json.Unmarshal([]byte(p.Metadata.Annotations[policyapi.AnnotationSettings]), &settings) // it is valid, or absent
	return settings.SkipLogin
}

// outline describes how the policy gives a kind of protection, without values such as addresses. It is nil
// if the policy does not give it.
func (p accessPolicy) outline(kind impact.ProtectionKind) []string {
	spec, clients := p.Spec, p.Spec.TLS.ClientValidation
	isGiven := map[impact.ProtectionKind]bool{
		impact.BasicAuth:           spec.BasicAuth != nil,
		impact.APIKey:              spec.APIKeyAuth != nil,
		impact.JWT:                 spec.JWT != nil,
		impact.OIDC:                spec.OIDC != nil,
		impact.AuthorizationServer: spec.ExtAuth != nil,
		impact.ClientCertificate:   clients != nil && !clients.Optional,
	}
	switch given, isSwitch := isGiven[kind]; {
	case given:
		return []string{kind.String()}
	case isSwitch, spec.Authorization == nil:
		return nil
	}
	outline := []string{"default " + spec.Authorization.DefaultAction}
	for _, rule := range spec.Authorization.Rules {
		text := rule.Action
		if rule.Principal.ClientCIDRs != nil {
			text += " addresses"
		}
		if rule.Principal.JWT != nil {
			text += " tokens"
		}
		outline = append(outline, text)
	}
	slices.Sort(outline)
	return slices.Compact(outline)
}

func dropsTarget(old, now policyapi.Targets) bool {
	isDropped := func(ref policyapi.TargetRef) bool { return !slices.Contains(now.Refs(), ref) }
	changesSelectors := old.TargetSelectors != nil && !reflect.DeepEqual(old.TargetSelectors, now.TargetSelectors)
	return changesSelectors || slices.ContainsFunc(old.Refs(), isDropped)
}
