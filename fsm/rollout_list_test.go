package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// writeOthers makes changes of which every tenth reaches all proxies, and none becomes stable.
func (m *rolling) writeOthers(n int) {
	m.t.Helper()
	for i := range n {
		m.ok(change("edge", resource(fsm.TypeCluster, "other", fmt.Sprint(m.fleet().Revision))))
		if i%10 == 9 {
			m.spread()
		}
	}
}

// kept counts the fleet's revisions and rollouts, and checks that the latter are listed newest first.
func (m *rolling) kept() (revisions, rollouts int) {
	m.t.Helper()
	var listed, stored []uint64
	for r := range m.state.Rollouts("default", "edge") {
		listed = append(listed, r.To)
	}
	for n := m.fleet().Revision; n > 0; n-- {
		if m.rolloutOf(n) != nil {
			stored = append(stored, n)
		}
	}
	if !slices.Equal(listed, stored) {
		m.t.Errorf("the rollouts %v are listed, but %v are stored", listed, stored)
	}
	return len(slices.Collect(m.state.Revisions("default", "edge", 0))), len(listed)
}

func TestSpanIsKeptUntilItIsStable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		level               uint32
		settings            *fsmpb.FleetSettings
		revisions, rollouts int
	}{
		"by default":           {fsm.LevelSpans, nil, 201, 200},
		"below the level":      {fsm.LevelSpans - 1, nil, 100, 100},
		"without a site check": {fsm.LevelSpans, &fsmpb.FleetSettings{SiteCheck: fsmpb.SiteCheck_OFF}, 100, 100},
		"with a low limit":     {fsm.LevelSpans, &fsmpb.FleetSettings{RevisionHistoryLimit: 10}, 10, 100},
		"with a higher limit":  {fsm.LevelSpans, &fsmpb.FleetSettings{RevisionHistoryLimit: 150}, 150, 150},
	} {
		m := rollingAt(t, c.level, 1)
		m.configure(c.settings)
		m.writeOthers(200)
		if revisions, rollouts := m.kept(); revisions != c.revisions || rollouts != c.rollouts {
			t.Errorf("%s: %d revisions and %d rollouts, want %d and %d", name, revisions, rollouts, c.revisions, c.rollouts)
		}
		m.bake()
		m.bake()
		m.writeOthers(1)
		if revisions, rollouts := m.kept(); revisions != min(c.revisions, max(100, int(c.settings.GetRevisionHistoryLimit()))) || rollouts != 20 {
			t.Errorf("%s: %d revisions and %d rollouts are left", name, revisions, rollouts)
		}
		wantCounted(t, m.state)
	}
}

// write applies a change without the checks of a machine, which read the whole state.
func write(st *fsm.State, n int) *fsm.State {
	c := change("edge", resource(fsm.TypeCluster, "other", fmt.Sprint("write ", n)))
	next, _, _ := st.Apply(st.Index()+1, &fsmpb.Entry{Stamp: st.Stamp() + 1, Commands: []*fsmpb.Command{c}})
	return next
}

// withSpan returns a state whose fleet has had a number of writes since its stable revision.
func withSpan(t testing.TB, writes int) *fsm.State {
	t.Helper()
	st := newRolling(t, 3).state
	for n := range writes {
		st = write(st, -n)
	}
	return st
}

func TestSpanIsLimited(t *testing.T) {
	t.Parallel()
	m := &rolling{machine: &machine{t: t, state: withSpan(t, 3100)}}
	if revisions, rollouts := m.kept(); revisions != 3000 || rollouts != 3000 {
		t.Errorf("%d revisions and %d rollouts, want 3000 each", revisions, rollouts)
	}
}

// BenchmarkWriteWithSpan measures a write, and the reads of the leader that follow it. Neither may cost
// more with a longer span. The longest one is at its limit, so each write also deletes a revision.
func BenchmarkWriteWithSpan(b *testing.B) {
	for _, span := range []int{30, 300, 2900, 3100} {
		b.Run(fmt.Sprint(span), func(b *testing.B) {
			st := withSpan(b, span)
			b.ReportAllocs()
			for n := 1; b.Loop(); n++ {
				next := write(st, n)
				if _, ok := next.Rollout("default", "edge", 0); !ok || next.HeldRollout("default", "edge") != nil {
					b.Fatal("want a rollout that is not held")
				}
			}
		})
	}
}
