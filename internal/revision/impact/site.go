package impact

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// ChangesOfSite returns the Changes of [CompareWithoutPeers] for one site, and decodes no other site with an
// exact name. It does not set [Change.SiteDeleted], which depends on the others.
//
// It reports false if only a comparison of the whole revisions can tell.
func ChangesOfSite(before, after *fsm.Revision, site string) ([]Change, bool) {
	isExactName := site != "" && !strings.ContainsAny(site, "*:")
	if !isExactName || !before.HasDocuments() || !after.HasDocuments() {
		return nil, false
	}
	changes := changesBetween(before, after)
	if len(changes) == 0 {
		return nil, true
	}
	c := newComparison(changes, revision.FocusOnSites(site))
	c.site = site
	c.index(before, after)
	if !c.before.narrowToSite() || !c.after.narrowToSite() {
		return nil, false
	}
	c.findCalledClusters()
	c.compareSites()
	diff := c.result()
	if diff.Truncated {
		return nil, false
	}
	return diff.Changes, true
}

// narrowToSite drops the hosts of all but the comparison's site. It reports false if a host is not generated
// for that site alone, since the chains that the focus omits may then matter.
func (x *index) narrowToSite() bool {
	isOther := func(h *host) bool { return h.site != x.site }
	x.hosts.items = slices.DeleteFunc(x.hosts.items, isOther)
	for key, hosts := range x.hosts.byKey {
		x.hosts.byKey[key] = slices.DeleteFunc(hosts, isOther)
	}
	return !slices.ContainsFunc(x.hosts.items, func(h *host) bool { return h.OnlySite() != x.site })
}
