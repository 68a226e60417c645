package fsm_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestAbortDoesNotRestoreRevertedChange(t *testing.T) {
	t.Parallel()
	for _, superseded := range []bool{false, true} {
		m := newRolling(t, 3)
		m.complete("typo")
		m.addCluster()
		m.spread()
		m.ok(m.reverting(2, 2))
		if revert, _ := m.state.Revision("default", "edge", 4); !strings.HasPrefix(revert.Info.Message, "revert of revision 2: ") {
			t.Error(revert.Info.Message)
		}
		if superseded {
			m.ok(change("edge", resource(fsm.TypeCluster, "third", "1")))
		}
		entry := &fsmpb.Entry{Stamp: m.state.Stamp(), Commands: []*fsmpb.Command{control("edge", fsmpb.ControlRollout_ABORT)}}
		_, results, _ := m.state.Apply(m.state.Index()+1, entry)
		err := fsm.ResultError(results[0])
		if err == nil || !strings.Contains(err.Error(), "revision 2 broke a site, and revision 4 has reverted it") {
			t.Fatalf("superseded %t: %v", superseded, err)
		}
	}
}

func TestAbortOfSiteRevertMayReturnToEarlierRevision(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 20)
	m.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary")})
	m.change("typo")
	m.addCluster()
	m.ok(m.reverting(3, 2))
	m.ok(control("edge", fsmpb.ControlRollout_ABORT))
	if m.listener() != "1" || m.hasCluster() {
		t.Fatal(m.rollout())
	}
}
