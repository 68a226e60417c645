package fsm_test

import (
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

func keepPause() *fsmpb.Command {
	c := control("edge", fsmpb.ControlRollout_PAUSE)
	c.GetControlRollout().Keep = true
	return c
}

// otherChange returns a change of a cluster, with a strategy that may be nil.
func otherChange(body string, s *fsmpb.Strategy) *fsmpb.Command {
	c := change("edge", resource(fsm.TypeCluster, "other", body))
	c.GetChangeFleet().Strategy = s
	return c
}

func withApproval() *fsmpb.Strategy {
	s := fsm.Preset("now")
	s.Preset, s.Steps = "", append([]*fsmpb.StrategyStep{{Proxies: 1, Approval: true}}, s.Steps...)
	return s
}

// proxiesBeyond returns the proxies that should have a revision after the given one.
func (m *rolling) proxiesBeyond(revision uint64) (ids []string) {
	for n := revision + 1; n <= m.fleet().Revision; n++ {
		ids = append(ids, m.proxiesFor(n)...)
	}
	slices.Sort(ids)
	return ids
}

func TestKeptPausePassesOn(t *testing.T) {
	t.Parallel()
	half := fsm.Preset("now")
	half.Preset, half.Steps = "", append([]*fsmpb.StrategyStep{{Percent: 50}}, half.Steps...)
	for name, begin := range map[string]func(m *rolling){
		"at the canary": func(m *rolling) { m.change("2") },
		"in a later step": func(m *rolling) {
			m.strategy(fsm.Preset("canary"))
			m.change("2")
			m.advance()
		},
		"before an approval": func(m *rolling) {
			m.strategy(withApproval())
			m.change("2")
			m.judge(fsmpb.RolloutVerdict_PAUSE)
		},
		"before a secret arrives": func(m *rolling) { m.serves("2", "site") },
	} {
		t.Run(name, func(t *testing.T) {
			m := newRolling(t, 20)
			begin(m)
			m.ok(keepPause())
			reached := m.proxiesBeyond(1)
			for _, c := range []*fsmpb.Command{
				otherChange("1", nil), translated(document("Namespace/x", "1")), otherChange("2", nil), putSecret("site", "x"),
				otherChange("3", half), otherChange("4", nil), control("edge", fsmpb.ControlRollout_PAUSE),
			} {
				result := m.ok(c)
				if got := m.proxiesBeyond(1); !rolloutstate.IsPauseKept(m.rollout()) || !slices.Equal(got, reached) || result.Override != nil {
					t.Fatalf("after %v, %v have the change, want %v: %v", c, got, reached, m.rollout())
				}
			}
			m.ok(control("edge", fsmpb.ControlRollout_RESUME))
			m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
			m.ok(otherChange("5", nil))
			if r := m.rollout(); r.State != fsmpb.Rollout_PROGRESSING {
				t.Errorf("the next pause is kept too: %v", r)
			}
			m.spread()
			m.delivers(m.fleet().Revision, 1, 20)
		})
	}
}

// The next write plans its steps for the fleet as it is then.
func TestKeptPauseSurvivesChangesOfTheFleet(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		steps int
		event func(m *rolling)
	}{
		"another build joins": {0, func(m *rolling) {
			joins := connected("default", "new", 1, "edge")
			joins.GetConnected().Build = "1.41"
			m.report(joins)
		}},
		"the proxies with the change are away": {1, func(m *rolling) {
			for _, id := range m.proxiesBeyond(1) {
				m.report(ends(id, 1, true))
			}
		}},
		"all proxies are away": {1, func(m *rolling) {
			for p := range m.state.ProxiesOf("default", "edge") {
				m.report(ends(p.Id, 1, true))
			}
		}},
	} {
		m := newRolling(t, 20)
		strategy := fsm.Preset("canary")
		strategy.Preset = ""
		strategy.Steps[0].PerBuild = true
		m.strategy(strategy)
		m.change("2")
		for range c.steps {
			m.advance()
		}
		m.ok(keepPause())
		reached := m.proxiesBeyond(1)
		c.event(m)
		m.ok(otherChange("1", nil))
		if got := m.proxiesBeyond(1); !rolloutstate.IsPauseKept(m.rollout()) || !slices.Equal(got, reached) {
			t.Errorf("%s: %v have the change, want %v", name, got, reached)
		}
	}
}

func TestWhatEndsAKeptPause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command *fsmpb.Command
		ends    bool
	}{
		"an undo":                {rollback("edge", 2), true},
		"an urgent change":       {otherChange("2", fsm.Preset("now")), true},
		"a protection":           {verdict("edge", 3, 0, fsmpb.RolloutVerdict_END_PAUSE), true},
		"an outdated protection": {verdict("edge", 2, 0, fsmpb.RolloutVerdict_END_PAUSE), false},
	} {
		m := newRolling(t, 3)
		m.ok(otherChange("0", nil))
		m.ok(keepPause())
		m.ok(otherChange("1", nil))
		m.ok(c.command)
		if r := m.rollout(); (r.State == fsmpb.Rollout_PROGRESSING) != c.ends || (r.KeptSince == 0) != c.ends {
			t.Errorf("%s: %v", name, r)
		}
	}
}

func TestWriteLearnsWhichSafeguardItEnds(t *testing.T) {
	t.Parallel()
	const none = fsmpb.Override_SAFEGUARD_UNSPECIFIED
	prove, canary := fsm.Preset("prove"), fsm.Preset("canary")
	for name, c := range map[string]struct {
		strategy *fsmpb.Strategy
		paused   bool
		write    *fsmpb.Command
		want     fsmpb.Override_Safeguard
	}{
		"an ordinary rollout":       {prove, false, otherChange("1", nil), none},
		"a pause":                   {prove, true, otherChange("1", nil), fsmpb.Override_PAUSE},
		"a pause and a label":       {prove, true, translated(document("Namespace/x", "1")), none},
		"a pause and its undo":      {prove, true, rollback("edge", 1), none},
		"a pause and the old value": {prove, true, change("edge", resource(fsm.TypeListener, "l", "1")), none},
		"a bake time":               {canary, false, otherChange("1", prove), fsmpb.Override_BAKE},
		"a bake time that stays":    {canary, false, otherChange("1", nil), none},
		"an approval":               {withApproval(), true, otherChange("1", prove), fsmpb.Override_APPROVAL},
		"an approval that stays":    {withApproval(), true, otherChange("1", nil), none},
	} {
		for level, want := range map[uint32]fsmpb.Override_Safeguard{fsm.LevelSpans: c.want, fsm.LevelSpans - 1: none} {
			m := rollingAt(t, level, 20)
			m.strategy(c.strategy)
			m.change("2")
			if c.paused {
				m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
			}
			if got := m.ok(c.write).Override; got.GetSafeguard() != want || got != nil && got.Revision != 2 {
				t.Errorf("%s, level %d: got %v, want %v", name, level, got, want)
			}
		}
	}
}

func TestRetryRestoresOnlyTheNamedRevision(t *testing.T) {
	t.Parallel()
	retry := func(revision uint64) *fsmpb.Command {
		c := control("edge", fsmpb.ControlRollout_RETRY)
		c.GetControlRollout().RetryRevision = revision
		return c
	}
	m := newRolling(t, 3)
	m.change("mine")
	m.judge(fsmpb.RolloutVerdict_FAIL)
	m.change("theirs")
	m.refused(fsm.CodeRevisionConflict, retry(2))
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.refused(fsm.CodeRevisionConflict, retry(2))
	m.ok(retry(4))
	if m.listener() != "theirs" {
		t.Errorf("the listener is %q", m.listener())
	}

	for _, c := range []*fsmpb.Command{retry(2), keepPause()} {
		if fsm.RequiredLevel(c) != fsm.LevelSpans {
			t.Errorf("older nodes would ignore a field of %v", c)
		}
	}
}
