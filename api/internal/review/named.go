package review

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/site"
)

// Named has the removals that the caller asks for explicitly. They are no findings.
type Named struct {
	// Patch is the request if it creates or updates a site, and otherwise nil.
	Patch *wire.SitePatch
	// Sites is nil unless the request is a set of sites. For each hostname that may change, it has the
	// removals that the request names, or nil if it deletes the site.
	Sites map[string]*wire.SitePatch
	// Moved has the hostnames whose entries in such a set name another Gateway or port. That is how
	// an entry confirms that it leaves access control behind.
	Moved []string
	// Written and Deleted are the IDs of the request's documents.
	Written, Deleted []string
	// Listed has the IDs of the SecurityPolicies of a set's sites, including the unchanged ones.
	Listed []string
	// OnlyDeletes means that the request deletes something, and writes nothing.
	OnlyDeletes bool
}

// claimCheck has the protections that oidc_allow adds: it verifies the ID token, and then its claims.
const claimCheck = impact.JWT | impact.TokenRules

// A patch that resets one of these fields names the removal of some protections.
var protectionFields = map[string]impact.ProtectionKind{
	"basic_auth":         impact.BasicAuth,
	"basic_auth_user":    impact.BasicAuth,
	"oidc_issuer":        impact.OIDC | claimCheck,
	"oidc_client_id":     impact.OIDC | claimCheck,
	"oidc_client_secret": impact.OIDC | claimCheck,
	"oidc_allow":         claimCheck,
	"forward_auth":       impact.AuthorizationServer,
	"auth_url":           impact.AuthorizationServer,
	"allow":              impact.AllowList,
	"rate_limit":         impact.RateLimit,
	"max_body":           impact.BodyLimit,
}

// anyLogin has the protections that a public path skips.
const anyLogin = impact.BasicAuth | impact.APIKey | impact.JWT | impact.OIDC | impact.AuthorizationServer | impact.TokenRules

// patchFor returns the part of a request for sites that concerns a hostname, or nil.
func (n Named) patchFor(host string) *wire.SitePatch {
	return cmp.Or(n.Patch, n.Sites[host])
}

// isDeletion reports whether a request asks only to remove things, or to remove a site or its paths.
func (n Named) isDeletion(host string) bool {
	if p := n.patchFor(host); p != nil {
		return slices.Contains(p.Reset, "path") || slices.Contains(p.Reset, "public")
	}
	if n.Sites != nil {
		_, deleted := n.Sites[host]
		return deleted
	}
	return n.OnlyDeletes
}

// mayDelete reports whether a request asks for it if a hostname is no longer served.
func (n Named) mayDelete(host string) bool {
	if p := n.patchFor(host); p != nil {
		return slices.Contains(p.Reset, "alias") || slices.Contains(p.Alias, site.RemoveItem+host)
	}
	return n.isDeletion(host)
}

// removesPath reports whether a request for sites removes the rule of a loss by name.
func (n Named) removesPath(loss impact.Loss) bool {
	p := n.patchFor(loss.Site)
	if p == nil || loss.Rule == loss.NewRule {
		return false
	}
	return slices.Contains(p.Reset, "path") || slices.Contains(p.Path, site.RemoveItem+loss.Rule)
}

// includes reports whether a request explicitly asks for a loss.
func (n Named) includes(loss impact.Loss) bool {
	if p := n.patchFor(loss.Site); p != nil {
		return namedByPatch(p, loss.NewRule)&loss.Kind != 0
	}
	deleted := n.Deleted
	if loss.Policy != "" {
		return isPolicy(loss.Policy) && slices.Contains(deleted, loss.Policy)
	}
	// Filter chains do not name their policies.
	kind := policyapi.KindSecurityPolicy
	if loss.Kind == impact.ClientCertificate {
		kind = policyapi.KindClientTrafficPolicy
	}
	return slices.ContainsFunc(deleted, func(id string) bool { return kindOf(id) == kind })
}

// namedByPatch returns the protections that a patch explicitly removes from a rule.
func namedByPatch(patch *wire.SitePatch, rule string) (kinds impact.ProtectionKind) {
	for _, field := range patch.Reset {
		if named := protectionFields[field]; named != 0 {
			kinds |= named | impact.Block // the option may be invalid, and fail closed
		}
	}
	if site.AllowsEveryAccount(patch.OIDCAllow) {
		kinds |= claimCheck | impact.Block
	}
	covers := func(item string) bool { return strings.HasPrefix(rule, strings.TrimPrefix(item, site.AddItem)) }
	if slices.ContainsFunc(patch.Public, covers) {
		kinds |= anyLogin
	}
	return kinds
}

func kindOf(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return kind
}

func isPolicy(id string) bool {
	return kindOf(id) == policyapi.KindSecurityPolicy || kindOf(id) == policyapi.KindBackendTrafficPolicy
}
