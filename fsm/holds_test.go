package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// aroundBoundedHolds runs a test at LevelBoundedHolds, and at the level before.
func aroundBoundedHolds(t *testing.T, proxies int, test func(m *rolling, isBounded bool)) {
	t.Helper()
	for _, level := range []uint32{fsm.LevelBoundedHolds - 1, fsm.LevelBoundedHolds} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			t.Parallel()
			test(rollingAt(t, level, proxies), level >= fsm.LevelBoundedHolds)
		})
	}
}

// crashes is the end of a stream whose connection has ended without close_notify.
func crashes(id string, stream uint64) *fsmpb.ProxyReport {
	r := ends(id, stream, true)
	r.GetDisconnected().Crashed = true
	return r
}

func (m *rolling) wantCrashes(id string, want ...bool) {
	m.t.Helper()
	var got []bool
	for _, restart := range m.proxy(id).RecentRestarts {
		got = append(got, restart.Crashed)
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("the restarts were crashes: %v, want %v", got, want)
	}
}

func TestCrashesAreRecorded(t *testing.T) {
	t.Parallel()
	aroundBoundedHolds(t, 1, func(m *rolling, isBounded bool) {
		m.complete("2")
		m.report(crashes("p00", 1), begins("p00", 2), accepts("p00", 2))
		m.restart("p00", 3)
		m.report(begins("p00", 4), accepts("p00", 4))
		m.report(crashes("p00", 3)) // the end is reported late
		m.wantCrashes("p00", isBounded, false, isBounded)
		wantCounted(m.t, m.state)
	})
}

// A load balancer can cut the connection of a process that lives on.
func TestOnlyTheLastConnectionProvesACrash(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelBoundedHolds, 1)
	m.complete("2")
	m.report(crashes("p00", 1), begins("p00", 2))
	m.restart("p00", 3)

	m.report(crashes("p00", 3))
	m.from("n2", 1, begins("p00", 1))
	m.ok(dropNode("n2", 1)) // the node has restarted, and reports no end
	m.report(begins("p00", 4), accepts("p00", 4))
	m.wantCrashes("p00", false, false)
}

func TestHeldProxiesAreTheLastChoiceForACanary(t *testing.T) {
	t.Parallel()
	aroundBoundedHolds(t, 3, func(m *rolling, isBounded bool) {
		m.change("2")
		usual := m.rollout().Trial.Canaries[0]
		m.spread()
		m.assign(fsmpb.Experiment_Subject_RETRIED, "p00", "p01", "p02")
		m.assign(fsmpb.Experiment_Subject_HELD, usual)
		m.change("3")
		if got := m.rollout().Steps[0].Reach.Proxies; len(got) != 1 || (got[0] != usual) != isBounded {
			m.t.Errorf("%s is held, and the first step has %v", usual, got)
		}

		m.spread()
		m.assign(fsmpb.Experiment_Subject_HELD, "p00", "p01", "p02")
		m.change("4")
		if got := m.rollout().Steps[0].Reach.Proxies; !slices.Equal(got, []string{usual}) {
			m.t.Errorf("all proxies are held, and the first step has %v", got)
		}
	})
}

func TestPromotionWithoutARolloutEndsHolds(t *testing.T) {
	t.Parallel()
	for _, action := range []fsmpb.ControlRollout_Action{fsmpb.ControlRollout_PROMOTE, fsmpb.ControlRollout_PROMOTE_FULL} {
		t.Run(action.String(), func(t *testing.T) {
			t.Parallel()
			aroundBoundedHolds(t, 3, func(m *rolling, isBounded bool) {
				m.withHeldProxy()
				if isBounded {
					m.ok(control("edge", action))
					if kinds(m.events) != "rollout_moved;" {
						m.t.Errorf("the nodes get the events %q", kinds(m.events))
					}
					m.wantServedTo("p00", 2, false)
				}
				if result := m.do(control("edge", action)); result.Code != string(fsm.CodeNoRollout) {
					m.t.Errorf("nothing can be promoted, but the result is %v", result)
				}
				if !isBounded {
					m.wantServedTo("p00", 1, true)
				}
			})
		})
	}
}

func TestPromotionOfAStepKeepsHolds(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelBoundedHolds, 3).withHeldProxy()
	m.change("3")
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE))
	m.wantServedTo("p00", 1, true)
	m.ok(control("edge", fsmpb.ControlRollout_PROMOTE)) // no step is left
	m.wantServedTo("p00", 3, false)
}

func TestFullPromotionEndsHolds(t *testing.T) {
	t.Parallel()
	aroundBoundedHolds(t, 3, func(m *rolling, isBounded bool) {
		m.withHeldProxy()
		m.change("3")
		m.ok(control("edge", fsmpb.ControlRollout_PROMOTE_FULL))
		if isBounded {
			m.wantServedTo("p00", 3, false)
		} else {
			m.wantServedTo("p00", 1, true)
		}
	})
}

func TestRefusedPromotionKeepsHolds(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelBoundedHolds, 3).withHeldProxy()
	outdated := control("edge", fsmpb.ControlRollout_PROMOTE_FULL)
	outdated.GetControlRollout().ExpectRevision = 1
	if result := m.do(outdated); result.Code != string(fsm.CodeRevisionConflict) {
		t.Errorf("%v", result)
	}
	m.ok(readOnly(true, ""))
	if result := m.do(control("edge", fsmpb.ControlRollout_PROMOTE_FULL)); result.Code != string(fsm.CodeReadOnly) {
		t.Errorf("%v", result)
	}
	m.wantServedTo("p00", 1, true)
}
