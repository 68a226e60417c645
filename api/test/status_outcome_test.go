package api_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// outcomeScenario runs a test in simulated time. Proxy p has the stable revision 1, and revisions 2 and 3
// are on their way.
func outcomeScenario(t *testing.T, name string, run func(t *testing.T, r *rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, withoutNetwork).withFleet()
			connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
			r.change(cluster("first", ""))
			r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			r.change(cluster("second", ""))
			r.change(cluster("third", ""))
			run(t, r)
		})
	})
}

func (r *rig) proxyHas(revision uint64) {
	r.node.answers(syncs("n1", is("p", fsmpb.ProxySync_SYNCED, revision)))
}

func (r *rig) rejectThird() {
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: "edge", To: 3, Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_REJECTED, Proxy: "p", Reason: "no CA",
	}}}}})
}

func (r *rig) wantOutcome(revision uint64, outcome string, converged bool) wire.FleetStatus {
	r.t.Helper()
	got := decoded[wire.FleetStatus](r.get(fmt.Sprint(fleetPath, "/status?wait=5s&revision=", revision)), 200)
	if got.Outcome != outcome || got.Converged != converged {
		r.t.Fatalf("want the outcome %s and converged %v, got %+v", outcome, converged, got)
	}
	return got
}

func TestStatusOutcome(t *testing.T) {
	t.Parallel()
	outcomeScenario(t, "delivery", func(_ *testing.T, r *rig) {
		r.wantOutcome(2, wire.OutcomePending, false)
		r.proxyHas(3)
		r.wantOutcome(1, wire.OutcomeStable, true)
		r.wantOutcome(2, wire.OutcomeDelivered, true)
	})
	outcomeScenario(t, "a rejection outlasts its rollout", func(t *testing.T, r *rig) {
		r.rejectThird()
		for n := range 25 {
			r.proxyHas(r.change(cluster(fmt.Sprint("c", n), "")).Revision)
		}
		want := wire.Undone{Revision: 4, Cause: wire.CauseRejected, Reason: "no CA", Proxy: "p"}
		for _, revision := range []uint64{2, 3} {
			if got := r.wantOutcome(revision, wire.OutcomeUndone, false); *got.Undone != want || got.Proxies.Rejected != 1 {
				t.Errorf("%+v, %+v", got, got.Undone)
			}
		}
		r.wantOutcome(4, wire.OutcomeStable, true)
		r.put(fleetPath, `{"settings": {"revision_history_limit": 2}}`).is(200)
		r.change(cluster("last", ""))
		r.wantOutcome(2, wire.OutcomeUnknown, true)
	})
	outcomeScenario(t, "the NACK precedes the rollback", func(_ *testing.T, r *rig) {
		r.node.answers(syncs("n1", is("p", fsmpb.ProxySync_REJECTED, 1)))
		time.AfterFunc(100*time.Millisecond, r.rejectThird)
		r.wantOutcome(3, wire.OutcomeUndone, false)
	})
	outcomeScenario(t, "the proxy has a rollback that the node lacks", func(_ *testing.T, r *rig) {
		r.node.lag()
		r.node.set(func(n *node) { n.stuck = true })
		r.rejectThird()
		r.proxyHas(4)
		r.wantOutcome(2, wire.OutcomePending, false)
		r.node.set(func(n *node) { n.stuck = false })
		r.wantOutcome(2, wire.OutcomeUndone, false)
	})
	outcomeScenario(t, "a rollback before delivery, and its rollback", func(t *testing.T, r *rig) {
		r.post(fleetPath+"/rollback", `{"to": 1}`)
		r.proxyHas(4)
		began := time.Now()
		got := r.wantOutcome(2, wire.OutcomeUndone, false)
		if took := time.Since(began); took == 0 || took > time.Second {
			t.Errorf("the wait took %s, want a short pause", took)
		}
		if got.Undone.Cause != wire.CauseRollback || got.Proxies.Rejected > 0 {
			t.Errorf("%+v, %+v", got, got.Undone)
		}
		r.post(fleetPath+"/rollback", `{"to": 2}`)
		r.wantOutcome(2, wire.OutcomePending, false)
		r.proxyHas(5)
		r.wantOutcome(2, wire.OutcomeDelivered, true)
	})
	outcomeScenario(t, "a revert after delivery", func(t *testing.T, r *rig) {
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		r.post(fleetPath+"/revert", `{"revision": 2}`)
		r.proxyHas(4)
		if got := r.wantOutcome(2, wire.OutcomeUndone, true).Undone; got.Cause != wire.CauseRevert || !got.Delivered {
			t.Errorf("%+v", got)
		}
		r.wantOutcome(3, wire.OutcomeDelivered, true)
	})
}

func TestStatusOutcomeWithoutProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	r.wantOutcome(0, "", true)
	r.change(cluster("first", ""))
	r.change(cluster("second", ""))
	r.wantOutcome(2, wire.OutcomePending, true)
	r.post(fleetPath+"/rollback", `{"to": 1}`)
	r.wantOutcome(2, wire.OutcomeUndone, false)
	r.wantOutcome(0, wire.OutcomePending, true)
}
