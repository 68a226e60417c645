package impact

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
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
		c.unsafe("removes %s from port %d", old.site, old.listener.port)
	case old != nil:
	case c.before.sites[now.site], last(now.settings, tableVHDS) != nil:
		c.unsafe("adds %s to port %d", now.site, now.listener.port)
	case c.charge(len(c.before.wildcards)):
		for _, w := range c.before.wildcards {
			prefix, suffix, _ := strings.Cut(w.site, "*")
			if w.listener.port == now.listener.port && strings.HasSuffix(now.site, suffix) &&
				(strings.HasPrefix(now.site, prefix) || strings.HasPrefix(now.site, "*")) {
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
		c.unsafe("removes listener %s", old.name)
		return
	case old == nil:
		samePort := func(l *listener) bool { return l.port == now.port }
		if !now.generated || now.chains.items == nil || slices.ContainsFunc(c.before.listeners.items, samePort) {
			c.unsafe("adds listener %s", now.name)
		}
		old = &listener{}
	case old.name != now.name || old.settings != now.settings:
		c.unsafe("changes listener %s", now.name)
	case !c.changed[fsm.TypeListener][now.name]:
		return
	}
	existing := map[string]*chain{}
	pair(old.chains, now.chains, func(a, b *chain) {
		switch {
		case a == nil:
			if !now.generated || b.manager == nil || chainFor(existing, b.names[0]) != nil {
				c.unsafe("adds the filter chain for %s to listener %s", b.names[0], now.name)
			}
		case b == nil || len(c.compareChains(a, b, now.generated)) > 0:
			c.unsafe("changes the filter chain for %s of listener %s", a.names[0], now.name)
		default:
			existing[a.names[0]] = a // a generated chain has one name
		}
	})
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
		url, name, added := change.GetTypeUrl(), change.GetName(), change.GetOp() == fsmpb.Change_ADDED
		generated, safe := c.after.revision.IsGenerated(name), !fsm.IsServed(url)
		switch url {
		case fsm.TypeListener:
			safe = true // see checkListeners
		case fsm.TypeRoute:
			safe = c.after.tables[name] && (added && generated ||
				bytes.Equal(tableSettings(c.before.body(url, name)), tableSettings(c.after.body(url, name))))
		case fsm.TypeCluster: // a bootstrap may use a cluster that no route does
			safe = added && (generated || c.after.backends[name]) ||
				c.before.backends[name] && (c.after.backends[name] || change.GetOp() == fsmpb.Change_REMOVED)
		case fsm.TypeExtension: // the rules have compared their credentials
			safe = generated && (added || isCredentials(name))
		case fsm.TypeDocument:
			if !isSafeDocument(change, policies[name]) || c.changesIngressAccess(name) {
				c.unsafe("changes %s", name)
			}
		}
		old, _ := c.before.revision.Resource(url, name)
		now, _ := c.after.revision.Resource(url, name)
		if !safe || old.GetTtlMs() != now.GetTtlMs() || !slices.Equal(old.GetAliases(), now.GetAliases()) {
			c.unsafe("changes %s %s", fsm.ShortType(url), name)
		}
	}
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
		return routepolicy.StoredAccessRules(res.GetBody())
	}
	return kinds.IsIngressID(id) && rules(c.before.revision) != rules(c.after.revision)
}

// findCalledClusters searches the old revision for the names of the changed clusters, everywhere but in
// backends and in other names. Unlike references, this also covers scripts and unknown extensions. A use
// that only the new revision has is a difference of its own.
func (c *comparison) findCalledClusters() {
	if c.changed[fsm.TypeCluster] == nil || c.Truncated {
		return
	}
	var text strings.Builder
	seen := map[string]bool{} // sites repeat most settings
	add := func(messages [][]byte, skip ...protowire.Number) {
		for _, body := range messages {
			for number, field := range fields(body) {
				if !slices.Contains(skip, number) && !seen[string(field)] {
					seen[string(field)] = true
					text.Write(field)
				}
			}
		}
	}
	addTable := func(body []byte) {
		add(all(body), tableName, tableHosts)
		add(all(body, tableHosts), hostName, hostDomains, hostRoutes)
		add(all(body, tableHosts, hostRoutes), routeName, routeStats, routeMatch, routeAction)
		for _, action := range all(body, tableHosts, hostRoutes, routeAction) {
			add(all(action), actionCluster, actionWeighted, actionHost)
			add(all(action, actionWeighted, weightedItems), itemName)
		}
	}
	for _, l := range c.before.listeners.items {
		text.WriteString(l.settings)
		for _, ch := range l.chains.items {
			filters := all(ch.body, chainFilters)
			if ch.manager != nil {
				filters = filters[:len(filters)-1]
			}
			add(filters, filterName)
			add(all(ch.body), chainName, chainMatch, chainFilters)
			add(all(ch.manager), managerStats, managerRDS, managerTable)
			add(all(ch.manager, managerRDS), rdsName)
			addTable(last(ch.manager, managerTable))
		}
	}
	for _, url := range slices.DeleteFunc(c.before.revision.Types(), func(url string) bool { return !fsm.IsServed(url) }) {
		for res := range c.before.revision.Resources(url) {
			switch url {
			case fsm.TypeListener:
			case fsm.TypeRoute:
				addTable(res.GetBody())
			case fsm.TypeCluster:
				add(all(res.GetBody()), clusterName, clusterStats, clusterEDS, clusterAssignment)
				add(all(res.GetBody(), clusterEDS), edsService)
			default:
				add(all(res.GetBody()))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.changed[fsm.TypeCluster])) {
		if c.charge(text.Len()/searchRatio) && mentions(text.String(), name) {
			c.called = append(c.called, name)
		}
	}
}

// mentions reports whether encoded configuration has a name as a field's value, or quoted in a script.
func mentions(config, name string) bool {
	return strings.Contains(config, name) && slices.ContainsFunc(
		[]string{string(protowire.AppendString(nil, name)), `"` + name + `"`, "'" + name + "'", "[" + name + "]"},
		func(form string) bool { return strings.Contains(config, form) })
}
