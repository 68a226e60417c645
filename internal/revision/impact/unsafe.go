package impact

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/revision"
)

// The checks in this file account for the differences that no rule shows. Each accepts only the cases
// that it knows.

// unsafe records the first reason against a rollback.
func (c *comparison) unsafe(format string, args ...any) {
	if c.Unsafe == "" {
		c.Unsafe = "it also " + fmt.Sprintf(format, args...)
	}
}

// checkHosts also covers a host without rules, which keeps requests away from a wildcard.
func (c *comparison) checkHosts(old, now *host) {
	switch {
	case now == nil:
		c.unsafe("removes %s from %s", old.site, old.listener.place)
	case old != nil:
	case c.before.sites[now.site], now.table.HasVHDS():
		c.unsafe("adds %s to %s", now.site, now.listener.place)
	case c.charge(len(c.before.wildcards)):
		for _, w := range c.before.wildcards {
			prefix, suffix, _ := strings.Cut(w.domain, "*")
			if w.listener.port == now.listener.port && strings.HasSuffix(now.domain, suffix) &&
				(strings.HasPrefix(now.domain, prefix) || strings.HasPrefix(now.domain, "*")) {
				c.unsafe("adds %s, which takes requests from %s", now.site, w.site)
			}
		}
	}
}

// checkListeners accepts only the listeners and filter chains that the translator adds for new sites.
// Raw ones have too many ways to take connections from others.
func (c *comparison) checkListeners(old, now *listener) {
	switch {
	case now == nil:
		c.unsafe("removes listener %s", old.Name)
	case old == nil:
		portInUse := slices.ContainsFunc(c.before.listeners.items, func(l *listener) bool { return l.port == now.port })
		if !now.Generated || len(now.Chains) == 0 || portInUse {
			c.unsafe("adds listener %s", now.Name)
		}
		c.checkChains(nil, now)
	case old.Name != now.Name || old.settings != now.settings:
		c.unsafe("changes listener %s", now.Name)
	case c.changed[fsm.TypeListener][now.Name] || slices.ContainsFunc(now.Chains, c.changesLastFilter):
		c.checkChains(old.Chains, now)
	}
}

// changesLastFilter reports whether a chain's last filter receives another configuration through ECDS.
func (c *comparison) changesLastFilter(ch *revision.Chain) bool {
	return ch.Extension != "" && c.changed[fsm.TypeExtension][ch.Extension]
}

// checkChains compares all filter chains of a listener, including those that lead to no rule.
func (c *comparison) checkChains(oldChains []*revision.Chain, l *listener) {
	// kept has the unchanged chains, which pair visits before the added ones. A generated chain has one name.
	kept := names.ServerNames[bool]{}
	pair(byMatch(oldChains), byMatch(l.Chains), func(old, now *revision.Chain) {
		name := firstServerName(cmp.Or(old, now))
		switch {
		case old == nil:
			_, shadows := kept.Find(name)
			forNewSite := l.Generated && now.Manager != nil
			if !forNewSite || shadows || kept["*"] {
				c.unsafe("adds the filter chain for %s to listener %s", name, l.Name)
			}
		case now == nil || len(c.compareChains(old, now, l.Generated)) > 0:
			c.unsafe("changes the filter chain for %s of listener %s", name, l.Name)
		default:
			kept[name] = true
		}
	})
}

// byMatch prepares filter chains for pairing.
func byMatch(chains []*revision.Chain) (out keyed[revision.Chain]) {
	for _, ch := range chains {
		if ch.Default {
			out.add("default", ch)
		} else {
			out.add("match "+string(encoded.Last(ch.Body, encoded.ChainMatch)), ch)
		}
	}
	return out
}

// firstServerName returns "*" for a chain without server names.
func firstServerName(ch *revision.Chain) string {
	if len(ch.ServerNames) == 0 {
		return "*"
	}
	return strings.ToLower(ch.ServerNames[0])
}

func (c *comparison) checkResources(changes []*fsmpb.Change) {
	if c.called != nil {
		c.unsafe("changes cluster %s, which a filter or another setting uses", c.called[0])
	}
	policies := map[string]bool{}
	for _, changed := range c.rules {
		for _, r := range slices.Concat(changed.old, changed.now) {
			for _, id := range r.policies {
				policies[id] = true
			}
		}
	}
	for _, change := range changes {
		url, name := change.GetTypeUrl(), change.GetName()
		if url == fsm.TypeDocument && (!isSafeDocument(change, policies[name]) || c.changesIngressAccess(name)) {
			c.unsafe("changes %s", name)
		}
		old, _ := c.before.revision.Resource(url, name)
		now, _ := c.after.revision.Resource(url, name)
		sameDelivery := old.GetTtlMs() == now.GetTtlMs() && slices.Equal(old.GetAliases(), now.GetAliases())
		if !sameDelivery || !c.isAccountedFor(change) {
			c.unsafe("changes %s %s", fsm.ShortType(url), name)
		}
	}
}

// isAccountedFor reports whether the comparisons of listeners and rules have seen all that a resource's
// change does to proxies.
func (c *comparison) isAccountedFor(change *fsmpb.Change) bool {
	url, name := change.GetTypeUrl(), change.GetName()
	added := change.GetOp() == fsmpb.Change_ADDED
	isGenerated := c.after.revision.IsGenerated(name)
	id := resourceID{url, name}
	followedInBoth := change.GetOp() == fsmpb.Change_UPDATED && c.before.followed[id] && c.after.followed[id]
	unchanged := func(part func(body []byte) []byte) bool {
		return bytes.Equal(part(c.before.body(url, name)), part(c.after.body(url, name)))
	}

	switch url {
	case fsm.TypeListener:
		return true // see checkListeners
	case fsm.TypeRoute:
		return c.after.followed[id] && (added && isGenerated || unchanged(revision.TableSettings))
	case fsm.TypeScopedRoute:
		return followedInBoth && unchanged(revision.ScopeSettings)
	case fsm.TypeVirtualHost:
		return followedInBoth
	case fsm.TypeCluster: // a bootstrap may use a cluster that no route does
		if added {
			return isGenerated || c.after.backends[name]
		}
		return c.before.backends[name] && (c.after.backends[name] || change.GetOp() == fsmpb.Change_REMOVED)
	case fsm.TypeExtension:
		// checkChains has compared a connection manager, and the rules have compared their credentials.
		return followedInBoth || isGenerated && (added || isCredentials(name))
	}
	return !fsm.IsServed(url)
}

// isSafeDocument reports whether the generated resources show all that matters about a document's
// change. They do not for a revoked grant, or for a SecurityPolicy that awaits its route. applied says whether
// the document is a policy of a changed rule.
func isSafeDocument(change *fsmpb.Change, applied bool) bool {
	switch kind, _, _ := strings.Cut(change.GetName(), "/"); kind {
	case "Service", "Backend", "BackendTLSPolicy", "ConfigMap", "HTTPRouteFilter":
		return true
	case "HTTPRoute", "GRPCRoute", kinds.Ingress:
		return change.GetOp() != fsmpb.Change_REMOVED
	case "Gateway", "ListenerSet", "ReferenceGrant", "Namespace":
		return change.GetOp() == fsmpb.Change_ADDED
	case "BackendTrafficPolicy":
		return applied
	}
	return false
}

// changesIngressAccess reports whether a document is an Ingress whose change stands for that of a SecurityPolicy.
func (c *comparison) changesIngressAccess(id string) bool {
	rules := func(rev *fsm.Revision) string {
		res, _ := rev.Resource(fsm.TypeDocument, id)
		return generated.StoredAccessRules(res.GetBody())
	}
	return kinds.IsIngressID(id) && rules(c.before.revision) != rules(c.after.revision)
}
