package site

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// In a file, a missing line looks like a decision. The guards here keep such a line from opening or
// deleting a site, and force overrides none of them.

// loss is a part of a site's access control that its entry omits.
type loss struct {
	// option and item are how the field without names it. item may be empty.
	option, item string
	description  string
}

// checkAccessControl refuses an entry that loses access control without naming it.
func (d difference) checkAccessControl() error {
	for _, l := range slices.Concat(d.lostOptions(), d.lostClaims(), d.lostIdentityHeaders(), d.lostPaths()) {
		if !d.names(l) {
			return refuse(wire.CodeWouldOpen, "", "the site would lose %s; restore that option, or if you mean it, add: without: [%s]",
				l.description, strings.TrimSuffix(l.option+"="+l.item, "="))
		}
	}
	return nil
}

// names reports whether the entry's field without has a loss, or its whole option.
func (d difference) names(l loss) bool {
	return slices.ContainsFunc(d.entry.Without, func(text string) bool {
		option, item, hasItem := strings.Cut(text, "=")
		sameItem := l.item != "" && (item == l.item || item == l.item+"/")
		return option == l.option && (!hasItem || sameItem)
	})
}

func hasPassword(p *wire.SitePatch) bool { return len(p.BasicAuthUser) > 0 || p.BasicAuth != "" }

func hasAuthServer(p *wire.SitePatch) bool { return p.AuthURL != "" || p.ForwardAuth != "" }

func hasLogin(p *wire.SitePatch) bool {
	return hasPassword(p) || hasAuthServer(p) || p.OIDCIssuer != ""
}

func (d difference) lostOptions() (losses []loss) {
	was, is := d.stored, d.wanted
	add := func(lost bool, option, description string) {
		if lost {
			losses = append(losses, loss{option: option, description: description})
		}
	}
	add(hasPassword(was) && !hasPassword(is), "basic-auth", "its password login")
	add(was.OIDCIssuer != "" && is.OIDCIssuer == "", "oidc", "its OIDC login")
	add(was.AuthURL != "" && !hasAuthServer(is), "auth-url", "its authentication server")
	add(was.ForwardAuth != "" && !hasAuthServer(is), "forward-auth", "its authentication server")
	add(len(was.Allow) > 0 && len(is.Allow) == 0, "allow", "its allow list")
	return losses
}

// lostClaims returns the items of oidc_allow without which more accounts are admitted. Those are a further
// condition, and the last of the alternatives.
func (d difference) lostClaims() (losses []loss) {
	now := d.wanted.OIDCAllow
	if d.wanted.OIDCIssuer == "" {
		return nil
	}
	if len(now) == 0 && len(d.stored.OIDCAllow) > 0 {
		return []loss{{option: "oidc-allow", description: "its list of admitted accounts"}}
	}
	isAlternative := func(item string) bool { return !strings.HasPrefix(item, policyapi.EmailVerifiedClaim+"=") }
	keepsAlternative := slices.ContainsFunc(now, isAlternative)
	for _, item := range d.stored.OIDCAllow {
		widens := !isAlternative(item) || !keepsAlternative
		if widens && !slices.Contains(now, item) {
			losses = append(losses, loss{"oidc-allow", item, "its condition " + item + " for accounts"})
		}
	}
	return losses
}

// lostIdentityHeaders returns the headers that a client could forge once the authentication server no
// longer sets them.
func (d difference) lostIdentityHeaders() (losses []loss) {
	if !hasAuthServer(d.stored) || !hasAuthServer(d.wanted) {
		return nil
	}
	old, now := d.stored.ForwardAuthHeader, d.wanted.ForwardAuthHeader
	if len(now) == 0 {
		now = defaultAuthHeaders()
	}
	// Read omits a list of the default headers. Only a part of that list can result from a deleted line.
	isOwnChoice := func(name string) bool { return !slices.Contains(defaultAuthHeaders(), name) }
	if len(old) == 0 && !slices.ContainsFunc(now, isOwnChoice) {
		old = defaultAuthHeaders()
	}
	for _, name := range old {
		if !slices.ContainsFunc(now, func(other string) bool { return strings.EqualFold(other, name) }) {
			losses = append(losses, loss{"forward-auth-header", name, "its protection against a forged header " + name})
		}
	}
	return losses
}

// lostPaths returns the blocked paths that are dropped, and the paths and responses whose public requests
// would go to the backend that the login protects.
func (d difference) lostPaths() (losses []loss) {
	was, is := d.stored, d.wanted
	// A shorter blocked prefix is no substitute, because the user's own rule or route may lie between them.
	stillBlocked := blockedPrefixes(is.Respond)
	for _, prefix := range blockedPrefixes(was.Respond) {
		if !slices.Contains(stillBlocked, prefix) {
			losses = append(losses, loss{"respond", prefix, "the response that blocks " + prefix})
		}
	}
	if !hasLogin(is) {
		return losses
	}
	kept := slices.Concat(itemPrefixes(is.Path), answeredPrefixes(is.Respond))
	add := func(option string, prefixes []string) {
		for _, prefix := range prefixes {
			overlaps := func(public string) bool { return isUnder(public, prefix) || isUnder(prefix, public) }
			if !slices.Contains(kept, prefix) && slices.ContainsFunc(is.Public, overlaps) {
				losses = append(losses, loss{option, prefix, "its rule for " + prefix + ", whose public requests would reach other targets without a login"})
			}
		}
	}
	add("path", itemPrefixes(was.Path))
	add("respond", answeredPrefixes(was.Respond))
	return losses
}

// itemPrefixes returns the part of each item before its "=".
func itemPrefixes(items []string) (all []string) {
	for _, item := range items {
		prefix, _, _ := strings.Cut(item, "=")
		all = append(all, prefix)
	}
	return all
}

// responsePrefixes returns the paths of some items of the field respond.
func responsePrefixes(items []string, selects func(response) bool) (all []string) {
	for _, item := range items {
		if r, err := parseResponse(item, false); err == nil && selects(r) {
			all = append(all, r.path)
		}
	}
	return all
}

func blockedPrefixes(items []string) []string {
	return responsePrefixes(items, func(r response) bool { return r.status >= http.StatusBadRequest })
}

// answeredPrefixes returns the prefixes below the root whose requests get a response from the proxy.
func answeredPrefixes(items []string) []string {
	return responsePrefixes(items, func(r response) bool { return !r.redirects() && !r.replacesTargets() })
}

// checkGatewayMove refuses to take a site from a Gateway that restricts it, only because its entry omits
// the Gateway. bind is the set's address, or "".
func (p *Plan) checkGatewayMove(bind string) error {
	if p.isNew || p.patch.Gateway != "" {
		return nil
	}
	old := p.before.listenerSet().gateway()
	if old == p.gateway {
		return nil
	}
	was, is := p.before.gatewaySettings().Bind, cmp.Or(bind, p.after.gatewaySettings().Bind.String())
	leavesAddress := !was.IsUnspecified() && was.String() != is
	if !leavesAddress && !p.hasAccessPolicy(p.before.find(old)) {
		return nil
	}
	return refuse(wire.CodeWouldOpen, "", "the site would move from %s, whose address or policy restricts it, to %s; "+
		"restore its Gateway and ports, or if you mean it, add: gateway: %s",
		old, p.gateway, strings.TrimPrefix(p.gateway, "Gateway/"))
}

// hasAccessPolicy reports whether a Gateway, which may be nil, has a policy that may require a login or a
// client certificate.
func (p *Plan) hasAccessPolicy(gateway *document) bool {
	for _, kind := range []string{security, policyapi.KindClientTrafficPolicy} {
		for d := range p.mentioning(`"` + kind + `"`) {
			if d.Kind == kind && !p.before.owns(d) && d.sectionsOf(gateway) != nil {
				return true
			}
		}
	}
	return false
}

// checkDroppedNames refuses to leave the name of a protected site to a wildcard or a site :PORT, which may have
// the same targets. It needs the documents of the whole set.
func (m *Member) checkDroppedNames() error {
	if m.previous == nil || !isProtected(m.previous) {
		return nil
	}
	d := difference{entry: m.Entry}
	for _, name := range m.Hostnames() {
		heir := m.Plan.siteFor(name)
		if heir.listenerSet() == nil {
			heir.host = ":" + strconv.Itoa(int(m.previous.HTTPPort))
		}
		isListed := heir.host == name || heir.host == m.Host || slices.Contains(heir.aliases(), name)
		const effect = "%s would lose its access control, because the site %s would serve it; "
		switch {
		case isListed || heir.listenerSet() == nil:
		case m.Entry == nil:
			return refuse(wire.CodeWouldOpen, "", effect+"if you mean it, list %s with delete: true", name, heir.host, m.Host)
		case !m.Entry.Delete && !d.names(loss{option: "alias", item: name}):
			return refuse(wire.CodeWouldOpen, "", effect+"restore the alias, or if you mean it, add: without: [alias=%[1]s]", name, heir.host)
		}
	}
	return nil
}

// checkDroppedPorts is like checkDroppedNames, for a site that leaves a port because its entry omits that.
func (m *Member) checkDroppedPorts() error {
	if m.previous == nil || m.Patch == nil || !isProtected(m.previous) {
		return nil
	}
	for _, port := range []struct {
		key              string
		old, listed, now uint16
	}{
		{"http-port", m.previous.HTTPPort, m.Entry.HTTPPort, m.Patch.HTTPPort},
		{"https-port", m.previous.HTTPSPort, m.Entry.HTTPSPort, m.Patch.HTTPSPort},
	} {
		if port.listed != 0 || port.now == 0 {
			continue
		}
		for _, host := range append(m.wildcardSites(), ":"+strconv.Itoa(int(port.old))) {
			heir := site{host: host, Lookup: m.Plan.after.Lookup}.listenerSet()
			if heir != nil && heir.listensOn(port.old) {
				return refuse(wire.CodeWouldOpen, "", "on port %d, the site would lose its access control, because the site %s would "+
					"serve it; restore the port, or if you mean it, add: %s: %d", port.old, host, port.key, port.now)
			}
		}
	}
	return nil
}

// wildcardSites returns the other sites whose hostname or alias covers one of the member's previous names.
func (m *Member) wildcardSites() (hosts []string) {
	for _, name := range m.Hostnames() {
		for strings.Contains(name, ".") {
			_, name, _ = strings.Cut(name, ".")
			other := m.Plan.siteFor("*." + name)
			if other.host != m.Host && other.listenerSet() != nil {
				hosts = append(hosts, other.host)
			}
		}
	}
	return hosts
}

func isProtected(spec *wire.SiteSpec) bool {
	return hasLogin(&wire.SitePatch{SiteSpec: *spec}) || len(spec.Allow) > 0 || blockedPrefixes(spec.Respond) != nil
}

// maxNamedSites is the number of hostnames that a message lists. The rest are only counted.
const maxNamedSites = 5

// checkPrune refuses to delete unlisted sites if the set looks like a mistake. kept counts the sites that it
// lists without deleting them, and added has the new ones among those.
func checkPrune(unlisted, added []string, kept int, only Only) error {
	others := ""
	if only == nil {
		others = `if those belong to other files, name this file's hostnames in the top-level key "only"; otherwise `
	}
	switch {
	case len(unlisted) == 0:
		return nil
	case kept == 0:
		return refuse(wire.CodeWouldPrune, PathPrune, "no site is listed, so pruning would delete all of them: %s; "+
			"%slist each with delete: true if you mean it", nameSome(unlisted), others)
	case len(added) > 0:
		return refuse(wire.CodeWouldPrune, PathPrune, "adding %s while pruning %s looks like a mistyped hostname; "+
			"%scorrect the name, or if you mean it, list each old site with delete: true", nameSome(added), nameSome(unlisted), others)
	}
	return nil
}

func nameSome(hosts []string) string {
	if len(hosts) <= maxNamedSites {
		return strings.Join(hosts, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(hosts[:maxNamedSites], ", "), len(hosts)-maxNamedSites)
}
