package api_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/internal/fleetturn"
)

func TestTranslatedWritesTakeTheFleetsTurn(t *testing.T) {
	t.Parallel()
	var taken, ended atomic.Int32
	r := newShop(t, plainListener, func(r *rig, _ *api.Config, d *api.Deps) {
		d.Turns = func(_ context.Context, fleet fleetturn.Fleet) fleetturn.Turn {
			if fleet != (fleetturn.Fleet{Tenant: "default", Name: "edge"}) {
				t.Errorf("a turn was taken for %v", fleet)
			}
			taken.Add(1)
			return fleetturn.Turn{Index: r.ledger.state().Index(), End: func() { ended.Add(1) }}
		}
	})
	wantTurns := func(what string, want int32) {
		t.Helper()
		if began, over := taken.Swap(0), ended.Swap(0); began != want || over != want {
			t.Errorf("%s: %d turns began and %d ended, want %d", what, began, over, want)
		}
	}
	wantTurns("the first documents", 1)
	r.post(changePath, withDocuments(`"expect_revision":7,`, httpRoute("blog", toWeb))).is(409)
	wantTurns("a refused write", 1)
	r.post(changePath+"?dry_run=true", withDocuments("", httpRoute("blog", toWeb))).is(200)
	wantTurns("a dry run", 0)
	r.put("/api/v1/tenants/default/endpoints/blog", `{}`).is(201)
	wantTurns("endpoints", 0)
}
