package fsm_test

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// complete makes a revision and delivers it to all proxies.
func (m *rolling) complete(body string) {
	m.t.Helper()
	m.change(body)
	for m.rollout().SpreadAt == 0 {
		m.advance()
	}
}

// broken is the verdict that a revision has broken a site which worked in its predecessor.
func (m *rolling) broken(to uint64, action fsmpb.RolloutVerdict_Action) *fsmpb.Command {
	c := verdict("edge", to, 0, action)
	v := c.GetStepRollouts().Verdicts[0]
	v.Newest = m.fleet().Revision
	v.Sites = &fsmpb.SiteCheck{
		Result: fsmpb.SiteCheck_BROKEN, Detail: "shop fails", LastGood: to - 1,
		Findings: []*fsmpb.SiteCheck_Finding{{Site: "shop", Result: fsmpb.SiteCheck_BROKEN}},
	}
	return c
}

func (m *rolling) configure(settings *fsmpb.FleetSettings) {
	m.t.Helper()
	c := putFleet("default", "edge")
	c.GetPutFleet().Settings = settings
	m.ok(c)
}

func (m *rolling) hasOutcome(to uint64, state fsmpb.Rollout_State, result fsmpb.SiteCheck_Result, listener string) {
	m.t.Helper()
	r, _ := m.state.Rollout("default", "edge", to)
	if r.State != state || r.GetSites().GetResult() != result || m.listener() != listener {
		m.t.Fatalf("want %v, %v and listener %s, got listener %s and %v", state, result, listener, m.listener(), r)
	}
}

func TestBrokenSiteRestoresTheCulpritsPredecessor(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.complete("2")
	m.complete("3")
	outdated := m.broken(3, fsmpb.RolloutVerdict_FAIL)
	m.change("4")
	m.ok(outdated)
	m.hasOutcome(3, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_PENDING, "4")
	m.ok(m.broken(3, fsmpb.RolloutVerdict_FAIL))
	m.hasOutcome(2, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_PENDING, "2")
	m.hasOutcome(3, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_BROKEN, "2")
	m.hasOutcome(4, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_UNKNOWN, "2")
	m.bake()
	m.delivers(5, 5, 3)

	m.complete("3") // repeating the change is allowed, and is judged again
	m.ok(m.broken(6, fsmpb.RolloutVerdict_FAIL))
	m.hasOutcome(6, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_BROKEN, "2")
	m.ok(control("edge", fsmpb.ControlRollout_RETRY))
	m.ok(m.broken(8, fsmpb.RolloutVerdict_FAIL))
	m.hasOutcome(8, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_SUSPECT, "3")
}

func TestBrokenSiteWithoutSafeRollback(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.complete("2")
	m.ok(m.broken(2, fsmpb.RolloutVerdict_ACTION_UNSPECIFIED))
	m.bake()
	m.hasOutcome(2, fsmpb.Rollout_HEALTHY, fsmpb.SiteCheck_BROKEN, "2")
	m.change("3")
	m.ok(m.broken(3, fsmpb.RolloutVerdict_ACTION_UNSPECIFIED))
	m.hasOutcome(3, fsmpb.Rollout_PAUSED, fsmpb.SiteCheck_BROKEN, "3")
	m.delivers(3, 2, 1)
}

func TestStableRevisionIgnoresSiteVerdict(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.complete("2")
	m.bake()
	m.ok(m.broken(2, fsmpb.RolloutVerdict_FAIL))
	m.hasOutcome(2, fsmpb.Rollout_HEALTHY, fsmpb.SiteCheck_UNKNOWN, "2")
}

func TestBrokenSiteIsHeld(t *testing.T) {
	t.Parallel()
	held := func() *rolling {
		m, hold := newRolling(t, 3), fsm.Preset("prove")
		hold.Hold = true
		m.configure(&fsmpb.FleetSettings{Strategy: hold})
		m.complete("2")
		m.ok(m.broken(2, fsmpb.RolloutVerdict_FAIL))
		m.complete("3")
		m.bake()
		m.hasOutcome(2, fsmpb.Rollout_PAUSED, fsmpb.SiteCheck_BROKEN, "3")
		m.delivers(3, 1, 3)
		return m
	}
	m := held()
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.hasOutcome(3, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_UNKNOWN, "1")
	m.delivers(4, 4, 3)
	for _, end := range []*fsmpb.Command{
		control("edge", fsmpb.ControlRollout_PROMOTE), held().broken(2, fsmpb.RolloutVerdict_RECOVERED),
	} {
		m = held()
		m.ok(end)
		m.bake()
		m.delivers(3, 3, 3)
	}
}

func TestSiteCheckSetting(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.complete("2")
	m.configure(&fsmpb.FleetSettings{SiteCheck: fsmpb.SiteCheck_OFF})
	m.ok(m.broken(2, fsmpb.RolloutVerdict_FAIL))
	m.hasOutcome(2, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_SUSPECT, "2")
	for _, settings := range []*fsmpb.FleetSettings{
		nil, // keeps OFF
		{SiteCheck: fsmpb.SiteCheck_ROLLBACK, Strategy: fsm.Preset("now")},
	} {
		m.configure(settings)
		m.change(m.listener() + "x")
		if m.rollout().Sites != nil {
			t.Errorf("a rollout with the settings %v is checked", settings)
		}
	}
}
