package fsm_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// addCluster makes a revision that has nothing to do with the listener.
func (m *rolling) addCluster() {
	m.t.Helper()
	m.ok(change("edge", resource(fsm.TypeCluster, "other", "1")))
}

// reverting is the verdict on a rollout that a faulty revision must be undone by restoring listener 1.
func (m *rolling) reverting(judged, faulty uint64) *fsmpb.Command {
	c := m.broken(judged, fsmpb.RolloutVerdict_FAIL)
	v := c.GetStepRollouts().Verdicts[0]
	newest, _ := m.state.Revision("default", "edge", 0)
	v.Revert = change("edge", resource(fsm.TypeListener, "l", "1")).GetChangeFleet()
	v.Revert.TranslatedFrom = proto.Uint64(newest.Info.Index)
	v.Faulty, v.Sites.LastGood = []uint64{faulty}, 1
	return c
}

func (m *rolling) hasCluster() bool {
	r, _ := m.state.Revision("default", "edge", 0)
	_, ok := r.Resource(fsm.TypeCluster, "other")
	return ok
}

func (m *rolling) rolloutOf(to uint64) *fsmpb.Rollout {
	r, _ := m.state.Rollout("default", "edge", to)
	return r
}

func TestSiteRevertKeepsLaterChanges(t *testing.T) {
	t.Parallel()
	for _, judged := range []uint64{2, 3} {
		m := newRolling(t, 3)
		m.complete("typo")
		m.addCluster()
		m.spread()
		m.ok(m.reverting(judged, 2))
		m.hasOutcome(2, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_BROKEN, "1")
		m.hasOutcome(3, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_PENDING, "1")
		if r := m.rolloutOf(2); r.Cause != fsmpb.Rollout_TRAFFIC || r.Restored != 1 || r.RevertedThrough != 2 || r.RevertedBy != 4 {
			t.Fatal(r)
		}
		revert, _ := m.state.Revision("default", "edge", 4)
		if !m.hasCluster() || revert.Info.RevertOf != 2 || revert.Info.By != "rollout" || m.rollout().Sites != nil {
			t.Fatal(revert.Info, m.rollout())
		}
		m.delivers(4, 1, 1)
		m.spread()
		m.bake()
		m.delivers(4, 4, 3)
		m.hasOutcome(3, fsmpb.Rollout_HEALTHY, fsmpb.SiteCheck_UNKNOWN, "1")

		m.ok(control("edge", fsmpb.ControlRollout_RETRY))
		if m.listener() != "typo" || !m.hasCluster() || m.rollout().Sites.Mode != fsmpb.SiteCheck_REPORT {
			t.Fatalf("after a retry: %v", m.rollout())
		}
	}
}

func TestRevertedChangeNeverBakes(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.addCluster()
	m.spread()
	m.complete("typo")
	m.ok(m.reverting(3, 3))
	m.bake()
	if proof := m.fleet().Proof; proof.Stable != 2 || proof.Baking != 0 {
		t.Fatal(proof)
	}
	m.spread()
	m.bake()
	m.delivers(4, 4, 3)
}

func TestSiteRevertAmongSupersededRollouts(t *testing.T) {
	t.Parallel()
	for _, faulty := range []uint64{2, 3} {
		m := newRolling(t, 20)
		m.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary")})
		if faulty == 2 {
			m.change("typo")
		}
		m.addCluster()
		if faulty == 3 {
			m.change("typo")
		}
		canaries := len(m.proxiesFor(3))
		m.ok(m.reverting(3, faulty))
		m.hasOutcome(faulty, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_BROKEN, "1")
		if innocent := m.rolloutOf(5 - faulty); m.rolloutOf(faulty).SupersededBy != 0 || innocent.SupersededBy != 4 {
			t.Fatal(m.rolloutOf(faulty), innocent)
		}
		if r := m.rollout(); r.Strategy.Preset != "canary" || r.GetSites().GetMode() != fsmpb.SiteCheck_ROLLBACK {
			t.Fatalf("the other change skips its steps or its check: %v", r)
		}
		m.delivers(4, 1, canaries)
	}
}

func TestOutdatedSiteRevertIsIgnored(t *testing.T) {
	t.Parallel()
	for name, outdate := range map[string]func(m *rolling, v *fsmpb.RolloutVerdict){
		"restored fleet":  func(_ *rolling, v *fsmpb.RolloutVerdict) { *v.Revert.TranslatedFrom++ },
		"paused rollout":  func(m *rolling, _ *fsmpb.RolloutVerdict) { m.ok(control("edge", fsmpb.ControlRollout_PAUSE)) },
		"stable revision": func(_ *rolling, v *fsmpb.RolloutVerdict) { v.Faulty = []uint64{1} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newRolling(t, 3)
			m.complete("typo")
			m.addCluster()
			c := m.reverting(2, 2)
			outdate(m, c.GetStepRollouts().Verdicts[0])
			m.ok(c)
			m.hasOutcome(2, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_PENDING, "typo")
		})
	}
}

func TestWhichWritesOutdateASiteRevert(t *testing.T) {
	t.Parallel()
	cluster := func(name string) *fsmpb.Command { return change("edge", resource(fsm.TypeCluster, name, "2")) }
	removal := change("edge")
	removal.GetChangeFleet().Delete = []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeCluster, Name: "other"}}
	for name, c := range map[string]struct {
		write            *fsmpb.Command
		belowLevel       bool
		revertsDocuments bool
		outdates         bool
	}{
		"an unrelated cluster":        {write: cluster("x")},
		"the same below the level":    {write: cluster("x"), belowLevel: true, outdates: true},
		"the reverted listener":       {write: change("edge", resource(fsm.TypeListener, "l", "fix")), outdates: true},
		"a cluster that it uses":      {write: cluster("backend"), outdates: true},
		"a removal":                   {write: removal, outdates: true},
		"a document":                  {write: translated(document("Namespace/x", "1"))},
		"a cluster beside a document": {write: cluster("x"), revertsDocuments: true},
		"a document beside another":   {write: translated(document("Namespace/x", "1")), revertsDocuments: true, outdates: true},
	} {
		level := uint32(fsm.LevelSpans)
		if c.belowLevel {
			level--
		}
		m := rollingAt(t, level, 3)
		m.complete("typo")
		m.addCluster()
		verdict := m.reverting(2, 2)
		revert := verdict.GetStepRollouts().Verdicts[0].Revert
		referring(revert.Upsert[0], fsmpb.Reference_CLUSTER, "backend")
		if c.revertsDocuments {
			revert.Translated = true
			revert.Upsert = append(revert.Upsert, document("HTTPRoute/shop", "1"))
		}
		m.ok(forced(c.write))
		m.ok(verdict)
		if reverted := m.listener() == "1"; reverted == c.outdates {
			t.Errorf("%s: reverted is %t: %v", name, reverted, m.rolloutOf(2))
		}
	}
}

func TestOutdatedRevertMakesWritersYield(t *testing.T) {
	t.Parallel()
	outdate := func(m *rolling) (yieldUntil int64) {
		verdict := m.reverting(2, 2)
		m.ok(change("edge", resource(fsm.TypeListener, "l", fmt.Sprint("typo", m.fleet().Revision))))
		m.ok(verdict)
		return m.fleet().Proof.YieldUntil
	}
	old := rollingAt(t, fsm.LevelSpans-1, 3)
	old.complete("typo")
	if outdate(old) != 0 {
		t.Errorf("a new field is stored below its level: %v", old.fleet())
	}

	m := rollingAt(t, fsm.LevelSpans, 3)
	m.complete("typo")
	first := outdate(m)
	if first <= m.now {
		t.Fatalf("writers do not yield: %v", m.fleet())
	}
	m.now = first
	if outdate(m) != first {
		t.Errorf("writers get no turn between two attempts: %v", m.fleet())
	}
	m.now += int64(10 * time.Second)
	if outdate(m) <= m.now {
		t.Errorf("writers yield only once: %v", m.fleet())
	}
	m.ok(m.reverting(2, 2))
	if m.listener() != "1" || m.fleet().Proof.YieldUntil != 0 {
		t.Errorf("writers still yield after the revert: %v", m.fleet())
	}
}

// Otherwise every change would wait until the wrong date, and no later repair could ask for a wait.
func TestRewindLimitsTheYield(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSpans, 3)
	m.complete("typo")
	m.now += year
	verdict := m.reverting(2, 2)
	m.ok(change("edge", resource(fsm.TypeListener, "l", "another typo")))
	m.ok(verdict)
	m.now -= year
	m.ok(rewindTime())
	if left := time.Duration(m.fleet().Proof.YieldUntil - m.now); left != 3*time.Second {
		t.Errorf("writers yield for %v after the rewind, want 3s", left)
	}
}

// Otherwise a site that cannot be reverted would keep a busy fleet from becoming stable.
func TestWritesDoNotOutdateAFinding(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]fsmpb.SiteCheck_Result{fsm.LevelSpans - 1: fsmpb.SiteCheck_PENDING, fsm.LevelSpans: fsmpb.SiteCheck_BROKEN} {
		m := rollingAt(t, level, 3)
		m.complete("typo")
		finding := m.broken(2, fsmpb.RolloutVerdict_ACTION_UNSPECIFIED)
		m.addCluster()
		m.ok(finding)
		m.hasOutcome(2, fsmpb.Rollout_PROGRESSING, want, "typo")
	}
}

func TestRefusedSiteRevertIsReported(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.complete("typo")
	c := m.reverting(2, 2)
	c.GetStepRollouts().Verdicts[0].Revert.Upsert[0].Hash = nil
	m.ok(c)
	m.hasOutcome(2, fsmpb.Rollout_PROGRESSING, fsmpb.SiteCheck_BROKEN, "typo")
	if detail := m.rollout().Sites.Detail; !strings.Contains(detail, "not rolled back") {
		t.Error(detail)
	}
}

func TestSiteRevertIsARollbackBelowItsLevel(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: founded(t, fsm.LevelProbes-1)}
	m.ok(putFleet("default", "edge"))
	m.complete("1")
	m.complete("typo")
	m.addCluster()
	m.ok(m.reverting(2, 2))
	m.hasOutcome(3, fsmpb.Rollout_DEGRADED, fsmpb.SiteCheck_UNKNOWN, "1")
	if m.hasCluster() || m.rolloutOf(2).RevertedBy != 0 {
		t.Error(m.rolloutOf(2))
	}
}
