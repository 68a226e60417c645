package impact

import (
	"bytes"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// MayRemove reports whether a change may remove a rule or a protection. If it reports false, [Compare]
// has no removed rule, and [LostProtections] no loss.
//
// It is cheaper than those, and may report true although nothing is removed.
func MayRemove(before, after *fsm.Revision) bool {
	changes := routingChanges(before, after)
	if len(changes) == 0 {
		return false
	}
	focus := revision.FocusOnRouting(before, after)
	if focus == nil {
		return mayRemoveWithoutFocus(before, after, changes)
	}
	return newComparison(changes, focus).index(before, after).removes(func(_, now *host) bool { return now == nil })
}

// mayRemoveWithoutFocus leaves the unchanged filter chains and virtual hosts out of its index. So it
// cannot follow requests to another host, and reports true whenever they might move. A new site moves no
// HTTP request, unless an existing host matches its name.
func mayRemoveWithoutFocus(before, after *fsm.Revision, changes []*fsmpb.Change) bool {
	if before.Len(fsm.TypeListener) == 0 || onlyAddsSites(before, after, changes) {
		return false
	}
	c := newComparison(changes, nil)
	c.unchanged = map[resourceID]ends{}
	for _, change := range changes {
		if !c.findUnchangedParts(before, after, change) {
			return true
		}
	}
	return c.index(before, after).removes(func(old, now *host) bool { return !isSameHost(old, now) })
}

// removes reports whether a host loses a rule or a protection, or is suspect. isSuspect gets nil for a
// missing version, and must report true for a removed host.
func (c *comparison) removes(isSuspect func(old, now *host) bool) bool {
	suspect := false
	pair(c.before.hosts, c.after.hosts, func(old, now *host) {
		suspect = suspect || isSuspect(old, now) || old != nil && c.losesRule(old, now)
	})
	if suspect {
		return true
	}
	losses := c.losses()
	return losses.Items != nil || losses.Incomplete != ""
}

// RemovedSites returns the sorted names of the sites that only the first revision has. A site for TCP or
// TLS connections is named by its server name, if it has one, and its port.
func RemovedSites(before, after *fsm.Revision) []string {
	return newComparison(nil, revision.FocusOnRouting(before, after)).index(before, after).removedSites()
}

func (c *comparison) removedSites() (removed []string) {
	if c.Truncated {
		return nil
	}
	kept := c.after.allSites()
	for site, isSite := range c.before.allSites() {
		if isSite && !kept[site] {
			removed = append(removed, site)
		}
	}
	return distinct(removed)
}

func (x *index) allSites() map[string]bool {
	sites := maps.Clone(x.sites)
	for _, l := range x.listeners.items {
		for _, chain := range l.Chains {
			if chain.Manager == nil && chain.Filter != nil {
				sites[firstServerName(chain)+" on "+l.place] = true
			}
		}
	}
	return sites
}

// ends counts the items with which two versions of a list begin and end alike.
type ends struct{ head, tail int }

func commonEnds[T any](old, now []T, equal func(a, b T) bool) (e ends) {
	n := min(len(old), len(now))
	for e.head < n && equal(old[e.head], now[e.head]) {
		e.head++
	}
	for e.head+e.tail < n && equal(old[len(old)-1-e.tail], now[len(now)-1-e.tail]) {
		e.tail++
	}
	return e
}

// has reports whether an item of a list with n items is at one of the ends.
func (e ends) has(i, n int) bool { return i < e.head || i >= n-e.tail }

// findUnchangedParts records the unchanged filter chains of a listener, or the unchanged virtual hosts
// of a route configuration. It reports false if the change can affect these too.
func (c *comparison) findUnchangedParts(before, after *fsm.Revision, change *fsmpb.Change) bool {
	id := resourceID{change.GetTypeUrl(), change.GetName()}
	if id.typeURL == fsm.TypeExtension && generated.IsFilter(id.name) && !generated.IsBlockList(id.name) {
		return true // a route's metadata says what these filters do
	}
	if change.GetOp() != fsmpb.Change_UPDATED {
		return false
	}
	from, _ := before.Resource(id.typeURL, id.name)
	to, _ := after.Resource(id.typeURL, id.name)
	old, now := from.GetBody(), to.GetBody()
	switch id.typeURL {
	case fsm.TypeRoute:
		c.unchanged[id] = commonEnds(encoded.All(old, encoded.TableHosts), encoded.All(now, encoded.TableHosts), bytes.Equal)
		return bytes.Equal(revision.TableSettings(old), revision.TableSettings(now))
	case fsm.TypeListener:
		old, now = revision.ListenerBody(before, from), revision.ListenerBody(after, to)
		oldChains, newChains := encoded.All(old, encoded.ListenerChains), encoded.All(now, encoded.ListenerChains)
		c.unchanged[id] = commonEnds(oldChains, newChains, bytes.Equal)
		sameMatch := func(a, b []byte) bool {
			return bytes.Equal(encoded.Last(a, encoded.ChainMatch), encoded.Last(b, encoded.ChainMatch))
		}
		sameSettings := bytes.Equal(encoded.Without(old, encoded.ListenerChains), encoded.Without(now, encoded.ListenerChains))
		return sameSettings && slices.EqualFunc(oldChains, newChains, sameMatch)
	}
	return false
}

// dropUnchangedChains removes the filter chains whose settings and routes are both unchanged, if the
// comparison omits unchanged parts.
func (c *comparison) dropUnchangedChains(l *revision.Listener) {
	if c.unchanged == nil {
		return
	}
	same, listenerChanged := c.unchanged[resourceID{fsm.TypeListener, l.Name}]
	ordinary := len(l.Chains)
	if ordinary > 0 && l.Chains[ordinary-1].Default {
		ordinary--
	}
	var kept []*revision.Chain
	for i, ch := range l.Chains {
		chainChanged := listenerChanged && !same.has(i, ordinary)
		table := encoded.Last(ch.Manager, encoded.ManagerRDS, encoded.RDSName)
		hasScopes := encoded.Last(ch.Manager, encoded.ManagerScopes) != nil
		if chainChanged || hasScopes || c.changed[fsm.TypeRoute][string(table)] {
			kept = append(kept, ch)
		}
	}
	l.Chains = kept
}

// isOmitted returns a function that reports whether the comparison omits a table's i-th virtual host.
func (c *comparison) isOmitted(t *table) func(i int) bool {
	same, known := c.unchanged[resourceID{fsm.TypeRoute, t.Resource}]
	if !known || c.changed[fsm.TypeListener][t.listener.Name] {
		return func(int) bool { return false }
	}
	n := len(encoded.All(t.Body, encoded.TableHosts))
	return func(i int) bool { return same.has(i, n) }
}

// isSameHost reports whether a host, of which either version may be nil, keeps its place and its role.
func isSameHost(old, now *host) bool {
	if old == nil || now == nil {
		return false
	}
	return old.table.id == now.table.id && (len(old.clusters) > 0 || len(now.clusters) == 0)
}

// losesRule reports whether a host lacks one of its earlier matches.
func (c *comparison) losesRule(old, now *host) bool {
	if bytes.Equal(old.Body, now.Body) {
		return false
	}
	matches := map[string]int{}
	for r := range c.after.reader.Rules(now.Host) {
		matches[encode(r.Match)]++
	}
	for r := range c.before.reader.Rules(old.Host) {
		match := encode(r.Match)
		if matches[match] == 0 {
			return true
		}
		matches[match]--
	}
	return false
}
