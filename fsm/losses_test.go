package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// crashAndReturn restarts a proxy whose process had a revision. The end of its stream is reported first.
func (m *rolling) crashAndReturn(id string, revision uint64) {
	m.t.Helper()
	stream := m.proxy(id).GetStreams()[0].GetNumber()
	end := crashes(id, stream)
	end.GetDisconnected().Offered = revision
	end.GetDisconnected().Target = m.fleet().GetRevision()
	m.report(end)
	m.report(begins(id, stream+1), accepts(id, stream+1))
}

// holdCanary lets the first canary crash with the newest revision, and holds it.
func (m *rolling) holdCanary() string {
	m.t.Helper()
	id := m.rollout().GetTrial().GetCanaries()[0]
	m.crashAndReturn(id, m.fleet().GetRevision())
	m.assign(fsmpb.Experiment_Subject_HELD, id)
	return id
}

// reportAway is the verdict that a canary has been away for some time.
func (m *rolling) reportAway(id string, after time.Duration) {
	m.t.Helper()
	m.now += int64(after)
	c := verdict("edge", m.rollout().GetTo(), m.rollout().GetStep(), fsmpb.RolloutVerdict_REPLACE)
	verdictOf(c).Gone = []string{id}
	m.ok(c)
}

func (m *rolling) wantLost(ids ...string) {
	m.t.Helper()
	var lost []string
	for _, a := range m.state.Losses(m.fleet(), m.rollout().GetTrial()) {
		lost = append(lost, a.GetProxy())
	}
	if !slices.Equal(lost, ids) {
		m.t.Fatalf("%v are lost, want %v: %v", lost, ids, m.rollout())
	}
}

func TestHeldCanaryIsReplacedLikeALostOne(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 5)
	m.change("2")
	first := m.holdCanary()
	m.wantLost(first)
	m.reportAway(first, time.Second)
	m.change("3") // it still covers its build
	m.wantReached()

	m.reportAway(first, 30*time.Second)
	second := m.rollout().GetTrial().GetReplacement()
	m.wantReached(second)
	if step := m.rollout().GetSteps()[0]; step.GetProxies() != 1 {
		t.Errorf("the step is not under way: %v", step)
	}

	m.holdCanary()
	m.wantLost(first, second)
	m.reportAway(second, 30*time.Second)
	if r := m.rolloutOf(3); r.GetCause() != fsmpb.Rollout_LOST {
		t.Errorf("the second loss has not failed the rollout: %v", r)
	}
}

func TestHeldCanaryIsNotReplacedByTheLastProxy(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 2)
	m.change("2")
	id := m.holdCanary()
	m.reportAway(id, 30*time.Second)
	m.wantReached()
	m.reportAway(id, fsm.LastProxyWait)
	if r := m.rolloutOf(2); r.GetCause() != fsmpb.Rollout_LOST {
		t.Errorf("the rollout has not failed: %v", r)
	}
}

func TestReturnedMemberReplacesALostCanary(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelReturnedMembers, []string{"us-1", "us-2", "us-3"}, &fsmpb.StrategyStep{Percent: 30})
	m.change("2")
	members := m.proxiesFor(2)
	if len(members) != 2 {
		t.Fatalf("the step has the members %v, want two", members)
	}
	canary := m.rollout().GetTrial().GetCanaries()[0]
	other := members[1-slices.Index(members, canary)]
	m.crashAndReturn(canary, 2)
	m.cutOff(canary)
	m.crashAndReturn(other, 2)

	m.reportAway(canary, 30*time.Second)
	m.wantReached(members...)
	if successor := m.rollout().GetTrial().GetReplacement(); successor != other {
		t.Fatalf("the successor is %q, want %q", successor, other)
	}

	m.cutOff(other)
	m.reportAway(other, 30*time.Second)
	if r := m.rolloutOf(2); r.GetCause() != fsmpb.Rollout_LOST {
		t.Errorf("the second loss has not failed the rollout: %v", r)
	}
}

func TestReturnedMemberExcusesNoOtherLoss(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelReturnedMembers, []string{"us-1", "us-2", "us-3"}, &fsmpb.StrategyStep{Percent: 50})
	m.change("2")
	members := m.proxiesFor(2)
	if len(members) != 3 {
		t.Fatalf("the step has the members %v, want three", members)
	}
	for _, id := range members {
		m.crashAndReturn(id, 2)
	}
	canary := m.rollout().GetTrial().GetCanaries()[0]
	others := slices.DeleteFunc(members, func(id string) bool { return id == canary })
	m.cutOff(canary, others[0])

	m.reportAway(canary, 30*time.Second)
	if r := m.rolloutOf(2); r.GetCause() != fsmpb.Rollout_LOST {
		t.Errorf("two losses have not failed the rollout: %v", r)
	}
}

func TestOnlyRestartsWithoutTheRevisionEndALoss(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 5)
	m.change("2")
	id := m.holdCanary()
	m.crashAndReturn(id, 1)
	m.assign(fsmpb.Experiment_Subject_EXCUSED, id)
	m.wantLost(id)

	m.crashAndReturn(id, 1)
	m.assign(fsmpb.Experiment_Subject_EXCUSED, id)
	m.wantLost()
	m.reportAway(id, 0)
	if trial := m.rollout().GetTrial(); trial.GetReplaced() != "" || slices.Contains(trial.GetCanaries(), id) {
		t.Errorf("the sick canary must leave the step without spending its replacement: %v", trial)
	}
}

func TestHoldSparesTheLastProxy(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 2).withHeldProxy()
	m.strategy(fsm.Preset("now"))
	m.change("3")
	m.cutOff("p01")
	for _, role := range []fsmpb.Experiment_Subject_Role{
		fsmpb.Experiment_Subject_RETRIED, fsmpb.Experiment_Subject_EXCUSED, fsmpb.Experiment_Subject_ROLE_UNSPECIFIED,
	} {
		if !m.ok(m.experiment(role, "p00")).GetUnchanged() {
			t.Fatalf("the last proxy has become %v after a loss", role)
		}
	}
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.assign(fsmpb.Experiment_Subject_RETRIED, "p00")
}

func TestResumedStepForgetsItsChecks(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelLosses, 2)
	m.change("2")
	pause := verdict("edge", 2, 0, fsmpb.RolloutVerdict_PAUSE)
	verdictOf(pause).Gates = []*fsmpb.Gate{{Name: "requests", Result: fsmpb.Gate_INCONCLUSIVE}}
	m.ok(pause)
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	if gates := m.rollout().GetSteps()[0].GetGates(); len(gates) > 0 {
		t.Errorf("the step still shows %v", gates)
	}
}

// BenchmarkEndHolds measures the guard's worst case: a fifth of the fleet is held, and a step with all
// proxies has a loss. The baseline is one reading of the fleet's proxies.
func BenchmarkEndHolds(b *testing.B) {
	for _, proxies := range []int{1000, 10000} {
		m := rollingAt(b, fsm.LevelLosses, proxies)
		m.strategy(fsm.Preset("now"))
		m.change("2")
		m.cutOff("p00")
		var ids []string
		for n := range proxies / 5 {
			ids = append(ids, fmt.Sprintf("p%02d", n+1))
		}
		m.assign(fsmpb.Experiment_Subject_HELD, ids...)
		retries := verdictOf(m.experiment(fsmpb.Experiment_Subject_RETRIED, ids...)).GetExperiment().GetSubjects()

		b.Run(fmt.Sprint("guard/", proxies), func(b *testing.B) {
			for b.Loop() {
				guard := m.state.HoldGuard(m.fleet())
				for _, s := range retries {
					if !guard.Refuses(s) {
						b.Fatalf("the hold of %s may end", s.GetProxy())
					}
				}
			}
		})
		b.Run(fmt.Sprint("baseline/", proxies), func(b *testing.B) {
			for b.Loop() {
				m.proxiesFor(2)
			}
		})
	}
}
