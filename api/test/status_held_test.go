package api_test

import (
	"testing"
	"testing/synctest"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// heldScenario runs a test in simulated time. Proxy p has revision 2, whose rollout is in its last step,
// and proxy sick is held on the stable revision 1.
func heldScenario(t *testing.T, name string, run func(t *testing.T, r *rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, withoutNetwork).withFleet()
			connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
			connect(t, r.ledger, "default", "edge", "sick", "10.0.0.2:1", 2)
			r.change(cluster("first", ""))
			r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			r.change(cluster("second", ""))
			r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			r.applyVerdict(&fsmpb.RolloutVerdict{Action: fsmpb.RolloutVerdict_EXPERIMENT, Experiment: &fsmpb.Experiment{
				Version: 1, Subjects: []*fsmpb.Experiment_Subject{{Proxy: "sick", Role: fsmpb.Experiment_Subject_HELD}},
			}})
			r.heldProxyIs(fsmpb.ProxySync_PENDING, 1)
			run(t, r)
		})
	})
}

func (r *rig) heldProxyIs(state fsmpb.ProxySync_State, revision uint64) {
	r.node.answers(syncs("n1", is("p", fsmpb.ProxySync_SYNCED, 2), is("sick", state, revision)))
}

func TestStatusOfHeldProxies(t *testing.T) {
	t.Parallel()
	wantIgnored := func(t *testing.T, got wire.FleetStatus) {
		t.Helper()
		if got.Proxies != (wire.ProxyCounts{Connected: 2, Synced: 1, Held: 1}) || len(got.Pending)+len(got.Rejections) > 0 {
			t.Errorf("the held proxy is not ignored: %+v", got)
		}
	}
	heldScenario(t, "an ordinary change", func(t *testing.T, r *rig) {
		r.wantOutcome(2, wire.OutcomePending, false) // it may still turn out to protect
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		wantIgnored(t, r.wantOutcome(2, wire.OutcomeDelivered, true))
		r.proxyHas(2) // the held proxy is restarting, which its node has not reported yet
		wantIgnored(t, r.wantOutcome(2, wire.OutcomeDelivered, true))
	})
	heldScenario(t, "a protecting change", func(t *testing.T, r *rig) {
		r.applyVerdict(&fsmpb.RolloutVerdict{To: 2, Step: 1, Action: fsmpb.RolloutVerdict_ADVANCE, Protects: true})
		r.wantOutcome(2, wire.OutcomeDelivered, false)
		r.change(cluster("third", ""))
		r.wantOutcome(0, wire.OutcomePending, false)
		r.heldProxyIs(fsmpb.ProxySync_SYNCED, 2)
		if got := r.wantOutcome(2, wire.OutcomeDelivered, true).Proxies; got.Synced != 2 || got.Held != 0 {
			t.Errorf("%+v", got)
		}
	})
	heldScenario(t, "most proxies are held", func(_ *testing.T, r *rig) {
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		r.giveRole(fsmpb.Experiment_Subject_HELD, 2, 2, "p")
		r.node.answers(syncs("n1", is("p", fsmpb.ProxySync_SYNCED, 1), is("sick", fsmpb.ProxySync_SYNCED, 1)))
		r.wantOutcome(2, wire.OutcomeDelivered, false)
		r.wantOutcome(0, wire.OutcomeDelivered, true) // each proxy has the revision that it should
	})
	heldScenario(t, "no revision is named", func(t *testing.T, r *rig) {
		for _, state := range []fsmpb.ProxySync_State{fsmpb.ProxySync_SYNCED, fsmpb.ProxySync_PENDING} {
			r.heldProxyIs(state, 1)
			wantIgnored(t, r.wantOutcome(0, wire.OutcomePending, true))
		}
	})
	heldScenario(t, "the held proxy rejects endpoints", func(t *testing.T, r *rig) {
		r.heldProxyIs(fsmpb.ProxySync_REJECTED, 1)
		if got := r.wantOutcome(0, wire.OutcomePending, false).Proxies; got.Rejected != 1 {
			t.Errorf("%+v", got)
		}
	})
}
