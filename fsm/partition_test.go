package fsm_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// located is the connection of a proxy whose ID begins with its region and zone, as in "ap-1".
func located(id string, stream uint64) *fsmpb.ProxyReport {
	region, _, _ := strings.Cut(id, "-")
	r := begins(id, stream)
	r.GetConnected().Locality = &fsmpb.Locality{Region: region, Zone: region}
	return r
}

// inRegions returns a fleet with three proxies in the region eu and the given ones, whose strategy has
// some steps before the last.
func inRegions(t *testing.T, level uint32, others []string, steps ...*fsmpb.StrategyStep) *rolling {
	t.Helper()
	m := rollingAt(t, level, 0)
	for _, id := range append([]string{"eu-1", "eu-2", "eu-3"}, others...) {
		m.report(located(id, 1))
	}
	s := fsm.Preset("now")
	s.Preset = ""
	s.Steps = append(steps, s.Steps...)
	m.strategy(s)
	return m
}

func approvedRegion(name string) *fsmpb.StrategyStep {
	return &fsmpb.StrategyStep{Selector: "region=" + name, Approval: true}
}

// cutOff ends the streams of some proxies.
func (m *rolling) cutOff(ids ...string) {
	m.t.Helper()
	for _, id := range ids {
		p, _ := m.state.Proxy("default", id)
		m.report(ends(id, p.Streams[0].Number, true))
	}
}

// reportGone is the verdict that the disconnected canaries have stayed away for the timeout.
func (m *rolling) reportGone() {
	m.t.Helper()
	m.now += int64(30 * time.Second)
	r := m.rollout()
	c := verdict("edge", r.To, r.Step, fsmpb.RolloutVerdict_REPLACE)
	for _, id := range r.Trial.Canaries {
		if p, _ := m.state.Proxy("default", id); len(p.GetStreams()) == 0 {
			c.GetStepRollouts().Verdicts[0].Gone = append(c.GetStepRollouts().Verdicts[0].Gone, id)
		}
	}
	m.ok(c)
}

// wantReached checks which proxies should have the newest revision.
func (m *rolling) wantReached(ids ...string) {
	m.t.Helper()
	if got := m.proxiesFor(m.fleet().Revision); !slices.Equal(got, ids) {
		m.t.Fatalf("%v should have the newest revision, want %v: %v", got, ids, m.rollout())
	}
}

// wantAwaitsMatch checks that the rollout waits for a proxy of the region ap.
func (m *rolling) wantAwaitsMatch() {
	m.t.Helper()
	if r := m.rollout(); rolloutstate.PhaseOf(r) != rolloutstate.Blocked || !strings.Contains(r.Reason, `"region=ap"`) {
		m.t.Fatalf("the rollout does not wait for its region: %v", r)
	}
}

func TestApprovalOutlastsItsProxies(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]func(m *rolling){
		"a write": func(m *rolling) {
			m.cutOff("ap-1")
			m.change("2")
		},
		"a superseding write": func(m *rolling) {
			m.cutOff("ap-1")
			m.change("2")
			m.reportGone()
			m.change("3")
		},
		"a write that has waited for a secret": func(m *rolling) {
			m.serves("2", "tls")
			m.cutOff("ap-1")
			m.ok(putSecret("tls", "x"))
		},
		"a retry": func(m *rolling) {
			m.change("2")
			m.ok(control("edge", fsmpb.ControlRollout_ABORT))
			m.cutOff("ap-1")
			m.ok(control("edge", fsmpb.ControlRollout_RETRY))
		},
		"a restore": func(m *rolling) {
			m.change("2")
			m.cutOff("ap-1")
			m.ok(restore(m.take(m.machine), "e2"))
			m.ok(control("edge", fsmpb.ControlRollout_RESUME))
		},
		"an excused proxy": func(m *rolling) {
			m.assign(fsmpb.Experiment_Subject_EXCUSED, "ap-1")
			m.change("2")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, approvedRegion("ap"))
			begin(m)
			m.reportGone()
			m.wantReached("ap-1")
			m.wantAwaitsMatch()
			m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
			m.wantReached("ap-1", "eu-1", "eu-2", "eu-3")
		})
	}
}

func TestEmptyStepsThatAreSkipped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		level   uint32
		step    *fsmpb.StrategyStep
		skipped []int
	}{
		"no approval":     {fsm.LevelExperiments, &fsmpb.StrategyStep{Selector: "region=ap"}, []int{0}},
		"no record":       {fsm.LevelExperiments, approvedRegion("us"), []int{0}},
		"below the level": {fsm.LevelSpans, approvedRegion("ap"), nil},
	} {
		m := inRegions(t, c.level, []string{"ap-1"}, c.step)
		m.cutOff("ap-1")
		m.change("2")
		if r := m.rollout(); len(r.Steps) != 1 || !slices.Equal(m.state.EmptySteps(r), c.skipped) {
			t.Errorf("%s: the empty steps are %v: %v", name, m.state.EmptySteps(r), r)
		}
	}
}

func TestStepsThatAreNotEmpty(t *testing.T) {
	t.Parallel()
	eu := &fsmpb.StrategyStep{Selector: "region=eu"}
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, eu, eu, approvedRegion("ap"))
	m.cutOff("ap-1")
	m.change("2")
	if empty := m.state.EmptySteps(m.rollout()); empty != nil {
		t.Errorf("the empty steps are %v: %v", empty, m.rollout())
	}
}

func TestApprovalIsNotWidenedToAbsentProxies(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]*fsmpb.StrategyStep{
		"a selector": approvedRegion("eu"),
		"a count":    {Proxies: 3, Approval: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, step)
			m.cutOff("ap-1")
			m.change("2")
			m.report(located("ap-1", 2))
			m.wantReached("eu-1", "eu-2", "eu-3")
			m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
			m.wantReached("ap-1", "eu-1", "eu-2", "eu-3")
		})
	}
}

func TestEachZoneKeepsItsApproval(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, &fsmpb.StrategyStep{EachZone: true, Approval: true})
	m.cutOff("ap-1")
	m.change("2")
	m.wantReached("ap-1")
}

// The new plan lacks a step, so the old rollout's step number is that of the last one.
func TestSupersedingWriteDoesNotSkipAnApproval(t *testing.T) {
	t.Parallel()
	steps := []*fsmpb.StrategyStep{{Selector: "id=eu-1"}, {Selector: "region=us"}, approvedRegion("ap")}
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1", "us-1"}, steps...)
	m.change("2")
	m.advance()
	m.advance()
	m.cutOff("us-1")
	m.change("3")
	m.change("4")
	m.advance()
	m.wantReached("ap-1", "eu-1", "us-1")
}

func TestCanaryIsReplacedWithinTheSteps(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(m *rolling){
		"lost":      func(m *rolling) { m.cutOff("ap-1") },
		"dismissed": func(m *rolling) { m.report(stops("ap-1", 1, 1, 1)) },
		"lost before another write": func(m *rolling) {
			m.cutOff("ap-1")
			m.change("3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, &fsmpb.StrategyStep{Selector: "region=ap"})
			m.change("2")
			leave(m)
			for range 10 {
				m.reportGone()
				m.wantReached("ap-1")
				m.wantAwaitsMatch()
			}
			m.report(located("ap-2", 1))
			m.reportGone()
			m.wantReached("ap-1", "ap-2")
			if r := m.rollout(); rolloutstate.PhaseOf(r) != rolloutstate.Delivering || !slices.Equal(r.Trial.Canaries, []string{"ap-2"}) {
				t.Errorf("the new proxy has not taken over: %v", r)
			}
		})
	}
}

func TestReturnedProxyReplacesACanary(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1", "ap-2"}, approvedRegion("ap"))
	m.change("2")
	other := "ap-1"
	if m.rollout().Trial.Canaries[0] == other {
		other = "ap-2"
	}
	m.cutOff("ap-1", "ap-2")
	m.report(located(other, 2))
	m.reportGone()
	if r := m.rollout(); rolloutstate.PhaseOf(r) != rolloutstate.Delivering || r.Trial.Replacement != other {
		t.Errorf("%s has not taken over: %v", other, r)
	}
}

func TestEarlierStepSuppliesAReplacement(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, &fsmpb.StrategyStep{Selector: "id=eu-1"}, approvedRegion("ap"))
	m.change("2")
	m.advance()
	m.cutOff(m.rollout().Trial.Canaries...)
	m.reportGone()
	m.wantReached("ap-1", "eu-1")
	if r := m.rollout(); rolloutstate.PhaseOf(r) != rolloutstate.Delivering {
		t.Errorf("%v", r)
	}
}

func TestOtherStepsReplaceFromAnywhere(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]*rolling{
		"a share":         inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, &fsmpb.StrategyStep{Percent: 1}),
		"below the level": inRegions(t, fsm.LevelSpans, []string{"ap-1"}, approvedRegion("ap")),
	} {
		m.change("2")
		m.cutOff(m.rollout().Trial.Canaries...)
		m.reportGone()
		if got := m.proxiesFor(2); len(got) != 2 {
			t.Errorf("%s: %v should have the change", name, got)
		}
	}
}

func TestUnusableCanaryIsNotReplacedFromElsewhere(t *testing.T) {
	t.Parallel()
	m := inRegions(t, fsm.LevelExperiments, []string{"ap-1"}, approvedRegion("ap"))
	m.change("2")
	silent := verdict("edge", 2, 0, fsmpb.RolloutVerdict_REPLACE)
	verdictOf(silent).Silent = []string{"ap-1"}
	m.ok(silent)
	m.wantReached("ap-1")
	m.assign(fsmpb.Experiment_Subject_HELD, "ap-1")
	m.wantReached()
}

// withTwoLosses returns a fleet that was rolled back, because two canaries have stayed away.
func withTwoLosses(t *testing.T, level uint32) (m *rolling, lost []string) {
	t.Helper()
	m = inRegions(t, level, []string{"eu-4"}, &fsmpb.StrategyStep{Proxies: 1})
	m.change("2")
	for range 2 {
		m.cutOff(m.rollout().Trial.Canaries...)
		m.reportGone()
	}
	m.wantRollbackTo(1)
	return m, m.rollout().Lost
}

func TestLossIsForgottenIfTheProcessSurvived(t *testing.T) {
	t.Parallel()
	staysAway := func(*rolling, string) {}
	returns := func(m *rolling, id string) { m.report(located(id, 2)) }
	restarts := func(m *rolling, id string) { m.report(located(id, 2), accepts(id, 2)) }
	leavesLater := func(m *rolling, id string) {
		returns(m, id)
		m.cutOff(id)
	}
	restartsLater := func(m *rolling, id string) {
		returns(m, id)
		m.restart(id, 3)
	}
	isRecreated := func(m *rolling, id string) {
		m.ok(deleteProxy(id))
		restarts(m, id)
	}
	for name, c := range map[string]struct {
		level         uint32
		first, second func(m *rolling, id string)
		refused       bool
	}{
		"both return":        {fsm.LevelExperiments, returns, returns, false},
		"one returns":        {fsm.LevelExperiments, returns, restarts, false},
		"both leave later":   {fsm.LevelExperiments, leavesLater, leavesLater, false},
		"both restart later": {fsm.LevelExperiments, restartsLater, restartsLater, false},
		"both stay away":     {fsm.LevelExperiments, staysAway, staysAway, true},
		"both restart":       {fsm.LevelExperiments, restarts, restarts, true},
		"new records":        {fsm.LevelExperiments, isRecreated, isRecreated, true},
		"below the level":    {fsm.LevelSpans, returns, returns, true},
	} {
		m, lost := withTwoLosses(t, c.level)
		c.first(m, lost[0])
		c.second(m, lost[1])
		result := m.do(change("edge", resource(fsm.TypeListener, "l", "2")))
		if (result.Code == string(fsm.CodeRejectedBefore)) != c.refused {
			t.Errorf("%s: %v", name, result)
		}
	}
}
