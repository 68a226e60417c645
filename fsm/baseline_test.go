package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// wantBaseline checks the revision that starting proxies get, and that it is in memory.
func (m *rolling) wantBaseline(revision uint64) {
	m.t.Helper()
	first := m.state.Delivery("default", "edge").First()
	if rolloutstate.Baseline(m.fleet()) != revision || first != revision || !m.hasRevision(revision) {
		m.t.Fatalf("starting proxies get revision %d, want %d: %v", first, revision, m.fleet().Proof)
	}
}

func TestHoldFollowsTheBaseline(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 3).withHeldProxy()
	m.configure(&fsmpb.FleetSettings{RevisionHistoryLimit: 1})
	protected := m.deliverProtection()
	if kinds(m.events) != "rollout_moved;" {
		t.Errorf("the nodes get the events %q", kinds(m.events))
	}
	m.deliverOther()
	m.deliverOther()
	m.wantBaseline(protected)
	m.wantServedTo("p00", protected, true)
	m.bake()
	m.wantBaseline(protected)
	m.bake()
	m.wantServedTo("p00", protected+2, true)
}

func TestProxiesStartFromTheStableRevisionBelowTheLevel(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 2)
	protected := m.deliverProtection()
	if first := m.state.Delivery("default", "edge").First(); first != 1 {
		t.Errorf("starting proxies get revision %d", first)
	}
	m.ok(raiseLevel(fsm.LevelExperiments))
	m.wantBaseline(protected)
}

func TestBaselineOutlastsAnUnfinishedUndo(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2)
	m.configure(&fsmpb.FleetSettings{RevisionHistoryLimit: 1})
	protected := m.deliverProtection()
	m.ok(rollBackTo(1))
	m.wantBaseline(protected)
	m.spread()
	m.wantBaseline(1)
}

func TestAbortedUndoRestoresTheBaseline(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2)
	protected := m.deliverProtection()
	m.ok(rollBackTo(1))
	m.spread()
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.wantRollbackTo(protected)
	m.wantBaseline(m.fleet().Revision)
}

// The next change may remove the protection, and its rollback would then restore it.
func TestFailedUndoLeavesTheProtectionOnRecord(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 2)
	protected := m.deliverProtection()
	m.ok(rollBackTo(1))
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.deliverOther()
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.wantBaseline(protected)
}

func TestRollbackLowersTheBaseline(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2)
	first := m.deliverProtection()
	m.deliverOther()
	m.deliverProtection()
	m.ok(m.accuse(first + 1))
	m.wantRollbackTo(first)
	m.wantBaseline(first)
}

// An operator can approve the last step before the leader has compared the protections.
func TestEarlyApprovalRaisesTheBaseline(t *testing.T) {
	t.Parallel()
	for passed, baseline := range map[bool]uint64{true: 1, false: 2} {
		m := rollingAt(t, fsm.LevelExperiments, 1)
		m.strategy(withApproval())
		m.change("2")
		pause := verdict("edge", 2, 0, fsmpb.RolloutVerdict_PAUSE)
		verdictOf(pause).Passed = passed
		m.ok(pause)
		m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
		m.wantBaseline(baseline)
	}
}

// protectingWalk changes a fleet whose clusters stand for protections, and models the leader's comparison.
type protectingWalk struct{ *rolloutWalk }

func (w protectingWalk) revision(n uint64) *fsm.Revision {
	r, _ := w.state.Revision("default", "edge", n)
	return r
}

// lacks reports whether a revision lacks a protection that another one has.
func (w protectingWalk) lacks(revision, other uint64) bool {
	for res := range w.revision(other).Resources(fsm.TypeCluster) {
		if _, has := w.revision(revision).Resource(fsm.TypeCluster, res.Name); !has {
			return true
		}
	}
	return false
}

func (w protectingWalk) advancing() *fsmpb.Command {
	r, proof := w.running(), w.fleet().Proof
	c := verdict("edge", r.GetTo(), r.GetStep(), fsmpb.RolloutVerdict_ADVANCE)
	if rolloutstate.PhaseOf(r) == rolloutstate.Delivering {
		lacks := func(n uint64) bool { return w.lacks(n, r.To) }
		replacesBaseline := proof.OutdatedBaseline > 0 && slices.ContainsFunc(rolloutstate.NextBaselines(proof), lacks)
		// Below the level, the leader must also protect what a rollback of this rollout would restore.
		isUnnoticed := w.state.FeatureLevel() < fsm.LevelLosses && !w.state.MayRestoreUndone(w.fleet(), r.To, r.From)
		lacksPrevious := func(n uint64) bool { return w.lacks(n, r.From) }
		guardsRollback := proof.OutdatedBaseline > 0 && isUnnoticed &&
			slices.ContainsFunc(rolloutstate.NextBaselines(proof), lacksPrevious)
		verdictOf(c).Protects = lacks(r.From) || replacesBaseline || guardsRollback
	}
	return c
}

func (w protectingWalk) next() *fsmpb.Command {
	unique := fmt.Sprint(len(w.log))
	switch w.random.IntN(17) {
	case 0, 1:
		return change("edge", resource(fsm.TypeCluster, "login"+unique, "x"))
	case 2:
		return change("edge", resource(fsm.TypeListener, "l", unique))
	case 3:
		c := anyOf(w.rolloutWalk, change("edge", resource(fsm.TypeListener, "l", unique)), translated(document("Namespace/shop", unique)))
		c.GetChangeFleet().RevertOf = w.recentRevision()
		return c
	case 4:
		return rollBackTo(w.recentRevision())
	case 5:
		return control("edge", anyOf(w.rolloutWalk, fsmpb.ControlRollout_ABORT, fsmpb.ControlRollout_RETRY, fsmpb.ControlRollout_RESUME))
	case 6:
		return w.accuse(w.recentRevision())
	case 7:
		return verdict("edge", w.running().GetTo(), w.running().GetStep(), fsmpb.RolloutVerdict_FAIL)
	case 8:
		return anyOf(w.rolloutWalk, verdict("edge", w.fleet().Proof.Baking, 0, fsmpb.RolloutVerdict_BAKED), w.experimentVerdict())
	case 9:
		return w.removingLogin()
	default:
		return w.advancing()
	}
}

// removingLogin returns an ordinary write that removes one of the newest revision's logins, if it has any.
func (w protectingWalk) removingLogin() *fsmpb.Command {
	c := change("edge", resource(fsm.TypeListener, "l", fmt.Sprint(len(w.log))))
	if logins := slices.Collect(w.revision(0).Resources(fsm.TypeCluster)); len(logins) > 0 {
		c.GetChangeFleet().Delete = []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeCluster, Name: anyOf(w.rolloutWalk, logins...).GetName()}}
	}
	return c
}

func TestBaselineHasEveryDeliveredProtection(t *testing.T) {
	t.Parallel()
	for seed := range (short.Tiers{Quick: 200, Full: 1000, Soak: 50000}).Seeds(t) {
		levels := []uint32{fsm.LevelExperiments, fsm.LevelLosses}
		w := protectingWalk{newRolloutWalk(t, seed, levels[seed%2])}
		w.configure(&fsmpb.FleetSettings{RevisionHistoryLimit: anyOf[uint32](w.rolloutWalk, 1, 3, 0)})
		w.complete("1")
		for range 60 {
			c := w.next()
			if result := w.do(c); result.Code == string(fsm.CodeApplyFailed) {
				t.Fatalf("seed %d: %v: %s", seed, c, result.Detail)
			}
			baseline, proof := rolloutstate.Baseline(w.fleet()), w.fleet().Proof
			isComplete := w.hasRevision(baseline) && baseline <= proof.Spread
			if !isComplete || w.lacks(baseline, proof.Spread) {
				t.Fatalf("seed %d: the baseline is %d after %v\n%v", seed, baseline, c, proof)
			}
		}
		wantCounted(t, w.state)
	}
}
