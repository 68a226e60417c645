package fsm_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
)

func rollBackTo(revision uint64) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{
		Tenant: "default", Fleet: "edge", To: revision, Force: true,
	}}}
}

// rejectNewest lets a canary reject the newest revision.
func (m *rolling) rejectNewest() {
	m.t.Helper()
	newest := m.fleet().Revision
	m.report(rejects(m.proxiesFor(newest)[0], newest))
}

// rollBackRejected applies the leader's verdict on a rejection for which it has found no suspect.
func (m *rolling) rollBackRejected() {
	m.t.Helper()
	c := m.rejecting("")
	verdictOf(c).Suspects = nil
	verdictOf(c).Reason = "unknown cluster 'x'"
	m.ok(c)
}

// wantOutcomes checks the outcomes from revision 1 on, also after a snapshot. A change that was undone
// before it reached all proxies is "withdrawn".
func (m *rolling) wantOutcomes(want ...string) {
	m.t.Helper()
	loaded, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(m.t, m.state)))
	if err != nil {
		m.t.Fatal(err)
	}
	for _, st := range []*fsm.State{m.state, loaded} {
		var got []string
		for n := range uint64(len(want)) {
			switch o := outcomes.Of(st, "default", "edge", n+1); {
			case o.Withdrawn():
				got = append(got, fmt.Sprint("withdrawn by ", o.UndoneBy.Revision))
			case o.Kind == outcomes.Undone:
				got = append(got, fmt.Sprint("undone by ", o.UndoneBy.Revision))
			default:
				got = append(got, string(o.Kind))
			}
		}
		if !slices.Equal(got, want) {
			m.t.Fatalf("the outcomes are %q, want %q", got, want)
		}
	}
}

func TestEveryUndoIsRecorded(t *testing.T) {
	t.Parallel()
	span := func(first, last uint64) []*fsmpb.Undo_Range { return []*fsmpb.Undo_Range{{First: first, Last: last}} }
	for name, c := range map[string]struct {
		undo     func(*rolling)
		record   *fsmpb.Undo
		outcomes []string
	}{
		"an ordinary edit": {
			func(m *rolling) { m.change("1") },
			nil,
			[]string{"stable", "delivered", "pending", "pending", "pending"},
		},
		"a rejection": {
			(*rolling).rollBackRejected,
			&fsmpb.Undo{Revisions: span(3, 4), Spread: 2, Cause: fsmpb.Rollout_REJECTED, Reason: "unknown cluster 'x'", Proxy: "p00"},
			[]string{"stable", "delivered", "withdrawn by 5", "withdrawn by 5", "delivered"},
		},
		"an abort": {
			func(m *rolling) { m.ok(control("edge", fsmpb.ControlRollout_ABORT)) },
			&fsmpb.Undo{Revisions: span(3, 4), Spread: 2, Cause: fsmpb.Rollout_ABORTED, Reason: "aborted by ann"},
			[]string{"stable", "delivered", "withdrawn by 5", "withdrawn by 5", "delivered"},
		},
		"a rollback": {
			func(m *rolling) { m.ok(rollBackTo(1)) },
			&fsmpb.Undo{Revisions: span(2, 4), Spread: 2},
			[]string{"stable", "undone by 5", "withdrawn by 5", "withdrawn by 5", "pending"},
		},
		"a revert": {
			func(m *rolling) {
				revert := change("edge", resource(fsm.TypeListener, "l", "2"))
				revert.GetChangeFleet().RevertOf = 4
				m.ok(revert)
			},
			&fsmpb.Undo{Revisions: span(4, 4), Spread: 2},
			[]string{"stable", "delivered", "pending", "withdrawn by 5", "pending"},
		},
		"the site check's rollback": {
			func(m *rolling) { m.ok(m.broken(2, fsmpb.RolloutVerdict_FAIL)) },
			&fsmpb.Undo{Revisions: span(2, 4), Spread: 2, Cause: fsmpb.Rollout_TRAFFIC, Reason: "shop fails"},
			[]string{"stable", "undone by 5", "withdrawn by 5", "withdrawn by 5", "stable"},
		},
		"the site check's revert": {
			func(m *rolling) {
				revert := m.reverting(2, 2)
				revert.GetStepRollouts().Verdicts[0].Faulty = []uint64{2, 4}
				m.ok(revert)
			},
			&fsmpb.Undo{Revisions: slices.Concat(span(2, 2), span(4, 4)), Spread: 2, Cause: fsmpb.Rollout_TRAFFIC, Reason: "shop fails"},
			[]string{"stable", "undone by 5", "pending", "withdrawn by 5", "pending"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newRolling(t, 1)
			m.complete("2")
			m.addCluster()
			m.change("4")
			c.undo(m)
			if r, _ := m.state.Revision("default", "edge", 5); !proto.Equal(r.Info.Undo, c.record) {
				t.Errorf("the record is %v, want %v", r.Info.Undo, c.record)
			}
			m.wantOutcomes(c.outcomes...)
			wantCounted(t, m.state)
		})
	}
}

func TestOutcomesAfterUndoingARollback(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 3)
	m.change("2")
	m.rejectNewest()
	m.complete("4")
	m.ok(rollBackTo(1))
	m.wantOutcomes("stable", "withdrawn by 3", "stable", "undone by 5", "pending")
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.wantOutcomes("stable", "withdrawn by 3", "stable", "delivered", "withdrawn by 6", "delivered")
	m.ok(rollBackTo(2))
	m.wantOutcomes("stable", "pending", "undone by 7", "undone by 7")
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.wantOutcomes("stable", "withdrawn by 8")
	m.ok(control("edge", fsmpb.ControlRollout_RETRY))
	m.spread()
	m.wantOutcomes("stable", "delivered")
}

func TestOutcomesBeyondTheHistory(t *testing.T) {
	t.Parallel()
	m := newRollingWithShortHistory(t, fsm.LevelOutcomes)
	for _, body := range []string{"2", "3", "4"} {
		m.change(body)
	}
	m.rejectNewest()
	m.wantOutcomes("unknown", "withdrawn by 5", "withdrawn by 5", "withdrawn by 5", "stable")
	m.spreadChanges("6", "7")
	m.bake()
	m.wantOutcomes("unknown", "unknown", "unknown", "unknown", "stable", "stable", "delivered")
}

func TestOutcomesAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := newRollingWithShortHistory(t, fsm.LevelOutcomes-1)
	m.configure(&fsmpb.FleetSettings{})
	m.change("2")
	m.rejectNewest()
	if r, _ := m.state.Revision("default", "edge", 3); r.Info.Undo != nil {
		t.Fatalf("an older node would not store %v", r.Info.Undo)
	}
	m.change("4")
	m.wantOutcomes("unknown", "unknown", "unknown", "unknown")
	m.ok(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelOutcomes}}})
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	m.wantOutcomes("stable", "unknown", "stable", "withdrawn by 5", "stable")
}

func TestOutcomesAfterARestore(t *testing.T) {
	t.Parallel()
	m := newBaking(t, fsm.SupportedLevel)
	m.change("3")
	m.rejectNewest()
	backup := m.take(m.machine)
	m.ok(rollBackTo(1))
	m.ok(restore(backup, "e2"))
	m.wantOutcomes("stable", "pending", "withdrawn by 4", "pending")
}

// Each change adds a cluster of its own, so the newest revision shows which ones are undone.
func TestOutcomesAgreeWithTheContent(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		m := newRolling(t, 1)
		clusters := map[uint64]string{}
		for range 30 {
			newest := m.fleet().Revision
			earlier := rapid.Uint64Range(1, newest).Draw(rt, "revision")
			switch rapid.SampledFrom([]string{"add", "add", "advance", "fail", "retry", "rollback", "revert"}).Draw(rt, "action") {
			case "add":
				clusters[newest+1] = fmt.Sprint("c", newest+1)
				m.ok(change("edge", resource(fsm.TypeCluster, clusters[newest+1], "1")))
			case "advance":
				m.advance()
			case "fail":
				m.ok(verdict("edge", newest, m.rollout().Step, fsmpb.RolloutVerdict_FAIL))
			case "retry":
				if m.rollout().State == fsmpb.Rollout_DEGRADED {
					m.ok(control("edge", fsmpb.ControlRollout_RETRY))
				}
			case "rollback":
				m.ok(rollBackTo(earlier))
			case "revert":
				m.ok(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
					Tenant: "default", Fleet: "edge", RevertOf: earlier, Force: true,
					Delete: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeCluster, Name: clusters[earlier]}},
				}}})
			}
			content, _ := m.state.Revision("default", "edge", 0)
			for _, n := range slices.Sorted(maps.Keys(clusters)) {
				_, present := content.Resource(fsm.TypeCluster, clusters[n])
				if o := outcomes.Of(m.state, "default", "edge", n); present == (o.Kind == outcomes.Undone) {
					rt.Fatalf("revision %d is %s, but the presence of its cluster is %v", n, o.Kind, present)
				}
			}
		}
	})
}

func TestUnstableRolloutsAreKept(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]int{fsm.LevelOutcomes - 1: 20, fsm.LevelOutcomes: 100} {
		m := newRollingWithShortHistory(t, level)
		kept := func() int { return len(slices.Collect(m.state.Rollouts("default", "edge"))) }
		for n := range 110 {
			m.complete(fmt.Sprint("change ", n))
		}
		if kept() != want {
			t.Errorf("level %d keeps %d unstable rollouts, want %d", level, kept(), want)
		}
		m.bake()
		m.bake()
		m.change("last")
		if kept() != 20 {
			t.Errorf("level %d keeps %d rollouts of a stable fleet, want 20", level, kept())
		}
		wantCounted(t, m.state)
	}
}

func TestRejectedBeforeSearchesTwentyRollouts(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.complete("2") // it keeps baking, so the later rollouts are kept
	m.change("bad")
	m.rejectNewest()
	for n := range 20 {
		m.refused(fsm.CodeRejectedBefore, change("edge", resource(fsm.TypeListener, "l", "bad")))
		m.ok(change("edge", resource(fsm.TypeCluster, "other", fmt.Sprint(n))))
	}
	if m.rolloutOf(3) == nil {
		t.Fatal("the rejected rollout was deleted")
	}
	m.change("bad")
}
