package sitelist

import (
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
		if list.touchedSites(first, second)["shop"].detail != "moved" {
			t.Errorf("the list of revision %d compares the revisions again", latest.Info.Revision)
		}
		if restored := list.touchedSites(first, emptyRevision(2)); restored == nil || len(restored) > 0 {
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
