package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// rollingAt is like newRolling, at a feature level.
func rollingAt(t testing.TB, level uint32, proxies int) *rolling {
	t.Helper()
	m := &rolling{machine: founded(t, level)}
	m.ok(putFleet("default", "edge"))
	for n := range proxies {
		m.report(connected("default", fmt.Sprintf("p%02d", n), 1, "edge"))
	}
	m.change("1")
	m.advance()
	return m
}

// deliverOther completes a change that has nothing to do with the listener.
func (m *rolling) deliverOther() {
	m.t.Helper()
	m.ok(change("edge", resource(fsm.TypeCluster, "other", fmt.Sprint(m.fleet().Revision))))
	m.spread()
}

// deliverProtection completes a change that the leader finds to add a protection.
func (m *rolling) deliverProtection() uint64 {
	m.t.Helper()
	m.ok(change("edge", resource(fsm.TypeCluster, "login", fmt.Sprint(m.fleet().Revision))))
	for r := m.rollout(); r.SpreadAt == 0; r = m.rollout() {
		c := verdict("edge", r.To, r.Step, fsmpb.RolloutVerdict_ADVANCE)
		c.GetStepRollouts().Verdicts[0].Protects = true
		m.ok(c)
	}
	return m.fleet().Revision
}

// restartBesideWrites restarts p00 several times, each time after another change.
func (m *rolling) restartBesideWrites(times int) {
	m.t.Helper()
	for range times {
		m.deliverOther()
		p, _ := m.state.Proxy("default", "p00")
		m.restart("p00", p.Streams[0].Number+1)
	}
}

func (m *rolling) wantRollbackTo(revision uint64) {
	m.t.Helper()
	if info := m.current().Info; info.RollbackOf != revision {
		m.t.Fatalf("want a rollback to revision %d (0 for none): %v", revision, info)
	}
}

func TestThirdRestartInTheSpanRollsBack(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	m.restartBesideWrites(2)
	m.wantRollbackTo(0)
	if proof := m.fleet().Proof; proof.Baking != 3 {
		t.Errorf("the second restart has not moved the bake time to the complete revision: %v", proof)
	}
	m.restartBesideWrites(1)
	m.wantRollbackTo(1)
}

func TestSpanIsIgnoredBelowItsLevel(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans-1, 1)
	m.deliverProtection()
	m.restartBesideWrites(4)
	m.wantRollbackTo(0)
	m.restart("p00", 6) // the second with the same revision
	m.wantRollbackTo(1)
	p, _ := m.state.Proxy("default", "p00")
	r, _ := m.state.Rollout("default", "edge", 2)
	if p.Loop != nil || m.fleet().Review != nil || r.Protects {
		t.Errorf("a new field is stored:\n%v\n%v\n%v", p, m.fleet(), r)
	}
}

func TestStabilityEndsALoop(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	m.restartBesideWrites(2)
	m.bake()
	m.restartBesideWrites(2)
	m.wantRollbackTo(0)
}

// Each case uses the revision numbers of the earlier restarts again.
func TestLoopDoesNotOutlastItsRevisions(t *testing.T) {
	t.Parallel()
	for name, renumber := range map[string]func(m *rolling){
		"another fleet": func(m *rolling) { m.report(ends("p00", 3, true), connected("default", "p00", 9, "other")) },
		"a new fleet of the same name": func(m *rolling) {
			m.report(ends("p00", 3, true))
			m.ok(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "edge"}}})
			m.ok(putFleet("default", "edge"))
		},
		"a restore": func(m *rolling) { m.restoreComplete("second") },
	} {
		m := rollingAt(t, fsm.LevelSpans, 1)
		m.restartBesideWrites(2)
		renumber(m)
		if p, _ := m.state.Proxy("default", "p00"); p == nil || p.Loop != nil {
			t.Errorf("%s: %v", name, p)
		}
	}
}

func TestCrashRollbackStopsAtAProtectionOnce(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 1},
	}}})
	m.deliverProtection()
	kept := m.deliverProtection()
	m.restartBesideWrites(1)
	m.deliverProtection() // it has the accused change
	m.restartBesideWrites(2)
	m.wantRollbackTo(kept)
	m.delivers(m.fleet().Revision, 1, 1)

	m.restartBesideWrites(2) // the earlier restarts count as one
	m.wantRollbackTo(1)
}

func TestRestartWithAnUndoneRevisionIsNoEvidence(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	kept := m.deliverProtection()
	m.restartBesideWrites(3)
	m.wantRollbackTo(kept)
	m.report(begins("p00", 5), stops("p00", 4, kept+2, kept+2), accepts("p00", 5))
	m.restartBesideWrites(1)
	m.wantRollbackTo(0)
}

func TestRollbackDoesNotRestoreAnUndoneProtection(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	m.deliverOther()
	m.deliverProtection()
	m.ok(rollback("edge", 2))
	m.spread()
	m.restartBesideWrites(3)
	m.wantRollbackTo(1)
}

func TestProtectedRevisionsAreLimited(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	for range 10 {
		m.deliverProtection()
	}
	if got, want := m.fleet().Proof.Protected, []uint64{2, 9, 10, 11}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	m.bake()
	if got, want := m.fleet().Proof.Protected, []uint64{9, 10, 11}; !slices.Equal(got, want) {
		t.Errorf("once revision 2 is stable: got %v, want %v", got, want)
	}
}

func TestReviewCoversEachRollbackOnce(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 1)
	review := func(first, last uint64, keys int) *fsmpb.Command {
		c := verdict("edge", first, 0, fsmpb.RolloutVerdict_REVIEWED)
		v := c.GetStepRollouts().Verdicts[0]
		v.Newest = last
		for n := range keys {
			v.Removed = append(v.Removed, &fsmpb.RemovedProtection{Key: fmt.Sprint(n), Revision: last})
		}
		return c
	}
	m.restartBesideWrites(3)
	first := m.fleet().Revision
	m.restartBesideWrites(3)
	second := m.fleet().Revision

	m.ok(review(first, first, 2))
	m.ok(review(first, first, 3)) // outdated
	if got := m.fleet().Review; got.FirstPending != first+1 || len(got.Removed) != 2 {
		t.Fatalf("%v", got)
	}
	m.ok(review(first+1, second, 30))
	if got := m.fleet().Review; got.FirstPending != 0 || len(got.Removed) != 20 || got.Removed[0].Revision != second {
		t.Errorf("%v", got)
	}
}
