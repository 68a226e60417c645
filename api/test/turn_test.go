package api_test

import (
	"context"
	"fmt"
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

func TestOutdatedWritesAskForATurn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		path, body string
		// The rival writes before each proposal, until the node has asked for this many turns.
		turns int32
	}{
		"a translation whose turn has expired": {changePath, withDocuments("", httpRoute("blog", toWeb)), 2},
		"a rollback":                           {fleetPath + "/rollback", `{"to":1}`, 1},
	} {
		r := newShop(t, plainListener)
		var turns, rivals atomic.Int32
		rival := func() {
			if n := rivals.Add(1); turns.Load() < c.turns && n < 20 {
				r.post(changePath, withDocuments(`"strategy":"now",`, httpRoute("rival", redirectTo(n)))).is(201)
			}
		}
		slow := newRigOn(t, newNode(r.ledger), withEnvoy, func(o *rig, _ *api.Config, d *api.Deps) {
			d.Cluster = overtaken{o.node, rival}
			d.Turns = func(context.Context, fleetturn.Fleet) fleetturn.Turn {
				turns.Add(1)
				return fleetturn.Turn{End: func() {}}
			}
		})
		slow.post(c.path, c.body).is(201)
		if turns.Load() != c.turns {
			t.Errorf("%s took %d turns in %d attempts, want %d", name, turns.Load(), rivals.Load(), c.turns)
		}
	}
}

// redirectTo returns a rule that redirects to a port.
func redirectTo(port int32) string {
	return fmt.Sprintf(`{"filters":[{"type":"RequestRedirect","requestRedirect":{"port":%d}}]}`, port)
}
