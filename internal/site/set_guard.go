package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// In a file, a missing line looks like a decision. The guards here keep such a line from opening or
// deleting a site, and force overrides none of them.

// checkAccessControl refuses an entry that loses access control without naming it.
func (d difference) checkAccessControl() error {
	was, is := d.stored, d.wanted
	hasServer := is.AuthURL != "" || is.ForwardAuth != ""
	for _, guard := range []struct {
		lost       bool
		name, what string
	}{
		{was.BasicAuthUser != nil && len(is.BasicAuthUser) == 0 && is.BasicAuth == "", "basic-auth", "its password login"},
		{was.OIDCIssuer != "" && is.OIDCIssuer == "", "oidc", "its OIDC login"},
		{was.AuthURL != "" && !hasServer, "auth-url", "its authentication server"},
		{was.ForwardAuth != "" && !hasServer, "forward-auth", "its authentication server"},
		{was.Allow != nil && len(is.Allow) == 0, "allow", "its allow list"},
	} {
		if guard.lost && !d.names(guard.name, "") {
			return wouldOpen(guard.what, guard.name)
		}
	}
	if item := lostClaim(was.OIDCAllow, is.OIDCAllow); item != "" && is.OIDCIssuer != "" && !d.names("oidc-allow", item) {
		return wouldOpen("its condition "+item+" for accounts", "oidc-allow")
	}
	stillBlocked := blockedPrefixes(is.Respond)
	for _, prefix := range blockedPrefixes(was.Respond) {
		if !slices.Contains(stillBlocked, prefix) && !d.names("respond", prefix) {
			return wouldOpen("the response that blocks "+prefix, "respond="+prefix)
		}
	}
	return nil
}

// names reports whether the entry's field without has an option, or one of its items.
func (d difference) names(option, item string) bool {
	return slices.ContainsFunc(d.entry.Without, func(text string) bool {
		name, value, hasItem := strings.Cut(text, "=")
		sameItem := item != "" && (value == item || value == item+"/")
		return name == option && (!hasItem || sameItem)
	})
}

func wouldOpen(what, name string) error {
	return refuse(wire.CodeWouldOpen, "", "the site would lose %s; restore that option, or if you mean it, add: without: [%s]", what, name)
}

// lostClaim returns an old item of oidc_allow without which more accounts are admitted, or "". Those are
// a further condition, and the last of the alternatives.
func lostClaim(old, now []string) string {
	isCondition := func(item string) bool { return strings.HasPrefix(item, policyapi.EmailVerifiedClaim+"=") }
	hasAlternative := slices.ContainsFunc(now, func(item string) bool { return !isCondition(item) })
	for _, item := range old {
		if !slices.Contains(now, item) && (isCondition(item) || !hasAlternative) {
			return item
		}
	}
	return ""
}

func blockedPrefixes(responses []string) (all []string) {
	for _, item := range responses {
		if prefix, blocked := IsBlocked(item); blocked {
			all = append(all, prefix)
		}
	}
	return all
}

// checkGatewayMove refuses to take a site from a Gateway that restricts it, only because its entry omits
// the Gateway. bind is the set's address, or "".
func (p *Plan) checkGatewayMove(bind string) error {
	if p.isNew || p.patch.Gateway != "" || p.before.listenerSet().gateway() == p.gateway {
		return nil
	}
	old, was := p.before.listenerSet().gateway(), p.before.gatewaySettings().Bind
	restricts := !was.IsUnspecified() && was.String() != cmp.Or(bind, p.after.gatewaySettings().Bind.String())
	for d := range p.users(old) {
		restricts = restricts || d.Kind == security
	}
	if !restricts {
		return nil
	}
	return refuse(wire.CodeWouldOpen, "", "%s would move from %s, whose address or policy restricts it, to %s; "+
		"restore its Gateway and ports, or if you mean it, add to the site: gateway: %s",
		p.change.Host, old, p.gateway, strings.TrimPrefix(p.gateway, "Gateway/"))
}

// maxNamedSites is the number of hostnames that a message lists. The rest are only counted.
const maxNamedSites = 5

// checkPrune refuses to delete unlisted sites if the set looks like a mistake. kept counts the sites that it
// lists without deleting them, and added has the new ones among those.
func checkPrune(unlisted, added []string, kept int) error {
	switch {
	case len(unlisted) == 0:
		return nil
	case kept == 0:
		return refuse(wire.CodeWouldPrune, PathPrune, "no site is listed, so pruning would delete all of them: %s; "+
			"if you mean it, list each with delete: true", nameSome(unlisted))
	case len(added) > 0:
		return refuse(wire.CodeWouldPrune, PathPrune, "adding %s while pruning %s looks like a mistyped hostname; "+
			"correct it, or if you mean it, list each old site with delete: true", nameSome(added), nameSome(unlisted))
	}
	return nil
}

func nameSome(hosts []string) string {
	if len(hosts) <= maxNamedSites {
		return strings.Join(hosts, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(hosts[:maxNamedSites], ", "), len(hosts)-maxNamedSites)
}
