package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	gatewaykinds "github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// canaryPeriod is the time for which the steps of "canary" bake in a fleet of twenty.
const canaryPeriod = 3 * time.Minute

func independent(s *fsmpb.Strategy) *fsmpb.FleetSettings {
	return &fsmpb.FleetSettings{Strategy: s, Changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT}
}

// unrelated returns a change that adds a new cluster.
func (m *rolling) unrelated() *fsmpb.Command {
	return change("edge", resource(fsm.TypeCluster, fmt.Sprint("c", m.fleet().Revision+1), "1"))
}

// makeOverdue changes the listener, and supersedes that rollout after some time.
func (m *rolling) makeOverdue(after time.Duration) {
	m.t.Helper()
	m.change("late")
	m.now += int64(after)
	m.ok(m.unrelated())
}

// newQueue returns a fleet in which revision 4 is queued behind 3.
func newQueue(t *testing.T) *rolling {
	t.Helper()
	m := newRolling(t, 20)
	m.configure(independent(fsm.Preset("canary")))
	m.makeOverdue(canaryPeriod)
	m.ok(m.unrelated())
	m.delivers(4, 1, 0)
	return m
}

func (m *rolling) running() *fsmpb.Rollout {
	r, _ := m.state.RunningRollout(m.fleet())
	return r
}

// judge applies a verdict to the running rollout.
func (m *rolling) judge(action fsmpb.RolloutVerdict_Action) {
	m.t.Helper()
	m.ok(verdict("edge", m.running().To, m.running().Step, action))
}

// finish completes the running rollout.
func (m *rolling) finish() {
	m.t.Helper()
	for range m.running().Steps[m.running().Step:] {
		m.judge(fsmpb.RolloutVerdict_ADVANCE)
	}
}

func TestWhichFleetsQueue(t *testing.T) {
	t.Parallel()
	canary, approval := fsm.Preset("canary"), fsm.Preset("canary")
	approval.Steps[1].Approval = true
	managed := map[string]string{gatewaykinds.LabelManagedBy: "x"}
	for name, c := range map[string]struct {
		settings        *fsmpb.FleetSettings
		labels          map[string]string
		after           time.Duration
		queues, starves bool
	}{
		"in time":              {after: 4 * time.Second},
		"overdue":              {after: 5 * time.Second, queues: true},
		"baking":               {settings: &fsmpb.FleetSettings{Strategy: canary}, after: 2 * canaryPeriod, starves: true},
		"independent, in time": {settings: independent(canary), after: canaryPeriod - time.Second},
		"independent, overdue": {settings: independent(canary), after: 2 * canaryPeriod, queues: true},
		"approval":             {settings: independent(approval), after: canaryPeriod},
		"now":                  {settings: independent(fsm.Preset("now")), after: 5 * time.Second},
		"controller":           {settings: independent(nil), labels: managed, after: 5 * time.Second},
	} {
		m := newRolling(t, 20)
		put := putFleet("default", "edge")
		put.GetPutFleet().Settings = c.settings
		put.GetPutFleet().Labels = c.labels
		m.ok(put)
		m.makeOverdue(c.after)
		m.ok(m.unrelated())
		if rolloutstate.IsQueued(m.rollout()) != c.queues || rolloutstate.IsStarved(m.fleet(), m.running()) != c.starves {
			t.Errorf("%s: %v", name, m.rollout())
		}
	}
}

func TestDocumentsAloneDoNotStarveARollout(t *testing.T) {
	t.Parallel()
	for strategy, slow := range map[string]time.Duration{"prove": 25 * time.Second, "canary": 2 * canaryPeriod} {
		m := newRolling(t, 20)
		m.strategy(fsm.Preset(strategy))
		m.change("2")
		m.advance()
		for n := range 2 {
			m.now += int64(slow)
			m.label(fmt.Sprint(n))
			if rolloutstate.IsStarved(m.fleet(), m.running()) {
				t.Errorf("%s: nothing has restarted %v", strategy, m.running())
			}
		}
	}
}

// A new canary restarts the step, and documents used to restart the rollout. Together they looked like a
// revision that supersedes it.
func TestDocumentsKeepTheStartOfARollout(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]bool{fsm.LevelSpans - 1: true, fsm.LevelSpans: false} {
		m := rollingAt(t, level, 20)
		m.strategy(fsm.Preset("canary"))
		m.change("2")
		m.now += int64(2 * canaryPeriod)
		m.replaceSilentCanary()
		m.label("1")
		if got := rolloutstate.IsStarved(m.fleet(), m.running()); got != want {
			t.Errorf("level %d: starved is %t: %v", level, got, m.running())
		}
	}
}

func TestDocumentsDoNotHideStarvation(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.strategy(fsm.Preset("canary"))
	m.makeOverdue(2 * canaryPeriod)
	m.label("1")
	if !rolloutstate.IsStarved(m.fleet(), m.running()) {
		t.Errorf("not starved: %v", m.running())
	}
}

func TestRestartedStepIsNotStarvation(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.change("2")
	m.now += int64(time.Minute)
	m.replaceSilentCanary()
	if rolloutstate.IsStarved(m.fleet(), m.running()) {
		t.Errorf("no revision has restarted %v", m.running())
	}
}

// replaceSilentCanary restarts the running rollout's step with another canary.
func (m *rolling) replaceSilentCanary() {
	m.t.Helper()
	r := m.running()
	c := verdict("edge", r.To, r.Step, fsmpb.RolloutVerdict_REPLACE)
	v := c.GetStepRollouts().Verdicts[0]
	v.Silent = r.Trial.Canaries
	v.Proxies = 1 // a step without proxies is never starved
	m.ok(c)
	if r = m.running(); r.Steps[r.Step].Since != m.now {
		m.t.Fatalf("the step has not restarted: %v", r)
	}
}

func TestWhatStartsAQueue(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*rolling){
		"completion":     (*rolling).finish,
		"a pause":        func(m *rolling) { m.judge(fsmpb.RolloutVerdict_PAUSE) },
		"a protection":   func(m *rolling) { m.judge(fsmpb.RolloutVerdict_START_QUEUED) },
		"resume":         func(m *rolling) { m.ok(control("edge", fsmpb.ControlRollout_RESUME)) },
		"pause":          func(m *rolling) { m.ok(control("edge", fsmpb.ControlRollout_PAUSE)) },
		"promote":        func(m *rolling) { m.ok(control("edge", fsmpb.ControlRollout_PROMOTE)) },
		"a rollback":     func(m *rolling) { m.ok(rollBackTo(2)) },
		"a possible fix": func(m *rolling) { m.change("fixed") },
		"a revert": func(m *rolling) {
			revert := m.unrelated()
			revert.GetChangeFleet().RevertOf = 2
			m.ok(revert)
		},
		"another strategy": func(m *rolling) {
			c := m.unrelated()
			c.GetChangeFleet().Strategy = fsm.Preset("prove")
			m.ok(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newQueue(t)
			start(m)
			m.delivers(m.fleet().Revision, 1, 1)
			if old := m.rolloutOf(3); old.SpreadAt == 0 && old.SupersededBy != m.fleet().Revision {
				t.Errorf("a client would wait forever for %v", old)
			}
			wantCounted(t, m.state)
		})
	}
}

func TestLongQueueKeepsItsRollout(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	for range 120 {
		m.ok(m.unrelated())
	}
	m.label("only a document")
	if r := m.rollout(); r.State != fsmpb.Rollout_PROGRESSING || r.Steps[len(r.Steps)-1].Proxies != 20 {
		t.Errorf("released clients would stop waiting for %v", r)
	}
	m.delivers(3, 1, 1)
	m.finish()
	m.delivers(3, 1, 19)
	m.finish()
	m.delivers(m.fleet().Revision, 1, 20)
}

func TestFailureUndoesTheQueue(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	m.judge(fsmpb.RolloutVerdict_FAIL)
	m.delivers(5, 5, 20)
	m.wantOutcomes("stable", "withdrawn by 5", "withdrawn by 5", "withdrawn by 5")
	if r := m.rolloutOf(4); r.State != fsmpb.Rollout_DEGRADED {
		t.Errorf("%v", r)
	}
}

func TestFailureBehindAQueueWithTheOldContent(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.change("2")
	m.now += int64(15 * time.Second)
	m.change("3")
	m.change("1")
	m.delivers(4, 1, 0)
	m.report(rejects(m.proxiesFor(3)[0], 3))
	m.rollBackRejected()
	m.delivers(5, 5, 3)
}

func TestQueueWaitsForItsSecret(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.makeOverdue(15 * time.Second)
	overdue := m.state
	m.serves("4", "site")
	m.waits(true)

	m.state = overdue
	m.ok(putSecret("site", "x"))
	m.serves("4", "site")
	gone := deleteSecret("site")
	gone.GetDeleteSecret().Force = true
	m.ok(gone)
	m.finish()
	m.waits(true)
	m.delivers(3, 1, 3)
	m.now += int64(time.Hour)
	m.ok(putSecret("site", "x"))
	m.delivers(4, 1, 1)
	m.ok(m.unrelated())
	m.ok(m.unrelated())
	m.delivers(6, 1, 1) // the pause has not made the rollout overdue
}

func TestQueueDoesNotEndAHold(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	m.ok(m.broken(3, fsmpb.RolloutVerdict_ACTION_UNSPECIFIED))
	m.hasOutcome(4, fsmpb.Rollout_PAUSED, fsmpb.SiteCheck_BROKEN, "late")
	m.delivers(4, 1, 1)
}

func TestRestoreEndsAQueue(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	m.backups = map[string]*fsm.State{"sum": m.state}
	m.ok(restore([]byte("sum"), "e2"))
	m.delivers(1, 1, 20)
	if r := m.rolloutOf(3); r.SupersededBy != 4 {
		t.Errorf("%v", r)
	}
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	m.delivers(4, 1, 1)
}

func TestSiteRevertKeepsTheStepsOfAQueue(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	for range 3 {
		m.judge(fsmpb.RolloutVerdict_ADVANCE)
	}
	m.delivers(3, 1, 20)
	m.ok(m.reverting(3, 2))
	if r := m.rollout(); r.To != 5 || r.Strategy.Preset != "canary" {
		t.Errorf("%v", r)
	}
}

func TestNothingQueuesBelowItsLevel(t *testing.T) {
	t.Parallel()
	m := newRollingWithShortHistory(t, fsm.LevelQueues-1)
	m.makeOverdue(time.Hour)
	m.ok(m.unrelated())
	if r := m.rollout(); r.Waits || r.PendingSince != 0 {
		t.Errorf("an older node would not store %v", r)
	}
	put := putFleet("default", "edge")
	put.GetPutFleet().Settings = independent(nil)
	if m.do(put).Code == "" {
		t.Error("the setting was accepted")
	}
}

func TestOlderClientsKeepIndependentChanges(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.configure(independent(nil))
	m.configure(nil)
	if !rolloutstate.HasIndependentChanges(m.fleet()) {
		t.Error("a PUT has reset the setting")
	}
	m.configure(&fsmpb.FleetSettings{Changes: fsmpb.FleetSettings_CHANGES_DEPENDENT})
	if rolloutstate.HasIndependentChanges(m.fleet()) {
		t.Error("the setting cannot be turned off")
	}
}

// BenchmarkLoneWrite applies a write to an idle fleet, at the level before outcomes and at the newest one.
func BenchmarkLoneWrite(b *testing.B) {
	for _, level := range []uint32{fsm.LevelOutcomes - 1, fsm.SupportedLevel} {
		b.Run(fmt.Sprint("level=", level), func(b *testing.B) {
			m := &rolling{machine: founded(b, level)}
			m.ok(putFleet("default", "edge"))
			m.report(connected("default", "p0", 1, "edge"), connected("default", "p1", 2, "edge"))
			for n := range 200 {
				m.complete(fmt.Sprint(n))
				m.bake()
			}
			entry := &fsmpb.Entry{Stamp: m.now, Commands: []*fsmpb.Command{m.unrelated()}}
			for b.Loop() {
				m.state.Apply(m.state.Index()+1, entry)
			}
		})
	}
}
