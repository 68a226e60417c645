package impact

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/revision"
)

// maxComparedBytes is the amount of configuration that one comparison of two revisions decodes. With
// more, the preview of the affected sites is incomplete, and the site check does not roll the change back.
const maxComparedBytes = 64 << 20

const (
	// searchRatio is how many times cheaper it is to search for a name than to decode.
	searchRatio = 256
	// itemCost is charged for each domain, rule and difference, however short.
	itemCost = 256
	maxPeers = 8

	revertible = Backend | Protocol | Rewrite | Timeout | Balancing
)

var errTooLarge = errors.New("it is too large to compare")

// comparison is the state of one comparison of two revisions.
type comparison struct {
	Diff

	before, after *index
	// changed has the names of the resources that differ, by type.
	changed map[string]map[string]bool
	// unchanged has the parts of listeners and route configurations that the index omits. It is nil
	// except in MayRemove.
	unchanged map[resourceID]ends
	// focus omits the sites that the change cannot affect. It may be nil.
	focus *revision.Focus
	// called has the changed clusters that are more than a backend, such as an authorization server.
	called []string
	chains map[[2]*revision.Chain]differences
	// rules become the Changes.
	rules []*siteRule
	work  int
}

// Compare returns what changes from one revision to another. before may be nil.
func Compare(before, after *fsm.Revision) Diff {
	c, _ := compareChanged(before, after)
	if c == nil {
		return Diff{}
	}
	c.addPeers()
	return c.result()
}

// CompareWithoutPeers is like [Compare], and saves the search for [Change.Peers].
func CompareWithoutPeers(before, after *fsm.Revision) Diff {
	c, _ := compareChanged(before, after)
	if c == nil {
		return Diff{}
	}
	return c.result()
}

// compareChanged compares the sites that may differ between two revisions. It returns nil if no resource does.
func compareChanged(before, after *fsm.Revision) (*comparison, []*fsmpb.Change) {
	changes := changesBetween(before, after)
	if len(changes) == 0 {
		return nil, nil
	}
	return compare(before, after, changes, revision.FocusOn(before, after)), changes
}

// ChangedRoutes returns the Changes and Renamed of [Compare], without peers. It may omit the rules that
// differ only within their clusters, and so keep their names.
func ChangedRoutes(before, after *fsm.Revision) []Change {
	changes := routingChanges(before, after)
	if len(changes) == 0 {
		return nil
	}
	d := compare(before, after, changes, revision.FocusOnRouting(before, after)).result()
	return slices.Concat(d.Changes, d.Renamed)
}

// compare compares the sites in a focus, which may be nil.
func compare(before, after *fsm.Revision, changes []*fsmpb.Change, focus *revision.Focus) *comparison {
	c := newComparison(changes, focus).index(before, after)
	c.findCalledClusters()
	if c.called != nil && focus != nil { // any site may depend on those
		return compare(before, after, changes, nil)
	}
	c.findDifferences(changes)
	return c
}

// changesBetween omits discovered managers, which are compared as parts of their listeners.
func changesBetween(before, after *fsm.Revision) []*fsmpb.Change {
	return withoutManagers(before, after, fsm.Diff(before, after))
}

// routingChanges is like changesBetween, for the types that decide where requests go and what they pass.
func routingChanges(before, after *fsm.Revision) []*fsmpb.Change {
	return withoutManagers(before, after, fsm.DiffOfTypes(before, after, MayProtect))
}

func withoutManagers(before, after *fsm.Revision, changes []*fsmpb.Change) []*fsmpb.Change {
	return slices.DeleteFunc(changes, func(change *fsmpb.Change) bool {
		holder := after
		if change.GetOp() == fsmpb.Change_REMOVED {
			holder = before
		}
		return revision.IsDiscoveredManager(holder, change.GetTypeUrl(), change.GetName())
	})
}

func newComparison(changes []*fsmpb.Change, focus *revision.Focus) *comparison {
	c := &comparison{focus: focus, changed: map[string]map[string]bool{}, chains: map[[2]*revision.Chain]differences{}}
	for _, change := range changes {
		if c.changed[change.GetTypeUrl()] == nil {
			c.changed[change.GetTypeUrl()] = map[string]bool{}
		}
		c.changed[change.GetTypeUrl()][change.GetName()] = true
	}
	return c
}

func (c *comparison) index(before, after *fsm.Revision) *comparison {
	c.before, c.after = c.newIndex(before), c.newIndex(after)
	return c
}

func (c *comparison) findDifferences(changes []*fsmpb.Change) {
	c.compareSites()
	pair(c.before.listeners, c.after.listeners, c.checkListeners)
	c.checkResources(changes)
	c.markDeletedSites()
}

// result ends the comparison.
func (c *comparison) result() Diff {
	if c.before.reader.Err() != nil || c.after.reader.Err() != nil {
		c.unsafe("has a resource that cannot be decoded")
	}
	for _, r := range c.rules {
		c.Changes = append(c.Changes, r.Change)
	}
	return c.Diff
}

// charge announces work, and reports whether it may be done.
func (c *comparison) charge(bytes int) bool {
	c.work += bytes
	if c.work > maxComparedBytes {
		c.Truncated = true
		c.Unsafe = cmp.Or(c.Unsafe, errTooLarge.Error())
	}
	return !c.Truncated
}

// limit is like charge, for a [revision.Reader].
func (c *comparison) limit(bytes int) error {
	if !c.charge(bytes) {
		return errTooLarge
	}
	return nil
}

func (c *comparison) decode(body []byte, into proto.Message) {
	if c.charge(len(body)) && proto.Unmarshal(body, into) != nil {
		c.unsafe("has a resource that cannot be decoded")
	}
}

func (c *comparison) anyChanged(typeURL string, names [][]byte) bool {
	return slices.ContainsFunc(names, func(name []byte) bool { return c.changed[typeURL][string(name)] })
}

// surroundings returns the differences outside a virtual host, and whether any of its rules may differ.
func (c *comparison) surroundings(old, now *host) (d differences, touched bool) {
	d = differences{}
	if old == nil || now == nil {
		return d, true
	}
	chain := c.compareChains(old.chain(), now.chain(), old.listener.Generated && now.listener.Generated)
	if !c.charge(itemCost * len(chain)) {
		return d, true
	}
	maps.Copy(d, chain)
	if old.listener.settings != now.listener.settings {
		d[trait{Other, "listener"}] = "listener changed"
	}
	if old.table.id != now.table.id || !bytes.Equal(old.table.settings, now.table.settings) {
		d[trait{Other, "route configuration"}] = "route configuration changed"
	}
	hostChanged := !bytes.Equal(old.Body, now.Body)
	clustersChanged := c.called != nil || c.anyChanged(fsm.TypeCluster, old.clusters)
	routeFiltersMayDiffer := chain != nil && encoded.Last(old.Body, encoded.HostRoutes, encoded.RouteFilters) != nil
	return d, len(d) > 0 || hostChanged || clustersChanged || routeFiltersMayDiffer
}

// siteOf returns the site of two versions of a host, of which one may be nil. A new site :PORT replaces
// the Gateway's host for "*".
func siteOf(old, now *host) string {
	if now != nil && now.site != now.domain {
		return now.site
	}
	return cmp.Or(old, now).site
}

// compareSites compares all hosts of the sites that a difference touches.
func (c *comparison) compareSites() {
	touched, hosts := map[string]bool{}, map[string][][2]*host{}
	pair(c.before.hosts, c.after.hosts, func(old, now *host) {
		site := siteOf(old, now)
		hosts[site] = append(hosts[site], [2]*host{old, now})
		if _, differs := c.surroundings(old, now); differs {
			touched[site] = true
		}
	})
	for _, site := range slices.Sorted(maps.Keys(touched)) {
		rules := map[string]*siteRule{}
		for _, h := range hosts[site] {
			c.compareRules(h[0], h[1], func(a, b *rule, d differences) {
				name := cmp.Or(a, b).name()
				rules[name] = cmp.Or(rules[name], &siteRule{Change: Change{Site: site, Rule: name}})
				c.merge(rules[name], cmp.Or(h[0], h[1]).listener, a, b, d)
			})
			c.checkHosts(h[0], h[1])
		}
		if c.Truncated {
			return
		}
		for _, name := range slices.Sorted(maps.Keys(rules)) {
			c.record(rules[name])
		}
	}
}

// siteRule collects a site's rules with one name.
type siteRule struct {
	Change

	old, now []*rule
	details  []string
	// unaffected has both versions of the rule on the separate listeners where it is unchanged.
	unaffected map[*rule]bool
}

// merge adds the versions of a rule on one listener.
func (c *comparison) merge(r *siteRule, l *listener, a, b *rule, d differences) {
	var detail string
	aspects := Other
	switch {
	case a == nil:
		detail = fmt.Sprintf("added on %s: %s", l.place, b.outcome())
		if c.before.sites[r.Site] {
			c.unsafe("adds the rule %s of %s", r.Rule, r.Site)
		}
	case b == nil:
		detail = "removed from " + l.place
		c.unsafe("removes the rule %s of %s", r.Rule, r.Site)
	case len(d) == 0 && a.Fixed: // a redirect to HTTPS does not stand in for the rule that it leads to
		return
	case len(d) == 0 && l.isSeparate():
		if r.unaffected == nil {
			r.unaffected = map[*rule]bool{}
		}
		r.unaffected[a], r.unaffected[b] = true, true
	default:
		aspects, detail = c.summarize(r.Site, d)
		if len(d) > 0 && (a.fragile || b.fragile) {
			c.unsafe("changes the rule %s of %s, which fails closed or has filters for single backends", r.Rule, r.Site)
		}
	}
	if detail != "" {
		r.Aspects, r.details = r.Aspects|aspects, append(r.details, detail)
	}
	if a != nil {
		r.old = append(r.old, a)
	}
	if b != nil {
		r.now = append(r.now, b)
	}
}

// omitUnaffected keeps the successes on other listeners from hiding the failures of a changed rule.
func (r *siteRule) omitUnaffected() {
	count := len(r.unaffected) / 2
	r.Partial = count > 0 && count < min(len(r.old), len(r.now)) && r.details != nil
	if r.Partial {
		isUnaffected := func(version *rule) bool { return r.unaffected[version] }
		r.old = slices.DeleteFunc(r.old, isUnaffected)
		r.now = slices.DeleteFunc(r.now, isUnaffected)
	}
}

func (c *comparison) record(r *siteRule) {
	r.omitUnaffected()
	r.Old, r.New, r.Detail = routeOf(r.old), routeOf(r.now), list(slices.Compact(r.details), "; ")
	switch {
	case r.details == nil:
		if !reflect.DeepEqual(r.Old, r.New) {
			c.Renamed = append(c.Renamed, r.Change)
		}
		return
	case r.Old == nil:
		r.Aspects = 0
	case r.New == nil && c.after.sites[r.Site]:
		r.Aspects, r.Detail = 0, "rule removed"
	case r.New == nil:
		r.Aspects, r.Detail = 0, "no longer served"
	}
	c.rules = append(c.rules, r)
}

func routeOf(rules []*rule) *Route {
	if rules == nil {
		return nil
	}
	out := &Route{Fixed: true, Hidden: true}
	for _, r := range rules {
		out.Hidden = out.Hidden && r.Hidden
		out.SmallestShare = max(out.SmallestShare, r.SmallestShare)
		out.Stats, out.Logs, out.Fixed = append(out.Stats, r.Stats...), append(out.Logs, r.Logs...), out.Fixed && r.Fixed
	}
	slices.Sort(out.Stats)
	slices.Sort(out.Logs)
	out.Stats, out.Logs = slices.Compact(out.Stats), slices.Compact(out.Logs)
	return out
}

// compareRules visits all rules of a host, with the differences of those that both versions have.
func (c *comparison) compareRules(old, now *host, visit func(a, b *rule, d differences)) {
	shared, _ := c.surroundings(old, now)
	from, to, site := c.before.decodeHost(old), c.after.decodeHost(now), siteOf(old, now)
	if c.Truncated {
		return
	}
	if old != nil && now != nil {
		shared.compare(from.traits, to.traits)
		c.summarize(site, shared) // a host with a matcher tree has no rules
	}
	moved, rewritten := c.reordered(from.rules, to.rules), false
	pair(from.rules, to.rules, func(a, b *rule) {
		if !c.charge(itemCost * len(shared)) {
			return
		}
		d := maps.Clone(shared)
		if a != nil && b != nil {
			d.compareRules(a, b)
		}
		if moved[b] {
			d[trait{Other, "rule order"}] = "rule order changed"
		}
		rewritten = rewritten || d[fieldTrait("prefix_rewrite")]+d[fieldTrait("host_rewrite_literal")] != ""
		visit(a, b, d)
	})
	// The translator adds these checks for any filter that depends on the path, even for a rewrite.
	if from.pathChecks != to.pathChecks && !rewritten && c.before.sites[site] {
		c.unsafe("changes the paths that %s refuses", site)
	}
}

// reordered returns the new rules that have changed places with one that may match the same requests.
func (c *comparison) reordered(before, after keyed[rule]) map[*rule]bool {
	var earlier []*rule
	moved, highest := map[*rule]bool{}, 0
	pair(before, after, func(old, now *rule) {
		if old == nil || now == nil {
			return
		}
		if now.position < highest && c.charge(len(earlier)) {
			for _, other := range earlier {
				if other.position > now.position && other.overlaps(now) {
					moved[other], moved[now] = true, true
				}
			}
		}
		earlier, highest = append(earlier, now), max(highest, now.position)
	})
	return moved
}

// summarize describes differences, with protections first, and records those that are unsafe.
func (c *comparison) summarize(site string, d differences) (aspects Aspect, detail string) {
	var phrases []string
	for _, t := range slices.SortedFunc(maps.Keys(d), func(a, b trait) int {
		return cmp.Or(cmp.Compare(a.aspect&^Protection, b.aspect&^Protection), cmp.Compare(a.name, b.name))
	}) {
		aspects, phrases = aspects|t.aspect, append(phrases, d[t])
		if t.aspect&revertible == 0 {
			c.unsafe("changes the %s of %s", t.name, site)
		}
	}
	return aspects, list(phrases, "; ")
}
