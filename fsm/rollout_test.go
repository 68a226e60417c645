package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

func verdict(fleet string, to uint64, step uint32, action fsmpb.RolloutVerdict_Action) *fsmpb.Command {
	return &fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: fleet, To: to, Step: step, Action: action, Reason: "because",
	}}}}}
}

func control(fleet string, action fsmpb.ControlRollout_Action) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_ControlRollout{ControlRollout: &fsmpb.ControlRollout{Tenant: "default", Fleet: fleet, Action: action}}}
}

func rejects(id string, revision uint64) *fsmpb.ProxyReport {
	r := rejected(id, 1, fsm.TypeListener, "unknown cluster 'x'")
	r.GetRejected().Revision = revision
	return r
}

func asks(id string, types ...string) *fsmpb.ProxyReport {
	return &fsmpb.ProxyReport{Tenant: "default", Id: id, Report: &fsmpb.ProxyReport_Asks_{Asks: &fsmpb.ProxyReport_Asks{Types: types}}}
}

// rolling is a machine with a fleet "edge" whose revision 1 is stable.
type rolling struct {
	*machine
	batch uint64
}

func newRolling(t testing.TB, proxies int) *rolling {
	m := &rolling{machine: newMachine(t)}
	m.ok(putFleet("default", "edge"))
	for n := range proxies {
		m.report(connected("default", fmt.Sprintf("p%02d", n), 1, "edge"))
	}
	m.change("1")
	m.advance()
	m.delivers(1, 1, proxies)
	return m
}

func (m *rolling) report(reports ...*fsmpb.ProxyReport) {
	m.t.Helper()
	m.batch++
	m.ok(report("n1", 1, m.batch, reports...))
}

// change makes a revision with this listener.
func (m *rolling) change(body string) {
	m.t.Helper()
	m.ok(change("edge", resource(fsm.TypeListener, "l", body)))
}

func (m *rolling) fleet() *fsmpb.Fleet {
	f, _ := m.state.Fleet("default", "edge")
	return f
}

func (m *rolling) rollout() *fsmpb.Rollout {
	r, _ := m.state.Rollout("default", "edge", 0)
	return r
}

// advance is the verdict that all checks of the present step have passed.
func (m *rolling) advance() {
	m.t.Helper()
	r := m.rollout()
	m.ok(verdict("edge", r.To, r.Step, fsmpb.RolloutVerdict_ADVANCE))
}

func (m *rolling) bake() {
	m.t.Helper()
	m.ok(verdict("edge", m.fleet().Proof.Baking, 0, fsmpb.RolloutVerdict_BAKED))
}

// proxiesFor returns the proxies that should have a revision.
func (m *rolling) proxiesFor(revision uint64) (ids []string) {
	d := m.state.Delivery("default", "edge")
	for p := range m.state.ProxiesOf("default", "edge") {
		if d.RevisionFor(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p) == revision {
			ids = append(ids, p.Id)
		}
	}
	return ids
}

// delivers checks how many proxies should have a revision, and another one to be stable.
func (m *rolling) delivers(revision, stable uint64, proxies int) {
	m.t.Helper()
	if ids := m.proxiesFor(revision); len(ids) != proxies || m.fleet().Proof.Stable != stable {
		m.t.Fatalf("%d proxies should have revision %d, want %d; stable is %d, want %d\n%v", len(ids), revision, proxies, m.fleet().Proof.Stable, stable, m.rollout())
	}
	if again, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(m.t, m.state))); err != nil || !bytes.Equal(snapshot(m.t, again), snapshot(m.t, m.state)) {
		m.t.Fatalf("a snapshot restores something else: %v", err)
	}
}

func (m *rolling) listener() string {
	r, _ := m.state.Revision("default", "edge", 0)
	l, _ := r.Resource(fsm.TypeListener, "l")
	return string(l.GetBody())
}

func TestProveTriesAChangeWithOneProxy(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	m.delivers(2, 1, 1)
	trial := m.proxiesFor(2)
	m.advance()
	m.delivers(2, 1, 5)
	m.advance()
	if r := m.rollout(); r.State != fsmpb.Rollout_PROGRESSING || r.SpreadAt == 0 {
		t.Fatalf("%v", r)
	}
	m.change("3") // while 2 bakes
	m.delivers(3, 1, 1)
	if !slices.Equal(m.proxiesFor(3), trial) {
		t.Errorf("%v tries now, %v before", m.proxiesFor(3), trial)
	}
	m.bake()
	m.delivers(3, 2, 1)
	m.advance()
	m.advance()
	m.bake()
	m.delivers(3, 3, 5)
	if r := m.rollout(); r.State != fsmpb.Rollout_HEALTHY || r.EndedAt == 0 || m.fleet().Proof.UnprovedSince != 0 {
		t.Errorf("%v, %v", r, m.fleet())
	}
	m.ok(verdict("edge", 3, 1, fsmpb.RolloutVerdict_FAIL)) // too late: it changes nothing
	m.delivers(3, 3, 5)
}

// A proxy that does not ask for what changes proves nothing.
func TestTrialProxiesAskForWhatChanges(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	first := m.proxiesFor(2)
	m.report(asks(first[0], fsm.TypeCluster, fsm.TypeEndpoints))
	m.advance()
	m.advance()
	m.change("3")
	if m.delivers(3, 1, 1); slices.Equal(m.proxiesFor(3), first) {
		t.Errorf("%v tries a listener, and asks for clusters only", first)
	}
	m.advance()
	m.advance()
	m.ok(change("edge", resource(fsm.TypeCluster, "c", "1")))
	if m.delivers(4, 1, 1); !slices.Equal(m.proxiesFor(4), first) {
		t.Errorf("%v tries a cluster, want %v", m.proxiesFor(4), first)
	}
	m.advance()
	m.advance()
	m.ok(change("edge", resource(fsm.TypeCluster, "c", "2"), resource(fsm.TypeListener, "l", "4")))
	if m.delivers(5, 1, 1); slices.Equal(m.proxiesFor(5), first) {
		t.Errorf("%v tries a listener with a cluster, and asks for clusters only", first)
	}
}

func TestRejectedChangeTakesTheFleetBack(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	trial := m.proxiesFor(2)[0]
	m.report(rejects(trial, 2))
	m.delivers(3, 3, 5)
	back, _ := m.state.Revision("default", "edge", 3)
	if m.listener() != "1" || back.Info.Message != "back to 1: unknown cluster 'x'" || back.Info.By != "rollout" {
		t.Errorf("listener %q, %v", m.listener(), back.Info)
	}
	if r := m.rollout(); r.State != fsmpb.Rollout_DEGRADED || r.Reason != "unknown cluster 'x'" {
		t.Errorf("%v", r)
	}
	// The same change tries nothing. Another one does, and so does a retry.
	same := change("edge", resource(fsm.TypeListener, "l", "2"))
	if r := m.refused(fsm.CodeRejectedBefore, same); !strings.Contains(r.Detail, "unknown cluster 'x'") {
		t.Error(r.Detail)
	}
	m.ok(control("edge", fsmpb.ControlRollout_RETRY))
	m.delivers(4, 3, 1)
	if m.listener() != "2" {
		t.Errorf("listener %q", m.listener())
	}
	m.advance()
	m.delivers(4, 3, 5)
}

// One proxy of a later step may reject a change, more than one of a hundred may not.
func TestLaterStepsTolerateSome(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	m.advance()
	m.report(rejects("p00", 2), rejects("p00", 2))
	m.delivers(2, 1, 5)
	m.report(rejects("p01", 2))
	m.delivers(3, 3, 5)
}

func TestChangeTakesThePlaceOfARollout(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.strategy(fsm.Preset("canary"))
	m.change("2")
	m.advance()
	m.advance()
	half := m.proxiesFor(2)
	m.delivers(2, 1, 10)
	m.change("3")
	m.delivers(3, 1, 1)
	m.delivers(2, 1, 9) // no proxy goes back to an older revision
	m.change("4")
	m.delivers(4, 1, 1)
	m.delivers(2, 1, 9)
	m.advance()
	if m.delivers(4, 1, 10); !slices.Equal(m.proxiesFor(4), half) {
		t.Errorf("%v have it, want %v", m.proxiesFor(4), half)
	}
	if r, _ := m.state.Rollout("default", "edge", 2); r.SupersededBy != 3 {
		t.Errorf("%v", r)
	}
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.delivers(5, 5, 20)
	if m.listener() != "1" {
		t.Errorf("listener %q", m.listener())
	}
	m.refused(fsm.CodeNoRollout, control("edge", fsmpb.ControlRollout_ABORT))
	m.refused(fsm.CodeNoRollout, control("edge", fsmpb.ControlRollout_PROMOTE))
}

func (m *rolling) strategy(s *fsmpb.Strategy) {
	m.t.Helper()
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: s}}}})
}

func TestControl(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.strategy(fsm.Preset("canary"))
	m.change("2")
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	m.advance() // of the leader: it is too late
	m.delivers(2, 1, 1)
	m.ok(control("edge", fsmpb.ControlRollout_RESUME))
	m.advance()
	m.delivers(2, 1, 2)
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
	m.delivers(2, 1, 10)
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE_FULL))
	m.delivers(2, 1, 20)
	m.advance()
	m.ok(control("edge", fsmpb.ControlRollout_ABORT)) // while it bakes
	m.delivers(3, 3, 20)
}

func TestProxiesThatRestartAreTrouble(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 20)
	m.restart("p01", 2) // everything is stable
	m.change("2")
	m.restart("p12", 2)
	m.restart("p12", 3)
	if trial := m.proxiesFor(2); slices.Contains(trial, "p12") {
		t.Fatalf("%v try it: choose another proxy for this test", trial)
	}
	m.delivers(2, 1, 1) // p12 has the stable revision: no proof against this one
	trial := m.proxiesFor(2)[0]
	m.restart(trial, 2)
	m.delivers(2, 1, 1) // once is no proof
	m.restart(trial, 3)
	m.delivers(3, 3, 20)

	m.change("4")
	m.advance()
	m.advance()
	for n := range 9 {
		m.restart(fmt.Sprintf("p%02d", n), 10)
	}
	m.report(connected("default", "new", 1, "edge"))
	m.restart("new", 1)
	m.delivers(4, 3, 21)
	m.restart("p10", 10)
	m.delivers(5, 5, 21)
	if r := m.rollout(); r.Reason != "10 proxies have restarted" || m.listener() != "1" {
		t.Errorf("%v, listener %q", r, m.listener())
	}
}

// A fleet without a proxy that has accepted anything has nothing to fall back on.
func TestFirstRevisionsGoToAll(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: newMachine(t)}
	m.ok(putFleet("default", "edge"))
	m.report(connected("default", "a", 1, "edge"), connected("default", "b", 1, "edge"), connected("default", "c", 1, "edge"))
	m.change("1")
	m.delivers(1, 0, 3)
	m.report(rejects("a", 1), rejects("b", 1), rejects("c", 1))
	if r := m.rollout(); r.State != fsmpb.Rollout_PAUSED || m.fleet().Revision != 1 {
		t.Errorf("%v", r)
	}
	m.change("2")
	m.delivers(2, 0, 3)
	m.advance()
	m.delivers(2, 2, 3)
	if first := m.state.Delivery("default", "edge").First(); first != 2 {
		t.Errorf("a new proxy gets %d first", first)
	}
}

// The revisions in service stay when the history forgets them, also in a snapshot.
func TestServedRevisionsAreKept(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 2}}}})
	for n := range 5 {
		m.change(fmt.Sprint("x", n))
		m.delivers(uint64(n+2), 1, 1)
	}
	stable, ok := m.state.Revision("default", "edge", 1)
	if !ok || stable.Len(fsm.TypeListener) != 1 {
		t.Fatal("the stable revision is gone")
	}
	if _, ok := m.state.Revision("default", "edge", 3); ok {
		t.Error("revision 3 is still there")
	}
	back := &fsmpb.Entry{Commands: []*fsmpb.Command{rollback("edge", 1)}}
	if _, results, _ := m.state.Apply(m.state.Index()+1, back); !results[0].GetCreated() {
		t.Errorf("a rollback to the stable revision: %v", results[0])
	}
	used := m.state.UsedBy("default")
	again, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil || again.UsedBy("default") != used {
		t.Errorf("%v: %v, was %v", err, again.UsedBy("default"), used)
	}
	m.report(rejects(m.proxiesFor(6)[0], 6))
	m.rollBackRejected()
	if m.delivers(7, 7, 3); m.listener() != "1" {
		t.Errorf("listener %q", m.listener())
	}
	if _, ok := m.state.Revision("default", "edge", 1); ok {
		t.Error("revision 1 is still there")
	}
}

func TestSuspiciousChangesNeedForce(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	many := change("edge")
	for n := range 200 {
		many.GetChangeFleet().Upsert = append(many.GetChangeFleet().Upsert, resource(fsm.TypeCluster, fmt.Sprint("c", n), "1"))
	}
	m.refused(fsm.CodeWouldGrow, many)
	many.GetChangeFleet().Force = true
	m.ok(many)
	few := change("edge", resource(fsm.TypeCluster, "c0", "1"), resource(fsm.TypeListener, "l", "1"))
	few.GetChangeFleet().Mode = fsmpb.ChangeFleet_REPLACE
	m.refused(fsm.CodeWouldShrink, few)

	service := resource(fsm.TypeCluster, "web", "1")
	service.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: "web"}, {Kind: fsmpb.Reference_SECRET, Name: "key"}}
	m.ok(putEndpoints("web", "x"))
	m.ok(putSecret("key", "x"))
	m.ok(change("edge", service))
	m.refused(fsm.CodeInUse, deleteEndpoints("web"))
	m.refused(fsm.CodeInUse, deleteSecret("key"))
	forced := deleteEndpoints("web")
	forced.GetDeleteEndpoints().Force = true
	m.ok(forced)
}

func TestRaisedLevelTrustsWhatIsThere(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: founded(t, fsm.LevelRollout-1)}
	m.ok(putFleet("default", "edge"))
	m.change("1")
	m.change("2")
	m.ok(raiseLevel(fsm.LevelRollout))
	m.report(connected("default", "a", 1, "edge"), connected("default", "b", 1, "edge"))
	m.delivers(2, 2, 2)
	m.change("3")
	m.delivers(3, 2, 1)
}

// After a restore all proxies get the stable revision of the backup.
func TestRestoreServesTheStableRevision(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 5)
	m.change("2")
	m.advance()
	saved := m.state
	m.change("3")
	m.backups = map[string]*fsm.State{"sum": saved}
	m.ok(restore([]byte("sum"), "e2"))
	m.delivers(1, 1, 5)
	if r := m.rollout(); r.State != fsmpb.Rollout_PAUSED || r.To != 2 {
		t.Errorf("%v", r)
	}
	restored := m.state
	for _, action := range []fsmpb.ControlRollout_Action{fsmpb.ControlRollout_PROMOTE, fsmpb.ControlRollout_RESUME} {
		m.state = restored
		m.ok(control("edge", action))
		m.delivers(2, 1, 1)
		m.advance()
		m.delivers(2, 1, 5)
	}
}

func TestStrategies(t *testing.T) {
	t.Parallel()
	for _, name := range fsm.Strategies() {
		if err := fsm.CheckStrategy(fsm.Preset(name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	step := func(s *fsmpb.StrategyStep) *fsmpb.Strategy {
		return &fsmpb.Strategy{Steps: []*fsmpb.StrategyStep{s}, TimeoutMs: 1}
	}
	for _, bad := range []*fsmpb.Strategy{
		{},
		step(&fsmpb.StrategyStep{}), step(&fsmpb.StrategyStep{Percent: 101}), step(&fsmpb.StrategyStep{Percent: -1}), step(&fsmpb.StrategyStep{Selector: "eu"}),
		step(&fsmpb.StrategyStep{Proxies: 1, Percent: 5}), step(&fsmpb.StrategyStep{Proxies: 1, BakeMs: -1}),
		{Steps: []*fsmpb.StrategyStep{{Percent: 5}}},
		{Steps: []*fsmpb.StrategyStep{{Percent: 5}}, TimeoutMs: 1, ToleratePercent: 101},
	} {
		if fsm.CheckStrategy(bad) == nil {
			t.Errorf("%v is taken", bad)
		}
	}
}

// Proxies of each zone, and of each build, labelled canaries first.
func TestWhoComesFirst(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 0)
	for n := range 12 {
		c := connected("default", fmt.Sprint("q", n), 1, "edge")
		about := c.GetConnected()
		about.Build, about.Locality = fmt.Sprint("envoy/1.", n%3), &fsmpb.Locality{Zone: fmt.Sprint("z", n%2)}
		about.Labels = map[string]string{"canary": fmt.Sprint(n >= 9)}
		m.report(c)
	}
	m.advance()
	m.strategy(fsm.Preset("zones"))
	m.change("2")
	if got := strings.Join(m.proxiesFor(2), " "); got != "q10 q11 q9" {
		t.Errorf("%s try it", got)
	}
	m.advance()
	m.delivers(2, 1, 8) // six of zone 0, and two canaries of zone 1
	m.advance()
	m.delivers(2, 1, 12)
	if r := m.rollout(); len(r.Steps) != 3 {
		t.Errorf("%d steps", len(r.Steps))
	}
}

// The canary of a superseded change keeps the next one in every later step.
func TestWhoTriesAChangeKeepsTheNext(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 4)
	m.strategy(fsm.Preset("canary"))
	canary := func(id, is string, stream uint64) {
		c := connected("default", id, stream, "edge")
		c.GetConnected().Labels = map[string]string{"canary": is}
		m.report(c)
	}
	last := "p00"
	for p := range m.state.ProxiesOf("default", "edge") {
		if fsm.Place(p.Tenant, p.Fleet, p.Id) > fsm.Place(p.Tenant, p.Fleet, last) {
			last = p.Id
		}
	}
	canary(last, "true", 2)
	m.change("2")
	if got := m.proxiesFor(2); !slices.Equal(got, []string{last}) {
		t.Fatalf("%v try it, want %s", got, last)
	}
	canary(last, "false", 3)
	m.change("3")
	m.delivers(3, 1, 1)
	m.advance()
	if got := m.proxiesFor(3); !slices.Contains(got, last) {
		t.Errorf("%s has revision 3 no more, only %v have: %v", last, got, m.rollout())
	}
}

// TestRolloutInvariants does anything that can happen to a rollout in any order. The checks are what
// the rules in rollout.go promise.
func TestRolloutInvariants(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		level := rapid.SampledFrom([]uint32{fsm.SupportedLevel, fsm.LevelSpans}).Draw(rt, "level")
		m := rollingAt(t, level, rapid.SampledFrom([]int{0, 1, 2, 5, 12}).Draw(rt, "proxies"))
		accepted := map[string]bool{"1": m.fleet().Proof.Stable == 1} // contents that all proxies had
		had, streams := map[string]uint64{}, map[string]uint64{}
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			id := fmt.Sprintf("p%02d", rapid.IntRange(0, 13).Draw(rt, "proxy"))
			r := m.rollout()
			switch rapid.SampledFrom([]string{"change", "advance", "advance", "bake", "reject", "restart", "connect", "asks", "control", "strategy", "verdict", "secret", "document", "history", "role", "accuse"}).Draw(rt, "do") {
			case "role":
				m.do(m.experiment(fsmpb.Experiment_Subject_Role(rapid.IntRange(0, 6).Draw(rt, "role")), id))
			case "accuse":
				m.do(m.accuse(rapid.Uint64Range(1, m.fleet().Revision).Draw(rt, "accused")))
			case "history":
				settings := &fsmpb.FleetSettings{Strategy: m.fleet().GetSettings().GetStrategy(), RevisionHistoryLimit: 1}
				m.ok(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge", Settings: settings}}})
			case "change":
				c := change("edge", resource(fsm.TypeListener, "l", fmt.Sprint(rapid.IntRange(1, 4).Draw(rt, "body"))))
				c.GetChangeFleet().Force = true
				if secret := rapid.SampledFrom([]string{"", "", "a", "b"}).Draw(rt, "needs"); secret != "" {
					c.GetChangeFleet().Upsert[0].References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: secret, Ours: true}}
				}
				m.ok(c)
			case "document":
				m.label(fmt.Sprint(rapid.IntRange(1, 3).Draw(rt, "label")))
			case "secret":
				name := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "secret")
				gone := deleteSecret(name)
				gone.GetDeleteSecret().Force = true
				if _, ok := m.state.Secret("default", name); ok {
					m.ok(gone)
				} else {
					m.ok(putSecret(name, "x"))
				}
			case "advance":
				before := m.rollout().SpreadAt
				m.advance()
				if m.rollout().SpreadAt > before {
					accepted[m.listener()] = true
				}
			case "bake":
				m.bake()
			case "reject":
				m.report(rejects(id, m.fleet().Revision))
			case "restart":
				streams[id] += 2
				m.restart(id, streams[id]+1)
			case "connect":
				m.report(connected("default", id, 1000, "edge"))
			case "asks":
				m.report(asks(id, rapid.SliceOf(rapid.SampledFrom([]string{fsm.TypeCluster, fsm.TypeListener})).Draw(rt, "types")...))
			case "control":
				m.do(control("edge", fsmpb.ControlRollout_Action(rapid.IntRange(1, 6).Draw(rt, "action"))))
			case "strategy":
				m.strategy(fsm.Preset(rapid.SampledFrom(fsm.Strategies()).Draw(rt, "strategy")))
			case "verdict":
				action := rapid.SampledFrom([]fsmpb.RolloutVerdict_Action{fsmpb.RolloutVerdict_PAUSE, fsmpb.RolloutVerdict_FAIL, fsmpb.RolloutVerdict_REPLACE}).Draw(rt, "verdict")
				c := verdict("edge", r.To, r.Step, action)
				v := c.GetStepRollouts().Verdicts[0]
				v.Silent, v.Passed = r.GetTrial().GetCanaries(), rapid.Bool().Draw(rt, "passed")
				m.ok(c)
			}
			d, proof := m.state.Delivery("default", "edge"), m.fleet().Proof
			for p := range m.state.ProxiesOf("default", "edge") {
				now := d.RevisionFor(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p)
				isHeld := d.IsHeld(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p)
				if isHeld && now != rolloutstate.Baseline(m.fleet()) {
					rt.Fatalf("%s is held on revision %d: %v", p.Id, now, proof)
				}
				if now < had[p.Id] && !isHeld {
					rt.Fatalf("%s goes from revision %d back to %d: %v", p.Id, had[p.Id], now, m.rollout())
				}
				if _, ok := m.state.Revision("default", "edge", now); !ok {
					rt.Fatalf("revision %d, which %s should have, is gone", now, p.Id)
				}
				had[p.Id] = max(had[p.Id], now)
			}
			stable, ok := m.state.Revision("default", "edge", d.First())
			if l, _ := stable.Resource(fsm.TypeListener, "l"); !ok || proof.Stable > 0 && !m.rollout().SkipsStable && !accepted[string(l.GetBody())] {
				rt.Fatalf("a new proxy is served what nobody has accepted: %v", proof)
			}
			if proof.Stable > proof.Spread || proof.Spread > m.fleet().Revision {
				rt.Fatalf("%v at revision %d", proof, m.fleet().Revision)
			}
		}
		again, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
		if err != nil || !bytes.Equal(snapshot(t, again), snapshot(t, m.state)) || again.UsedBy("default") != m.state.UsedBy("default") {
			rt.Fatalf("a snapshot restores something else: %v", err)
		}
	})
}
