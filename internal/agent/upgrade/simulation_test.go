package upgrade_test

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestHundredMachinesTakeTenMinutes(t *testing.T) {
	for seed := range testkit.Seeds(t, 2) {
		inWorld(t, seed, 100, func(w *world) {
			w.sleep(5 * time.Minute)
			if w.writes > 0 || w.queries > 0 {
				t.Fatalf("idle agents caused %d writes and %d queries", w.writes, w.queries)
			}
			w.start("2")
			w.sleep(w.between(time.Minute, 6*time.Minute))
			w.changeLeader(2 * time.Second)
			u := w.await(fsmpb.Upgrade_SUCCEEDED, 10*time.Minute)
			took := time.Duration(u.EndedAt - u.StartedAt)
			t.Logf("seed %d: %d waves and %d writes took %s", seed, u.Wave, w.writes, took.Round(time.Second))
			if took > 10*time.Minute || u.Wave != 7 || w.writes > 2*7 || w.mostRestarting != 20 {
				t.Errorf("%d waves of up to %d machines took %s and %d writes", u.Wave, w.mostRestarting, took, w.writes)
			}
			w.wantRunning("2", 100)

			w.sleep(time.Minute)
			w.writes, w.queries, w.syncs = 0, 0, 0
			w.sleep(5 * time.Minute)
			if w.writes > 0 || w.queries > 0 || w.syncs > 100*11 {
				t.Errorf("afterwards, there were %d writes, %d queries and %d syncs", w.writes, w.queries, w.syncs)
			}
		})
	}
}

func TestRevertAfterAFailure(t *testing.T) {
	inWorld(t, testkit.Seed(t), 15, func(w *world) {
		w.agents[3].fails = true // in the second wave, with two others
		w.start("2")
		u := w.await(fsmpb.Upgrade_FAILED, 5*time.Minute)
		if u.Wave != 2 || u.Reason != "m003: it returns errors" || w.writes != 3 {
			t.Errorf("after %d writes, the upgrade is %v", w.writes, u)
		}
		w.wantRunning("2", 3)
		w.start("")
		w.await(fsmpb.Upgrade_SUCCEEDED, 5*time.Minute)
		w.wantRunning("1", 15)
	})
}

func TestCrashOfAnUpgradedEnvoyStopsTheUpgrade(t *testing.T) {
	inWorld(t, testkit.Seed(t), 6, func(w *world) {
		w.start("2")
		w.sleep(2 * time.Minute)
		w.agents[5].crash() // still the old version
		w.sleep(40 * time.Second)
		w.agents[0].crash()
		if u := w.await(fsmpb.Upgrade_FAILED, 2*time.Minute); u.Reason != "m000: Envoy 2 crashed" {
			t.Errorf("the reason is %q", u.Reason)
		}
		w.start("2") // the same crash does not count again
		w.await(fsmpb.Upgrade_SUCCEEDED, 10*time.Minute)
		w.wantRunning("2", 6)
	})
}

func TestSilenceStopsTheUpgrade(t *testing.T) {
	inWorld(t, testkit.Seed(t), 3, func(w *world) {
		w.start("2")
		w.sleep(50 * time.Second)
		w.agents[0].silent = true
		u := w.await(fsmpb.Upgrade_FAILED, 6*time.Minute)
		if took := time.Duration(u.EndedAt - u.StartedAt); took < 5*time.Minute+45*time.Second || !strings.Contains(u.Reason, "five minutes") {
			t.Errorf("it failed after %s: %s", took, u.Reason)
		}
	})
}

func TestWaitingIsNotSilence(t *testing.T) {
	inWorld(t, testkit.Seed(t), 3, func(w *world) {
		w.unstable = true
		w.start("2")
		for range 4 {
			w.sleep(10 * time.Minute)
			w.restartNodes()
		}
		if !upgrade.Stalled(w.upgrade(), time.Now()) || w.writes > 0 {
			t.Errorf("after %d writes, the upgrade is %v", w.writes, w.upgrade())
		}
		w.changeLeader(10 * time.Minute)
		w.unstable = false
		w.await(fsmpb.Upgrade_SUCCEEDED, 5*time.Minute)
	})
}

func TestCancelLetsRestartsFinish(t *testing.T) {
	inWorld(t, testkit.Seed(t), 3, func(w *world) {
		cancel := &fsmpb.Command{Op: &fsmpb.Command_CancelUpgrade{CancelUpgrade: &fsmpb.CancelUpgrade{Tenant: "default", Fleet: "edge"}}}
		w.start("2")
		w.apply(cancel) // before the first machine has its order
		w.await(fsmpb.Upgrade_CANCELLED, 10*time.Second)
		w.start("2")
		w.sleep(50 * time.Second)
		w.apply(cancel)
		if u := w.await(fsmpb.Upgrade_CANCELLED, 2*time.Minute); u.Machines[0].State != fsmpb.UpgradeMachine_UPGRADED {
			t.Errorf("the upgrade is %v", u)
		}
		w.sleep(5 * time.Minute)
		w.wantRunning("2", 1)
	})
}

func TestRemovedAgentIsSkipped(t *testing.T) {
	inWorld(t, testkit.Seed(t), 3, func(w *world) {
		w.start("2")
		w.agents[0].silent = true
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "m000"}}})
		if u := w.await(fsmpb.Upgrade_SUCCEEDED, 4*time.Minute); u.Reason != "skipped 1 of 3 machines" {
			t.Errorf("the reason is %q", u.Reason)
		}
	})
}
