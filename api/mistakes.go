package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
)

const (
	// maxMistakes is the number of removed protections, and of removed rules with traffic, that a
	// response lists. The rest are only counted.
	maxMistakes = 20
	// mistakeTrafficTimeout is short, because the fleet's other writes may be waiting. The traffic of a
	// node that is slower is not counted.
	mistakeTrafficTimeout = 300 * time.Millisecond
	// A rule has steady traffic if it had steadySuccesses in the last five minutes, and if these are
	// steadyShare of its requests, not counting 4xx. The margin absorbs float32 error.
	steadySuccesses = 10 - .5
	steadyShare     = .9
)

// A patch that resets one of these fields names the removal of some protections.
var protectionFields = map[string]impact.ProtectionKind{
	"basic_auth":         impact.BasicAuth,
	"basic_auth_user":    impact.BasicAuth,
	"oidc_issuer":        impact.OIDC | impact.TokenRules,
	"oidc_client_id":     impact.OIDC | impact.TokenRules,
	"oidc_client_secret": impact.OIDC | impact.TokenRules,
	"oidc_allow":         impact.TokenRules,
	"forward_auth":       impact.AuthorizationServer,
	"auth_url":           impact.AuthorizationServer,
	"allow":              impact.AllowList,
	"rate_limit":         impact.RateLimit,
	"max_body":           impact.BodyLimit,
}

// anyLogin has the protections that a public path skips.
const anyLogin = impact.BasicAuth | impact.APIKey | impact.JWT | impact.OIDC | impact.AuthorizationServer | impact.TokenRules

// removals is a change, with what it removes.
type removals struct {
	ch       *changeRequest
	from, to *fsm.Revision
	diff     impact.Diff
	losses   impact.Losses
}

// mistakes returns the findings of a write that no probe can see: the protections that it removes
// without naming them, and the removed rules with steady traffic. ch may be nil.
func (s *Server) mistakes(c *call, before, after *fsm.State, ch *changeRequest) []wire.FieldError {
	if !mayBeMistaken(c, ch) {
		return nil
	}
	r := removals{ch: ch}
	r.from, _ = before.Revision(ch.command.GetTenant(), ch.command.GetFleet(), 0)
	r.to, _ = after.Revision(ch.command.GetTenant(), ch.command.GetFleet(), 0)
	if !impact.MayRemove(r.from, r.to) {
		return nil
	}
	r.diff, r.losses = impact.CompareWithLosses(r.from, r.to)
	c.endTurn()
	// A write that has succeeded just before its deadline must not lose its findings.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), mistakeTrafficTimeout)
	defer cancel()
	return r.findings(s.earlierTraffic(ctx, ch.command.GetTenant(), ch.command.GetFleet(), r.removedRules()))
}

// mayBeMistaken reports whether a request can remove more than it names. Rollbacks, reverts and the
// deletion of a site cannot.
func mayBeMistaken(c *call, ch *changeRequest) bool {
	operations := []string{"changeFleet", "applyResources", "diffResources", "patchSite", "putSites", "diffSites"}
	return ch != nil && slices.Contains(operations, c.route.Operation)
}

// findings describes the removals. routes has the traffic of the removed rules.
func (r *removals) findings(routes traffic.Routes) []wire.FieldError {
	var protections, rules []string
	deletedSites := r.deletedSites()
	for _, loss := range r.losses.Items {
		if !deletedSites[loss.Site] && !r.ch.names(loss) {
			protections = append(protections, loss.Phrase+r.cause(loss))
		}
	}
	for _, change := range r.removedRules() {
		responses := routes.Responses(change.Old.Stats)
		successes := responses.All - responses.ClientErrors - responses.ServerErrors
		if successes >= max(steadySuccesses, steadyShare*(successes+responses.ServerErrors)) {
			rules = append(rules, fmt.Sprintf("the change removes %s %s, which has served %.0f requests in the last %.0f s",
				change.Site, change.Rule, successes, routes.Seconds))
		}
	}
	return append(listFindings(wire.CodeProtectionRemoved, protections, "protections"),
		listFindings(wire.CodeTrafficRemoved, rules, "rules with traffic")...)
}

func listFindings(code wire.Code, details []string, noun string) (out []wire.FieldError) {
	for _, detail := range details[:min(len(details), maxMistakes)] {
		out = append(out, wire.FieldError{Code: code, Detail: detail})
	}
	if more := len(details) - len(out); more > 0 {
		out = append(out, wire.FieldError{Code: code, Detail: fmt.Sprintf("the change removes further %s: %d", noun, more)})
	}
	return out
}

// removedRules omits those of a deletion.
func (r *removals) removedRules() (out []impact.Change) {
	for _, change := range r.diff.Changes {
		if change.New == nil && !r.ch.isDeletion(change.Site) {
			out = append(out, change)
		}
	}
	return out
}

// deletedSites returns the sites that a deletion removes. A wildcard may get their requests.
func (r *removals) deletedSites() map[string]bool {
	sites := map[string]bool{}
	for _, change := range r.diff.Changes {
		sites[change.Site] = change.SiteDeleted && r.ch.isDeletion(change.Site)
	}
	return sites
}

// cause returns the end of a finding, which names the document that gave the protection.
func (r *removals) cause(loss impact.Loss) string {
	if loss.Policy == "" {
		return ""
	}
	old, _ := r.from.Resource(fsm.TypeDocument, loss.Policy)
	now, _ := r.to.Resource(fsm.TypeDocument, loss.Policy)
	stillThere := isPolicy(loss.Policy) && bytes.Equal(old.GetHash(), now.GetHash())
	if stillThere && loss.Rule == loss.NewRule && slices.ContainsFunc(r.ch.request.Documents, hasKindOf(loss.Policy)) {
		return " from " + loss.Policy + "; a more specific policy replaces that one unless it has a mergeType"
	}
	return " from " + loss.Policy
}

func kindOf(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return kind
}

func hasKindOf(id string) func(translation.Admitted) bool {
	return func(doc translation.Admitted) bool { return kindOf(doc.ID()) == kindOf(id) }
}

func isPolicy(id string) bool {
	return kindOf(id) == policyapi.KindSecurityPolicy || kindOf(id) == policyapi.KindBackendTrafficPolicy
}

// patchFor returns the part of a request for sites that concerns a hostname, or nil.
func (ch *changeRequest) patchFor(host string) *wire.SitePatch {
	return cmp.Or(ch.patch, ch.sites[host])
}

// isDeletion reports whether a request asks only to remove things, or to remove a site or its paths.
func (ch *changeRequest) isDeletion(host string) bool {
	if p := ch.patchFor(host); p != nil {
		return slices.Contains(p.Reset, "path") || slices.Contains(p.Reset, "public")
	}
	if ch.sites != nil {
		_, deleted := ch.sites[host]
		return deleted
	}
	req := ch.request
	deletes := len(req.Delete)+len(req.DeleteDocuments) > 0
	writes := req.Replace || len(req.Upsert)+len(req.Documents) > 0
	return deletes && !writes
}

// names reports whether a request explicitly asks for a loss.
func (ch *changeRequest) names(loss impact.Loss) bool {
	if p := ch.patchFor(loss.Site); p != nil {
		return namedByPatch(p)&loss.Kind != 0
	}
	deleted := ch.request.DeleteDocuments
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

func namedByPatch(patch *wire.SitePatch) (kinds impact.ProtectionKind) {
	for _, field := range patch.Reset {
		if named := protectionFields[field]; named != 0 {
			kinds |= named | impact.Block // the option may be invalid, and fail closed
		}
	}
	if len(patch.Public) > 0 {
		kinds |= anyLogin
	}
	return kinds
}
