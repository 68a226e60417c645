package api_test

import (
	"testing"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

func TestSiteCacheDropsDeletedFleets(t *testing.T) {
	t.Parallel()
	st := newRig(t).withFleet().node.State()
	cache := sitelist.NewCache()
	fleet := explain.Fleet{Revision: fsm.NewRevision(&fsmpb.Revision{Revision: 1}, nil)}
	get := func(name string) *sitelist.List {
		list, err := cache.Get(t.Context(), "default", name, fleet)
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	for name, want := range map[string]bool{"edge": true, "deleted": false} {
		before := get(name)
		cache.DropDeleted(st)
		if kept := get(name) == before; kept != want {
			t.Errorf("fleet %s is kept: %v, want %v", name, kept, want)
		}
	}
}
