package rolloutstate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

func TestPredicatesInEachPhase(t *testing.T) {
	t.Parallel()
	predicates := map[string]func(*fsmpb.Rollout) bool{
		"open":            rolloutstate.IsOpen,
		"started":         rolloutstate.HasStarted,
		"spread":          rolloutstate.HasSpread,
		"ended":           rolloutstate.HasEnded,
		"failed":          rolloutstate.HasFailed,
		"progressing":     rolloutstate.IsProgressing,
		"paused":          rolloutstate.IsPaused,
		"awaits-operator": rolloutstate.AwaitsOperator,
		"kept":            rolloutstate.IsPauseKept,
		"judged":          rolloutstate.IsJudged,
		"halted":          rolloutstate.IsHalted,
		"queued":          rolloutstate.IsQueued,
	}
	const paused = fsmpb.Rollout_PAUSED
	broken := &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_BROKEN}
	for _, c := range []struct {
		rollout *fsmpb.Rollout
		phase   rolloutstate.Phase
		want    string
	}{
		{nil, rolloutstate.None, "open"},
		{&fsmpb.Rollout{Waits: true}, rolloutstate.Queued, "open progressing queued"},
		{&fsmpb.Rollout{State: paused, Waits: true, Recovers: true}, rolloutstate.AwaitingSecret, "open paused"},
		{&fsmpb.Rollout{State: paused, Waits: true}, rolloutstate.PausedBeforeStart, "open paused awaits-operator"},
		{&fsmpb.Rollout{}, rolloutstate.Delivering, "open started progressing judged"},
		{&fsmpb.Rollout{State: paused, Recovers: true}, rolloutstate.Blocked, "open started paused judged"},
		{&fsmpb.Rollout{State: paused}, rolloutstate.Paused, "open started paused awaits-operator"},
		{&fsmpb.Rollout{State: paused, KeptSince: 2}, rolloutstate.Paused, "open started paused awaits-operator kept"},
		{&fsmpb.Rollout{SpreadAt: 1}, rolloutstate.Baking, "started spread progressing"},
		{&fsmpb.Rollout{State: paused, SpreadAt: 1, Sites: broken}, rolloutstate.Halted, "started spread paused halted"},
		{&fsmpb.Rollout{State: fsmpb.Rollout_HEALTHY, SpreadAt: 1, EndedAt: 2}, rolloutstate.Stable, "started spread ended"},
		{&fsmpb.Rollout{State: fsmpb.Rollout_DEGRADED, EndedAt: 2}, rolloutstate.Failed, "started ended failed"},

		// A superseded rollout keeps the fields of its last phase.
		{&fsmpb.Rollout{EndedAt: 2}, rolloutstate.Superseded, "started ended progressing"},
		{&fsmpb.Rollout{EndedAt: 2, Waits: true}, rolloutstate.Superseded, "ended progressing"},
		{&fsmpb.Rollout{EndedAt: 2, State: paused, KeptSince: 2}, rolloutstate.Superseded, "started ended paused"},
	} {
		if got := rolloutstate.PhaseOf(c.rollout); got != c.phase {
			t.Errorf("the phase of {%v} is %q, want %q", c.rollout, got, c.phase)
		}
		for name, predicate := range predicates {
			if want := slices.Contains(strings.Fields(c.want), name); predicate(c.rollout) != want {
				t.Errorf("%q is %t for {%v}, want %t", name, !want, c.rollout, want)
			}
		}
	}
}
