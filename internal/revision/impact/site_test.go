package impact

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/revision"
)

// compareBySite returns the result of Compare, and checks that ChangesOfSite agrees with it for the changed
// sites and a few others.
func compareBySite(t *testing.T, before, after *fsm.Revision) Diff {
	t.Helper()
	diff := Compare(before, after)
	bySite := map[string][]Change{"missing.test": nil}
	hosts := newComparison(nil, nil).newIndex(after).hosts.items
	for _, h := range hosts[:min(len(hosts), 4)] {
		bySite[h.site] = nil
	}
	for _, c := range diff.Changes {
		c.Peers = nil
		c.SiteDeleted = false
		bySite[c.Site] = append(bySite[c.Site], c)
	}
	for site, want := range bySite {
		if got, ok := ChangesOfSite(before, after, site); ok && !reflect.DeepEqual(got, want) {
			t.Errorf("the changes of %s:\n got %+v\nwant %+v", site, got, want)
		}
	}
	return diff
}

// A change of many sites has no focus, which must not matter to one of them.
func TestChangesOfSiteDecodesNoOther(t *testing.T) {
	in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies, wire.FeatureRequests}}
	var old, now []string
	for i := range 34 {
		old = append(old, fmt.Sprintf(`s%d.test targets: ["10.0.0.5:80"]`, i)+secure)
		now = append(now, fmt.Sprintf(`s%d.test targets: ["10.0.0.6:80"]`, i))
	}
	base := newFleet().with(t, old...)
	before, after := base.revision(t, in), base.with(t, now...).revision(t, in)
	if revision.FocusOn(before, after) != nil {
		t.Fatal("the change has a focus")
	}
	changes, ok := ChangesOfSite(before, after, "s7.test")
	isOwn := func(c Change) bool { return c.Site == "s7.test" && c.Aspects == Backend }
	if !ok || !slices.ContainsFunc(changes, isOwn) {
		t.Fatalf("got %+v, %t", changes, ok)
	}
	one := testing.AllocsPerRun(1, func() { ChangesOfSite(before, after, "s7.test") })
	all := testing.AllocsPerRun(1, func() { CompareWithoutPeers(before, after) })
	if one > all/6 {
		t.Errorf("one site takes %.0f allocations, and all take %.0f", one, all)
	}
}

func TestChangesOfSiteIncludeCalledClusters(t *testing.T) {
	with := func(timeout string) *fsm.Revision {
		return revisionOf(t, twoPorts, script("call('auth')"),
			typed("config.cluster.v3.Cluster", "name: auth, connect_timeout: "+timeout),
			httpRoute("a", "a.test", ruleFor("/", "web", useScript)), httpRoute("b", "b.test", ruleFor("/", "web", "")))
	}
	before, after := with("1s"), with("2s")
	compareBySite(t, before, after)
	for site, want := range map[string]int{"a.test": 1, "b.test": 0} {
		if changes, ok := ChangesOfSite(before, after, site); !ok || len(changes) != want {
			t.Errorf("%s has the changes %+v (%t), want %d", site, changes, ok, want)
		}
	}
}
