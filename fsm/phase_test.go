package fsm_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

func TestPhaseNames(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	is := func(revision uint64, want rolloutstate.Phase) {
		t.Helper()
		if got := rolloutstate.PhaseOf(m.rolloutOf(revision)); got != want {
			t.Fatalf("the phase is %q, want %q: %v", got, want, m.rolloutOf(revision))
		}
	}
	is(1, "stable")
	is(2, "none")
	m.serves("2", "tls")
	is(2, "awaiting a secret")
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	is(2, "paused before its start")
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
	is(2, "delivering")
	unresponsive := verdict("edge", 2, 0, fsmpb.RolloutVerdict_PAUSE)
	unresponsive.GetStepRollouts().Verdicts[0].Recovers = true
	m.ok(unresponsive)
	is(2, "blocked")
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	is(2, "paused")

	hold := fsm.Preset("prove")
	hold.Hold = true
	m.strategy(hold)
	m.complete("3")
	is(2, "superseded")
	is(3, "baking")
	m.ok(m.broken(3, fsmpb.RolloutVerdict_FAIL))
	is(3, "held")
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	is(3, "failed")

	m = newQueue(t)
	is(4, "queued")
}

func TestForbiddenTransitionIsReported(t *testing.T) {
	t.Parallel()
	stable := &fsmpb.Rollout{To: 2, State: fsmpb.Rollout_HEALTHY, SpreadAt: 1, EndedAt: 2}
	err := rolloutstate.CheckTransition(stable, &fsmpb.Rollout{To: 2})
	if err == nil || !strings.Contains(err.Error(), `from the phase "stable" to "delivering"`) {
		t.Errorf("got %v", err)
	}
}

// TestPhaseTransitions checks the table in both directions: random commands make no other transitions,
// and they make each one that it lists. Some are rare, so the test continues until it has seen all.
func TestPhaseTransitions(t *testing.T) {
	t.Parallel()
	const minWalks, maxWalks = 300, 10_000
	unseen := map[[2]rolloutstate.Phase]bool{}
	for from, to := range rolloutstate.Transitions {
		unseen[[2]rolloutstate.Phase{from, to}] = true
	}
	for seed := uint64(0); seed < minWalks || len(unseen) > 0 && seed < maxWalks; seed++ {
		w := newRolloutWalk(t, seed, fsm.SupportedLevel)
		for range 60 {
			before, c := w.state, w.next()
			if result := w.do(c); result.Code == string(fsm.CodeApplyFailed) {
				t.Fatalf("seed %d: %v: %s", seed, c, result.Detail)
			}
			if c.GetRestoreState() != nil {
				continue
			}
			for r := range w.state.Rollouts("default", "edge") {
				old, _ := before.Rollout("default", "edge", r.To)
				if err := rolloutstate.CheckTransition(old, r); err != nil {
					t.Fatalf("seed %d: %v\ncommand: %v\nbefore: %v\nafter: %v", seed, err, c, old, r)
				}
				delete(unseen, [2]rolloutstate.Phase{rolloutstate.PhaseOf(old), rolloutstate.PhaseOf(r)})
			}
		}
	}
	for transition := range unseen {
		t.Errorf("no command has moved a rollout from the phase %q to %q", transition[0], transition[1])
	}
}
