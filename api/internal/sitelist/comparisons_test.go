package sitelist

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func emptyRevision(number uint64) *fsm.Revision {
	return fsm.NewRevision(&fsmpb.Revision{Revision: number}, nil)
}

func TestComparisonsOutliveLists(t *testing.T) {
	c, first, second := NewCache(), emptyRevision(1), emptyRevision(2)
	// The revisions are equal, so only the recorded comparison has this site.
	c.AddComparison(first, second, impact.Diff{Changes: []impact.Change{{Site: "shop", Detail: "moved"}}})
	for _, latest := range []*fsm.Revision{second, emptyRevision(3)} {
		list, err := c.Get(t.Context(), "t", "edge", explain.Fleet{Revision: latest})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := list.touchOf(first, second, "shop"); got.detail != "moved" {
			t.Errorf("the list of revision %d compares the revisions again", latest.Info.Revision)
		}
		if restored, known := list.touchOf(first, emptyRevision(2), "shop"); !known || restored.isChange() {
			t.Errorf("another revision with the same number has the changes %v", restored)
		}
	}
}

func TestComparisonsAreLimited(t *testing.T) {
	c, before := newComparisons(), emptyRevision(1)
	c.limit = 2 * touches{}.size()
	size := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.size
	}
	for range 3 {
		c.get(before, emptyRevision(2))
	}
	if size() != c.limit {
		t.Errorf("the comparisons have %d bytes, want %d", size(), c.limit)
	}
	runtime.KeepAlive(before)
	testkit.Until(t, "the comparisons end with their revision", func() bool {
		runtime.GC()
		return size() == 0
	})
}

func TestOnlyManySitesCauseAWholeComparison(t *testing.T) {
	withDocuments := func() *fsm.Revision {
		return fsm.NewRevision(&fsmpb.Revision{}, []*fsmpb.Resource{{TypeUrl: fsm.TypeDocument, Name: "Gateway/default/gw"}})
	}
	c, before, after := newComparisons(), kept(t, withDocuments()), kept(t, withDocuments())
	key := pairOf(before, after)
	for i := range maxSingleSites + 1 {
		for range 2 { // a console polls
			if got, known := c.site(before, after, fmt.Sprint("s", i)); !known || got.isChange() {
				t.Errorf("site %d has the change %+v (known: %t)", i, got, known)
			}
		}
		if isWhole := c.pairs.Contains(key); isWhole != (i == maxSingleSites) {
			t.Errorf("after %d sites, all are compared: %t", i+1, isWhole)
		}
	}
	if want := (touches{}).size(); c.size != want {
		t.Errorf("the comparisons have %d bytes, want %d without the single sites", c.size, want)
	}
}

func TestChangedBackendKeepsTheList(t *testing.T) {
	c := NewCache()
	sitesOf := func(cluster, route string) *List {
		list, err := c.Get(t.Context(), "t", "edge", explain.Fleet{Revision: kept(t, fsm.NewRevision(&fsmpb.Revision{}, []*fsmpb.Resource{
			{TypeUrl: fsm.TypeCluster, Name: "web", Hash: []byte(cluster)},
			{TypeUrl: fsm.TypeRoute, Name: "routes", Hash: []byte(route)},
		}))})
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	first, moved, rerouted := sitesOf("1", "1"), sitesOf("2", "1"), sitesOf("2", "2")
	if moved.SiteList != first.SiteList || moved == first {
		t.Error("a changed cluster must keep the sites, but not the descriptions of their backends")
	}
	if rerouted.SiteList == first.SiteList {
		t.Error("a changed route has kept the sites")
	}
}

// kept keeps a revision in memory until the test ends, as the state's history would.
func kept(t *testing.T, rev *fsm.Revision) *fsm.Revision {
	t.Cleanup(func() { runtime.KeepAlive(rev) })
	return rev
}
