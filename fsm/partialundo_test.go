package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// keyOf returns the key of a route if the name starts with "r", and otherwise that of a cluster.
func keyOf(name string) *fsmpb.ResourceKey {
	if strings.HasPrefix(name, "r") {
		return &fsmpb.ResourceKey{TypeUrl: fsm.TypeRoute, Name: name}
	}
	return &fsmpb.ResourceKey{TypeUrl: fsm.TypeCluster, Name: name}
}

// rejecting returns the leader's verdict that a resource of the running rollout was rejected.
func (m *rolling) rejecting(name string) *fsmpb.Command {
	c := verdict("edge", m.running().To, m.running().Step, fsmpb.RolloutVerdict_FAIL)
	v := c.GetStepRollouts().Verdicts[0]
	v.Cause = fsmpb.Rollout_REJECTED
	v.Proxy, v.Reason = "p00", "invalid"
	v.Suspects = []*fsmpb.ResourceKey{keyOf(name)}
	v.Newest = m.fleet().Revision
	return c
}

// play applies a command for each word: "-x" removes a resource, "!x" rejects it, and any other word is the
// body of one. "x>y" also refers to the cluster y.
func (m *rolling) play(script string) {
	m.t.Helper()
	for word := range strings.FieldsSeq(script) {
		switch word[0] {
		case '!':
			m.ok(m.rejecting(word[1:]))
		case '-':
			c := change("edge")
			c.GetChangeFleet().Delete = []*fsmpb.ResourceKey{keyOf(word[1:])}
			m.ok(c)
		default:
			k := keyOf(word[:1])
			res := resource(k.TypeUrl, k.Name, word)
			if _, cluster, ok := strings.Cut(word, ">"); ok {
				res.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_CLUSTER, Name: cluster}}
			}
			m.ok(change("edge", res))
		}
	}
}

// newIndependent returns a fleet whose stable revision 3 has the clusters y and z.
func newIndependent(t *testing.T) *rolling {
	t.Helper()
	m := newRolling(t, 3)
	m.configure(independent(nil))
	m.play("y z")
	m.finish()
	m.bake()
	return m
}

func (m *rolling) wantBodies(want string) {
	m.t.Helper()
	newest, _ := m.state.Revision("default", "edge", 0)
	var bodies []string
	for _, url := range []string{fsm.TypeCluster, fsm.TypeRoute} {
		for res := range newest.Resources(url) {
			bodies = append(bodies, string(res.Body))
		}
	}
	if got := strings.Join(bodies, " "); got != want {
		m.t.Errorf("the fleet has %q, want %q", got, want)
	}
}

func TestWhatARejectionUndoes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, script, want string }{
		{"one cluster", "a b c r !b", "a c y z r"},
		{"from its first user", "a b c r>b d !b", "a c y z"},
		{"its last change", "a b1 b2 c !b", "a b1 c y z"},
		{"everything after a route", "a r b !r", "a y z"},
		{"no removal after an addition", "a b -z c !b", "a c y"},
		{"a removal after an update", "a y2 -z c !y", "a y z"},
		{"two clusters", "a b c d !b e !d", "a c e y z"},
		{"an update before an undone addition", "y2 a b c !b !y", "a c y z"},
		{"a route after an undone cluster", "a b c r d !b !r", "a c y z"},
		{"a route before an undone cluster", "a r b c !b !r", "a y z"},
		{"all, without a suspect", "a b !z", "y z"},
		{"all, if a route would lose its cluster", "a r>b b !b", "y z"},
		{"not all, for a cluster of the bootstrap", "r>x b !b", "y z r>x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newIndependent(t)
			m.play(c.script)
			m.wantBodies(c.want)
			wantCounted(t, m.state)
		})
	}
}

func TestPartialUndoHasItsOwnRollout(t *testing.T) {
	t.Parallel()
	m := newIndependent(t)
	m.play("a b c")
	m.rejectNewest()
	m.delivers(6, 3, 1) // until the leader names the suspect
	m.play("!b")
	m.delivers(7, 3, 1)
	m.wantOutcomes("stable", "stable", "stable", "pending", "withdrawn by 7", "pending")
	if r := m.rolloutOf(5); r.Cause != fsmpb.Rollout_REJECTED || r.Proxy != "p00" {
		t.Errorf("the undone rollout is %v", r)
	}
	if r := m.rolloutOf(4); r.SupersededBy != 7 {
		t.Errorf("a client would follow %v to the failure", r)
	}
	if m.rollout().GetSites().GetMode() != fsmpb.SiteCheck_ROLLBACK {
		t.Error("the remaining changes have lost their site check")
	}
	m.refused(fsm.CodeRejectedBefore, change("edge", resource(fsm.TypeCluster, "b", "b")))
}

func TestPartialUndoNeedsTheLeadersCheck(t *testing.T) {
	t.Parallel()
	m := newQueue(t)
	outdated := m.rejecting("c3")
	m.play("r>c3")
	if !m.ok(outdated).Unchanged {
		t.Error("a revision that may add a protection was undone")
	}
	outdated.GetStepRollouts().Verdicts[0].Newest = 0
	m.ok(outdated)
	m.delivers(6, 6, 20)
}

func TestRejectionsThatRollBackCompletely(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*rolling){
		"the controller's fleet": func(m *rolling) {
			put := putFleet("default", "edge")
			put.GetPutFleet().Labels = map[string]string{"ecp.internal/managed-by": "controller"}
			m.ok(put)
		},
		"a short history": func(m *rolling) { m.configure(&fsmpb.FleetSettings{RevisionHistoryLimit: 2}) },
		"a rollback":      func(m *rolling) { m.ok(rollBackTo(5)) },
	} {
		t.Run(name, func(t *testing.T) {
			m := newIndependent(t)
			m.play("a r b")
			prepare(m)
			m.play("!r")
			m.wantBodies("y z")
		})
	}
}

func TestRejectionOfAPausedRolloutNeedsNoVerdict(t *testing.T) {
	t.Parallel()
	m := newIndependent(t)
	m.play("a b")
	m.ok(control("edge", fsmpb.ControlRollout_PAUSE))
	m.rejectNewest()
	m.wantBodies("y z")
}

// A proxy that was already rejecting its configuration says nothing about the change that is undone.
func TestRejectionIsRecordedOnlyAgainstItsCause(t *testing.T) {
	t.Parallel()
	stale := func(m *rolling) { m.report(rejected("p00", 1, fsm.TypeSecret, "invalid certificate")) }
	for name, c := range map[string]struct {
		changes fsmpb.FleetSettings_Changes
		play    func(m *rolling)
		// recorded and recordedBefore are the results from LevelSpans on, and below it.
		recorded, recordedBefore bool
	}{
		"a partial undo": {
			changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT, recorded: true, recordedBefore: true,
			play: func(m *rolling) { m.play("a b !b") },
		},
		"a partial undo after an older rejection": {
			changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT, recordedBefore: true,
			play: func(m *rolling) {
				m.play("a")
				stale(m)
				m.play("b !b")
			},
		},
		"a partial undo of a superseded revision": {
			changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT, recorded: true, recordedBefore: true,
			play: func(m *rolling) {
				m.play("b")
				m.report(rejects("p00", 0))
				m.play("c !b")
			},
		},
		"a verdict after a rejection that preceded the last change": {
			play: func(m *rolling) {
				m.play("a")
				stale(m)
				m.play("b !b")
			},
		},
		"a canary's rejection after an older one": {
			recordedBefore: true,
			play: func(m *rolling) {
				stale(m)
				m.play("b")
				m.report(rejects("p00", 2))
			},
		},
	} {
		for level, want := range map[uint32]bool{fsm.LevelSpans: c.recorded, fsm.LevelSpans - 1: c.recordedBefore} {
			m := rollingAt(t, level, 1)
			m.configure(&fsmpb.FleetSettings{Changes: c.changes})
			c.play(m)
			if _, stays := m.current().Resource(fsm.TypeCluster, "b"); stays {
				t.Fatalf("%s, level %d: the change was not undone", name, level)
			}
			recorded := false
			for r := range m.state.Rollouts("default", "edge") {
				recorded = recorded || len(r.Rejected) > 0
			}
			if recorded != want {
				t.Errorf("%s, level %d: recorded is %t, want %t", name, level, recorded, want)
			}
		}
	}
}

func TestRejectionSparesEarlierChanges(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]string{
		"a b c !b":      "a y z",
		"a b c !c":      "a b y z",
		"a b c !a":      "y z",
		"a b c !c !b":   "a y z",
		"a b c !b d !d": "a y z",
		"a r>b b !b":    "y z",
	} {
		for level, want := range map[uint32]string{fsm.LevelSafeDefaults: want, fsm.LevelSafeDefaults - 1: "y z"} {
			if level < fsm.LevelSafeDefaults && strings.Count(script, "!") > 1 {
				continue
			}
			t.Run(fmt.Sprint(script, " at level ", level), func(t *testing.T) {
				m := rollingAt(t, level, 3)
				m.play("y z")
				m.finish()
				m.bake()
				m.play(script)
				m.wantBodies(want)
				wantCounted(t, m.state)
			})
		}
	}
}

func TestLeaderExtendsAPartialUndo(t *testing.T) {
	t.Parallel()
	m := newIndependent(t)
	m.play("a b c d")
	extended := m.rejecting("c")
	verdictOf(extended).UndoFrom = 5
	m.ok(extended)
	m.wantBodies("a y z")
	if review := m.fleet().Review; review.GetFirstPending() != 8 {
		t.Errorf("the removed protections would not be recorded: %v", review)
	}
	m.refused(fsm.CodeRejectedBefore, change("edge", resource(fsm.TypeCluster, "c", "c")))
	m.play("b")
}
