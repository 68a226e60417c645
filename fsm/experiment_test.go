package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// experiment returns the next verdict on restarts, which gives some proxies a role.
func (m *rolling) experiment(role fsmpb.Experiment_Subject_Role, ids ...string) *fsmpb.Command {
	c := verdict("edge", 0, 0, fsmpb.RolloutVerdict_EXPERIMENT)
	e := &fsmpb.Experiment{Version: m.fleet().Experiment.GetVersion() + 1}
	for _, id := range ids {
		e.Subjects = append(e.Subjects, &fsmpb.Experiment_Subject{Proxy: id, Role: role})
	}
	verdictOf(c).Experiment = e
	return c
}

func verdictOf(c *fsmpb.Command) *fsmpb.RolloutVerdict { return c.GetStepRollouts().Verdicts[0] }

func (m *rolling) assign(role fsmpb.Experiment_Subject_Role, ids ...string) {
	m.t.Helper()
	if m.ok(m.experiment(role, ids...)).Unchanged {
		m.t.Fatalf("the verdict was ignored: %v", m.fleet())
	}
}

// accuse returns the verdict that a revision crashes proxies.
func (m *rolling) accuse(revision uint64) *fsmpb.Command {
	c := m.experiment(fsmpb.Experiment_Subject_ROLE_UNSPECIFIED)
	verdictOf(c).To = revision
	verdictOf(c).Cause = fsmpb.Rollout_RESTARTED
	return c
}

func (m *rolling) proxy(id string) *fsmpb.Proxy {
	p, _ := m.state.Proxy("default", id)
	return p
}

// wantServedTo checks which revision a proxy should have, and whether that is due to a hold.
func (m *rolling) wantServedTo(id string, revision uint64, held bool) {
	m.t.Helper()
	d, place := m.state.Delivery("default", "edge"), fsm.Place("default", "edge", id)
	got, isHeld := d.RevisionFor(id, place, m.proxy(id)), d.IsHeld(id, place, m.proxy(id))
	if got != revision || isHeld != held {
		m.t.Fatalf("%s should have revision %d (held: %v), want %d (%v): %v", id, got, isHeld, revision, held, m.fleet())
	}
}

func TestRestartsAreOnlyRecorded(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 1)
	m.complete("2")
	for stream := uint64(2); stream < 22; stream++ {
		m.now += int64(40 * time.Second)
		m.restart("p00", stream)
	}
	m.delivers(2, 1, 1)
	p := m.proxy("p00")
	if len(p.RecentRestarts) != 8 || rolloutstate.StartedAt(p) != m.now || p.Loop != nil {
		t.Fatalf("%v", p)
	}
	want := &fsmpb.Restart{At: m.now, Revision: 2, Uptime: int64(40*time.Second + time.Millisecond)}
	if got := p.RecentRestarts[7]; !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	wantCounted(t, m.state)
}

func TestWhatIsRecordedAsARestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		happen   func(m *rolling)
		restarts int
	}{
		"the first start": {func(m *rolling) { m.report(accepts("p00", 1)) }, 0},
		"a reconnection":  {func(m *rolling) { m.report(ends("p00", 1, true), begins("p00", 2)) }, 0},
		"a hot restart": {func(m *rolling) {
			m.report(begins("p00", 2), accepts("p00", 2))
			m.report(ends("p00", 1, false))
		}, 0},
		"a late report of the end": {func(m *rolling) {
			m.from("n2", 1, begins("p00", 1), accepts("p00", 1))
			m.report(ends("p00", 1, true))
		}, 1},
		"a move to another fleet": {func(m *rolling) {
			m.restart("p00", 2)
			m.report(ends("p00", 2, true), connected("default", "p00", 3, "other"))
		}, 0},
	} {
		m := rollingAt(t, fsm.LevelExperiments, 0)
		m.report(begins("p00", 1))
		m.complete("2")
		c.happen(m)
		if p := m.proxy("p00"); len(p.RecentRestarts) != c.restarts {
			t.Errorf("%s: %v", name, p)
		}
	}
}

func TestRestartsThatAreNoEvidence(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(m *rolling){
		"read-only": func(m *rolling) { m.ok(readOnly(true, "")) },
		"a restore": func(m *rolling) { m.restoreComplete("e2") },
		"undone":    func(m *rolling) { m.ok(m.accuse(3)) },
	} {
		m := rollingAt(t, fsm.LevelExperiments, 1)
		m.deliverProtection()
		m.complete("3")
		before(m)
		m.report(begins("p00", 2), stops("p00", 1, 3, 3), accepts("p00", 2))
		if p := m.proxy("p00"); len(p.RecentRestarts) != 1 || !p.RecentRestarts[0].Ignored {
			t.Errorf("%s: %v", name, p)
		}
	}
}

func TestOnlyAHoldChangesTheRevision(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 3)
	m.complete("2")
	for _, role := range []fsmpb.Experiment_Subject_Role{
		fsmpb.Experiment_Subject_RETRIED, fsmpb.Experiment_Subject_EXCUSED, fsmpb.Experiment_Subject_CLEARED,
		fsmpb.Experiment_Subject_UNEXPLAINED, fsmpb.Experiment_Subject_ROLE_UNSPECIFIED,
	} {
		m.assign(fsmpb.Experiment_Subject_HELD, "p01")
		m.wantServedTo("p01", 1, true)
		m.delivers(2, 1, 2)
		m.assign(role, "p01")
		if kinds(m.events) != "rollout_moved;" {
			t.Errorf("%v: the nodes get the events %q", role, kinds(m.events))
		}
		m.wantServedTo("p01", 2, false)
	}
	if e := m.fleet().Experiment; e.Version != 10 || len(e.Subjects) != 0 {
		t.Errorf("%v", e)
	}
}

func TestOutdatedExperimentIsIgnored(t *testing.T) {
	t.Parallel()
	hold := func(m *rolling) *fsmpb.Command { return m.experiment(fsmpb.Experiment_Subject_HELD, "p00") }
	for name, outdated := range map[string]func(m *rolling) *fsmpb.Command{
		"a repetition": func(m *rolling) *fsmpb.Command {
			c := hold(m)
			m.ok(c)
			return c
		},
		"a release in between": func(m *rolling) *fsmpb.Command {
			m.ok(hold(m))
			c := m.accuse(3)
			m.ok(rollBackTo(1))
			return c
		},
		"no experiment":     func(*rolling) *fsmpb.Command { return verdict("edge", 3, 0, fsmpb.RolloutVerdict_EXPERIMENT) },
		"a stable revision": func(m *rolling) *fsmpb.Command { return m.accuse(1) },
		"a future revision": func(m *rolling) *fsmpb.Command { return m.accuse(4) },
		"an undone revision": func(m *rolling) *fsmpb.Command {
			m.ok(m.accuse(3))
			return m.accuse(3)
		},
		"read-only": func(m *rolling) *fsmpb.Command {
			m.ok(readOnly(true, ""))
			return hold(m)
		},
	} {
		m := rollingAt(t, fsm.LevelExperiments, 2)
		m.deliverProtection()
		m.complete("3")
		c := outdated(m)
		before := m.fleet()
		if !m.ok(c).Unchanged || !proto.Equal(m.fleet(), before) {
			t.Errorf("%s: %v", name, m.fleet())
		}
	}
}

func TestExperimentNeedsItsLevel(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 2)
	m.deliverProtection()
	m.restart("p00", 2)
	m.do(m.experiment(fsmpb.Experiment_Subject_HELD, "p00"))
	m.ok(rollBackTo(1))
	p, f := m.proxy("p00"), m.fleet()
	storesRestart := len(p.RecentRestarts) > 0 || p.LastUptime != 0
	if storesRestart || f.Experiment != nil || f.Proof.OutdatedBaseline != 0 {
		t.Errorf("a new field is stored:\n%v\n%v", p, f)
	}
}

func TestExperimentRollsBack(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 3)
	m.complete("2")
	m.change("3")
	m.ok(m.accuse(3))
	m.wantRollbackTo(2) // only the unfinished rollout is accused
	m.ok(m.accuse(2))
	m.wantRollbackTo(1)
	if r := m.rolloutOf(2); r.Cause != fsmpb.Rollout_RESTARTED || r.Reason != "because" {
		t.Errorf("%v", r)
	}
}

func TestVerdictDecidesWhetherASecondRollbackKeepsAProtection(t *testing.T) {
	t.Parallel()
	for protects, target := range map[bool]uint64{true: 2, false: 1} {
		m := rollingAt(t, fsm.LevelExperiments, 3)
		m.deliverProtection()
		m.complete("3")
		m.ok(m.accuse(3))
		m.wantRollbackTo(2)
		m.complete("5")
		c := m.accuse(5)
		verdictOf(c).Protects = protects
		m.ok(c)
		m.wantRollbackTo(target)
	}
}

func TestRollbackToAProtectionIsNotRepeated(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		level             uint32
		protects, changes bool
		target            uint64
	}{
		"the rollback is accused":   {level: fsm.LevelReturnedMembers, target: 1},
		"a later change is accused": {level: fsm.LevelReturnedMembers, changes: true, target: 2},
		"the baseline has helped":   {level: fsm.LevelReturnedMembers, protects: true, target: 2},
		"an earlier level":          {level: fsm.LevelReturnedMembers - 1, target: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := rollingAt(t, c.level, 3)
			m.deliverProtection()
			m.change("3")
			m.ok(m.accuse(3))
			m.wantRollbackTo(2)
			accused := m.fleet().GetRevision()
			m.complete("5")
			if c.changes {
				accused = m.fleet().GetRevision()
			}
			second := m.accuse(accused)
			verdictOf(second).Protects = c.protects
			m.ok(second)
			m.wantRollbackTo(c.target)
		})
	}
}

func TestExperimentRestartsTheBakeTime(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 3)
	m.complete("2")
	m.complete("3")
	c := m.experiment(fsmpb.Experiment_Subject_RETRIED, "p00")
	verdictOf(c).Rebake = true
	m.ok(c)
	if f := m.fleet(); f.Proof.Baking != 3 || f.Proof.BakingSince != m.now || !rolloutstate.IsSetAside(f, "p00") {
		t.Errorf("%v", f)
	}
}

func TestSubjectsAreLimited(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 0)
	m.report(connected("default", "foreign", 1, "other"))
	var ids []string
	var reports []*fsmpb.ProxyReport
	for n := range fsm.MaxSubjects + 1 {
		ids = append(ids, fmt.Sprint("p", n))
		reports = append(reports, begins(ids[n], 1))
	}
	m.report(reports...)
	m.assign(fsmpb.Experiment_Subject_HELD, append([]string{"foreign", "unknown"}, ids...)...)
	m.assign(fsmpb.Experiment_Subject_EXCUSED, "p0")
	e := m.fleet().Experiment
	isSorted := slices.IsSortedFunc(e.Subjects, func(a, b *fsmpb.Experiment_Subject) int { return strings.Compare(a.Proxy, b.Proxy) })
	if len(e.Subjects) != fsm.MaxSubjects || !isSorted {
		t.Errorf("%d subjects; sorted: %v", len(e.Subjects), isSorted)
	}
	for _, id := range []string{"foreign", "unknown", ids[fsm.MaxSubjects]} {
		if s := rolloutstate.SubjectOf(e, id); s != nil {
			t.Errorf("%s has a role: %v", id, s)
		}
	}
	if s := rolloutstate.SubjectOf(e, "p0"); s.GetRole() != fsmpb.Experiment_Subject_EXCUSED || s.Since != m.now {
		t.Errorf("a full experiment does not update its subjects: %v", s)
	}
}

func TestProxiesThatAreSetAsideAreNoCanaries(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 4)
	m.change("2")
	first := m.rollout().Trial.Canaries[0]
	m.assign(fsmpb.Experiment_Subject_HELD, first)
	trial := m.rollout().Trial
	if trial.Replaced != first || !slices.Equal(m.proxiesFor(2), []string{trial.Replacement}) {
		t.Fatalf("the held canary is not replaced: %v", m.rollout())
	}
	m.assign(fsmpb.Experiment_Subject_HELD, trial.Replacement)
	m.wantReached() // the step has only one replacement

	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.assign(fsmpb.Experiment_Subject_EXCUSED, first, trial.Replacement)
	m.change("3")
	if got := m.proxiesFor(4); len(got) != 1 || rolloutstate.IsSetAside(m.fleet(), got[0]) {
		t.Errorf("the canaries are %v", got)
	}
	m.spread()
	m.assign(fsmpb.Experiment_Subject_CLEARED, first)
	m.change("4")
	m.wantReached(first)
}

func TestSickCanariesSpendNoReplacement(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 5)
	m.change("2")
	first := m.rollout().Trial.Canaries[0]
	m.assign(fsmpb.Experiment_Subject_HELD, first)
	second := m.rollout().Trial.Replacement
	m.assign(fsmpb.Experiment_Subject_EXCUSED, second)
	trial := m.rollout().Trial
	third := trial.Replacement
	if trial.Replaced != first || third == second || !slices.Equal(trial.Canaries, []string{third}) {
		t.Fatalf("the excused canary is not replaced: %v", trial)
	}
	m.assign(fsmpb.Experiment_Subject_UNEXPLAINED, first)
	if trial := m.rollout().Trial; trial.Replaced != "" || !slices.Equal(trial.Canaries, []string{third}) {
		t.Errorf("the replacement is not restored: %v", trial)
	}
}

func TestHoldDoesNotSpreadAPausedChange(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 4)
	m.change("2")
	m.ok(keepPause())
	m.assign(fsmpb.Experiment_Subject_HELD, m.rollout().Trial.Canaries...)
	m.wantReached()
}

func TestWhatReleasesAHeldProxy(t *testing.T) {
	t.Parallel()
	now := fsm.Preset("now")
	for name, c := range map[string]struct {
		write                func(m *rolling)
		ignoresNow, released bool
	}{
		"a rollback": {write: func(m *rolling) { m.ok(rollback("edge", 2)) }, ignoresNow: true, released: true},
		"an abort":   {write: func(m *rolling) { m.ok(control("edge", fsmpb.ControlRollout_ABORT)) }, released: true},
		"a revert": {write: func(m *rolling) {
			c := change("edge", resource(fsm.TypeListener, "l", "2"))
			c.GetChangeFleet().RevertOf = 3
			m.ok(c)
		}, released: true},
		"now":               {write: func(m *rolling) { m.ok(otherChange("1", now)) }, released: true},
		"now, if ignored":   {write: func(m *rolling) { m.ok(otherChange("1", now)) }, ignoresNow: true},
		"an ordinary write": {write: func(m *rolling) { m.change("4") }},
		"a fleet's default of now": {write: func(m *rolling) {
			m.strategy(now)
			m.change("4")
		}},
		"an automatic rollback": {write: func(m *rolling) {
			m.change("4")
			m.rejectNewest()
		}},
		"an automatic revert": {write: func(m *rolling) { m.ok(m.reverting(3, 3)) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := rollingAt(t, fsm.LevelExperiments, 3)
			m.complete("2")
			m.complete("3")
			hold := m.experiment(fsmpb.Experiment_Subject_HELD, "p00")
			verdictOf(hold).Experiment.Subjects[0].IgnoresNow = c.ignoresNow
			m.ok(hold)
			c.write(m)
			if m.fleet().Proof.Spread < m.fleet().Revision {
				m.spread()
			}
			m.wantBaseline(1)
			if c.released {
				m.wantServedTo("p00", 4, false)
			} else {
				m.wantServedTo("p00", 1, true)
			}
		})
	}
}

// The revisions before the undo may crash the proxy.
func TestReleasedProxyWaitsForTheUndo(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 3)
	m.complete("2")
	m.complete("3")
	m.assign(fsmpb.Experiment_Subject_HELD, "p00")
	m.ok(rollback("edge", 2))
	m.wantServedTo("p00", 1, true)
	m.advance()
	m.wantServedTo("p00", 4, false)
}

// withHeldProxy returns a fleet with the unstable revision 2, whose proxy p00 has restarted and is held.
func (m *rolling) withHeldProxy() *rolling {
	m.t.Helper()
	m.complete("2")
	m.restart("p00", 2)
	c := m.experiment(fsmpb.Experiment_Subject_HELD, "p00")
	verdictOf(c).Experiment.JudgedUntil = m.now
	verdictOf(c).Experiment.Subjects[0].AccusedAt = m.now
	m.ok(c)
	return m
}

func TestHoldOutlastsSnapshotsAndSettings(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2).withHeldProxy()
	m.strategy(fsm.Preset("canary"))
	m.snapshotHolds()
	m.state = m.reread(m.state)
	m.wantServedTo("p00", 1, true)
	wantCounted(t, m.state)
}

func TestRestoreEndsTheExperiment(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2).withHeldProxy()
	restarts := len(m.proxy("p00").RecentRestarts)
	m.restoreComplete("e2")
	m.wantServedTo("p00", 2, false)
	p := m.proxy("p00")
	isEvidence := func(x *fsmpb.Restart) bool { return !x.Ignored }
	isKept := restarts > 0 && len(p.RecentRestarts) == restarts
	if m.fleet().Experiment != nil || !isKept || slices.ContainsFunc(p.RecentRestarts, isEvidence) {
		t.Errorf("%v\n%v", m.fleet(), p)
	}
	wantCounted(t, m.state)
}

func TestRewindCapsTheExperiment(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelExperiments, 2)
	m.now += year
	m.withHeldProxy()
	before := m.state
	saved := string(snapshot(t, before))
	m.now -= year
	m.ok(rewindTime())
	e := m.fleet().Experiment
	for _, at := range []int64{e.JudgedUntil, e.Subjects[0].Since, e.Subjects[0].AccusedAt, rolloutstate.StartedAt(m.proxy("p00"))} {
		if at != m.now {
			t.Errorf("a time is %s after the rewind: %v", time.Duration(at-m.now), e)
		}
	}
	if string(snapshot(t, before)) != saved {
		t.Error("the rewind has modified the previous state")
	}
	wantCounted(t, m.state)
}

func TestBudgetCoversRestartsAndRoles(t *testing.T) {
	t.Parallel()
	const proxies = 200
	for _, restarts := range []uint64{1, 10} {
		m := rollingAt(t, fsm.LevelExperiments, proxies)
		m.complete("2")
		ids := m.proxiesFor(2)
		usedBefore, sizeBefore := m.state.UsedBy("default").Proxies, m.recordBytes()
		for _, id := range ids {
			for stream := range restarts {
				m.restart(id, stream+2)
			}
		}
		m.assign(fsmpb.Experiment_Subject_HELD, ids...)
		charged, grown := m.state.UsedBy("default").Proxies-usedBefore, m.recordBytes()-sizeBefore
		if charged < grown {
			t.Errorf("after %d restarts, the records have grown by %d bytes, but %d are charged", restarts, grown, charged)
		}
		wantCounted(t, m.state)
	}
}

// recordBytes returns the encoded size of the fleet and its proxies.
func (m *rolling) recordBytes() uint64 {
	size := proto.Size(m.fleet())
	for p := range m.state.ProxiesOf("default", "edge") {
		size += proto.Size(p)
	}
	return uint64(size)
}
