package gateway

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// An alias of a site reaches the same backends as the main name, through listeners of its own. It must
// not bypass a protection that a document gives only to the main name. So its listeners inherit the
// policies of the main ones, and the routes that restrict requests.

// aliasOf returns the listener of a site's main name if this one serves an alias, or else nil.
func (l *listener) aliasOf() *listener {
	name, _, found := strings.Cut(string(l.Name), policyapi.AliasInfix)
	if !found || l.parent.site == "" || string(l.Name) != policyapi.AliasListener(name, l.hostname) {
		return nil
	}
	for _, main := range l.parent.listeners {
		if string(main.Name) == name && main.Protocol == l.Protocol {
			return main
		}
	}
	return nil
}

// protectAliases attaches the routes that restrict the main name of a site to its aliases.
func (b *builder) protectAliases() {
	for _, doc := range b.byKind["ListenerSet"] {
		for _, l := range b.parents[doc.ID].listeners {
			if main := l.aliasOf(); main != nil {
				b.protectAlias(l, main)
			}
		}
	}
}

// protectAlias considers only the routes that name the main hostname, because the site's own rules outrank
// those of a wildcard. For the same reason, being attached to the alias's listener is not enough.
func (b *builder) protectAlias(alias, main *listener) {
	mainRoutes := main.routes[main.hostname]
	hasPublicRule := slices.ContainsFunc(mainRoutes, (*route).skipsLogin)
	for _, r := range mainRoutes {
		// Even without a policy of its own, a route can put a part of a public path behind the login.
		mayNarrowPublicPath := hasPublicRule && r.protector(main) != nil
		protects := r.restricts() || mayNarrowPublicPath
		if !protects || slices.Contains(alias.routes[alias.hostname], r) {
			continue
		}
		routes := append(alias.routes[alias.hostname], r)
		slices.SortFunc(routes, func(x, y *route) int { return cmp.Compare(x.order, y.order) })
		alias.routes[alias.hostname] = routes
		if !slices.Contains(r.listeners, alias) {
			r.listeners = append(r.listeners, alias)
		}
		b.hostnames++
		b.advise(Notice, specOf(r.id), "the route also serves %s on port %d, because that alias would otherwise bypass it; "+
			"add the hostname, and a parentRef for listener %s if it has none", alias.hostname, alias.Port, alias.Name)
	}
}

// skipsLogin reports whether a route has a rule that is exempt from the login.
func (r *route) skipsLogin() bool {
	return slices.ContainsFunc(r.policies, func(own listenerPolicies) bool { return own.skipLogin != nil })
}

// restricts reports whether a route has a policy of its own, a raw filter, or a rule that refuses requests.
func (r *route) restricts() bool {
	hasPolicy := func(own listenerPolicies) bool { return own.security != nil || own.traffic != nil }
	refuses := func(x *rule) bool { return x.protection().hasRawFilter || x.protection().blocks }
	return slices.ContainsFunc(r.policies, hasPolicy) || slices.ContainsFunc(r.rules, refuses)
}
