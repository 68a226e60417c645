package gateway

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Stored rules of "ecpctl expose --oidc-allow" may have email_verified as an alternative, which admits
// every verified account, or may admit unverified addresses. The translator corrects both, so that a
// retranslation protects such sites without an edit. A correction only adds conditions to those rules,
// or drops one: it never admits another account, and never changes a rule that the user has added.

// valueTypeAccount marks a claim that a correction has added. It is compared as with
// [policyapi.AccountSettings], because most providers send a boolean. The schema keeps it out of documents.
const valueTypeAccount = "Account"

// isSiteClaimRule reports whether --oidc-allow has written a rule of the policy.
func (p *policy) isSiteClaimRule(r policyapi.AuthorizationRule) bool {
	admitsTokens := r.Action == actionAllow && r.Principal.JWT != nil
	return admitsTokens && p.belongsToSite() && strings.HasPrefix(r.Name, policyapi.SiteClaimRulePrefix)
}

// requireVerified turns a site's rules for email_verified into a condition of its rules for other claims.
func (p *policy) requireVerified(a *policyapi.Authorization) *policyapi.Authorization {
	condition := policyapi.JWTClaim{Name: policyapi.EmailVerifiedClaim, ValueType: valueTypeAccount}
	namesAccounts := false
	for _, r := range a.Rules {
		switch {
		case !p.isSiteClaimRule(r):
		case namesNobody(r.Principal.JWT):
			condition.Values = append(condition.Values, r.Principal.JWT.Claims[0].Values...)
		default:
			namesAccounts = true
		}
	}
	if !namesAccounts || condition.Values == nil {
		return a
	}
	slices.Sort(condition.Values)
	condition.Values = slices.Compact(condition.Values)

	corrected := &policyapi.Authorization{DefaultAction: a.DefaultAction}
	for _, r := range a.Rules {
		if p.isSiteClaimRule(r) {
			if namesNobody(r.Principal.JWT) {
				continue
			}
			jwt := *r.Principal.JWT // translations share the document
			jwt.Claims = append(slices.Clip(jwt.Claims), condition)
			r.Principal.JWT = &jwt
		}
		corrected.Rules = append(corrected.Rules, r)
	}
	return corrected
}

// namesNobody reports whether a principal checks only email_verified.
func namesNobody(jwt *policyapi.JWTPrincipal) bool {
	return len(jwt.Scopes) == 0 && len(jwt.Claims) == 1 && jwt.Claims[0].Name == policyapi.EmailVerifiedClaim
}
