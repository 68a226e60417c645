package rollout

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func scripted(t *testing.T, builds string, test func(w *world)) {
	t.Helper()
	t.Parallel()
	inWorld(t, 1, builds, test)
}

func (w *world) restartAfter(d time.Duration) func(*envoy) {
	return func(e *envoy) { w.after(d, func() { w.start(e) }) }
}

func (w *world) replaceAfter(d time.Duration) func(*envoy) {
	return func(e *envoy) { w.after(d, func() { w.add(e.build) }) }
}

// untilOver waits until the newest rollout has reached all proxies or failed, and returns how long
// that took. It calls each once a second.
func (w *world) untilOver(each func()) time.Duration {
	w.t.Helper()
	began := time.Now()
	for w.sleep(time.Second); w.rollout().SpreadAt+w.rollout().EndedAt == 0; w.sleep(time.Second) {
		if time.Since(began) > 10*time.Minute {
			w.t.Fatalf("the rollout does not end: %v", w.rollout())
		}
		if each != nil {
			each()
		}
	}
	return time.Since(began)
}

// arrives checks that the newest revision reaches all proxies within a range of seconds.
func (w *world) arrives(least, most float64) {
	w.t.Helper()
	if took := w.untilOver(nil); w.rollout().SpreadAt == 0 || took.Seconds() < least || took.Seconds() > most {
		w.t.Fatalf("after %v: %v", took, w.rollout())
	}
}

// loseCanary makes a harmless change, and kills its canary before it responds.
func (w *world) loseCanary() *envoy {
	w.change()
	e := w.canary()
	w.kill(e)
	return e
}

func TestCrashingRevisionStopsAtTheCanaries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fleet, crashes, fate string
		victims              int
		cause                fsmpb.Rollout_Cause
		recorded             bool
	}{
		{"aaaaa", "a", "stays down", 2, fsmpb.Rollout_LOST, true},
		{"aaaaa", "a", "is replaced", 2, fsmpb.Rollout_LOST, true},
		{"aaaaa", "a", "restarts", 1, fsmpb.Rollout_RESTARTED, false},
		{"aaabbb", "b", "stays down", 2, fsmpb.Rollout_LOST, true},
		{"aaabbb", "ab", "stays down", 2, fsmpb.Rollout_LOST, true},
		{"aaa", "a", "stays down", 2, fsmpb.Rollout_LOST, true},
		{"aa", "a", "stays down", 1, fsmpb.Rollout_LOST, false},
	} {
		for _, when := range []string{onLoad, afterACK} {
			for _, meanwhile := range []string{"nothing", "changes", "leader changes"} {
				t.Run(fmt.Sprintf("%s/%s crashes/%s/%s/%s", c.fleet, c.crashes, when, c.fate, meanwhile), func(t *testing.T) {
					scripted(t, c.fleet, func(w *world) {
						w.afterCrash = map[string]func(*envoy){
							"restarts": w.restartAfter(2 * time.Second), "is replaced": w.replaceAfter(2 * time.Second),
						}[c.fate]
						w.poison(when, c.crashes)
						took := w.untilOver(map[string]func(){"changes": w.change, "leader changes": w.changeLeader}[meanwhile])
						r := w.want(fsmpb.Rollout_DEGRADED)
						if len(w.victims) != c.victims || r.Cause != c.cause || r.Restored != 1 || took > 3*time.Minute {
							w.t.Errorf("victims %v after %v: %v", w.victims, took, r)
						}
						if again := w.poison(when, c.crashes); (again.Code == string(fsm.CodeRejectedBefore)) != c.recorded {
							w.t.Errorf("the same change again: %v", again)
						}
					})
				})
			}
		}
	}
}

// A first step that takes a share of the fleet does not move on to the survivors.
func TestCrashingRevisionStopsAtAShareOfTheFleet(t *testing.T) {
	scripted(t, "aaaaaaaaaaaa", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Percent: 25}))
		w.poison(afterACK, "a")
		w.untilOver(w.change)
		if r := w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 3 || len(r.Lost) != 3 {
			w.t.Errorf("victims %v: %v", w.victims, r)
		}
	})
}

func custom(steps ...*fsmpb.StrategyStep) *fsmpb.Strategy {
	s := fsm.Preset("now")
	s.Preset, s.Steps = "", append(steps, s.Steps...)
	return s
}

func TestFleetOfOne(t *testing.T) {
	t.Parallel()
	t.Run("a crash stops at the successor", func(t *testing.T) {
		scripted(t, "a", func(w *world) {
			w.afterCrash = w.replaceAfter(time.Second)
			w.poison(onLoad, "a")
			w.untilOver(w.change)
			w.sleep(time.Minute)
			if r := w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 2 || !slices.Equal(r.Lost, []string{"a0", "a1"}) {
				w.t.Errorf("victims %v: %v", w.victims, r)
			}
		})
	})
	t.Run("a good change goes to the successor", func(t *testing.T) {
		scripted(t, "a", func(w *world) {
			w.change()
			w.kill(w.envoys[0])
			w.sleep(time.Hour)
			w.add("a")
			w.arrives(5, 70)
		})
	})
	t.Run("an approval completes the rollout", func(t *testing.T) {
		scripted(t, "a", func(w *world) {
			w.setStrategy(custom(&fsmpb.StrategyStep{Proxies: 1, Approval: true}))
			w.change()
			w.sleep(time.Second)
			w.want(fsmpb.Rollout_PAUSED)
			w.control(fsmpb.ControlRollout_PROMOTE)
			w.sleep(2 * time.Minute)
			w.want(fsmpb.Rollout_HEALTHY)
		})
	})
}

func TestLostCanaryIsReplacedOnce(t *testing.T) {
	scripted(t, "aaaaaa", func(w *world) {
		lost := w.loseCanary()
		w.arrives(35, 37)
		var want *envoy // the newest in another zone
		for _, e := range w.connected() {
			if e.zone != lost.zone {
				want = e
			}
		}
		r := w.rollout()
		if !slices.Equal(r.Lost, []string{lost.id}) || !slices.Contains(r.Steps[0].Reach.Proxies, want.id) {
			w.t.Errorf("want %s to replace %s: %v", want.id, lost.id, r)
		}
	})
}

// Frequent changes postpone neither the deadline of a canary nor the end of its replacement's trial.
func TestChangesDoNotPostponeAReplacement(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(w *world){
		"lost":   func(w *world) { w.loseCanary() },
		"silent": func(w *world) { w.change(); w.canary().silent = true },
	} {
		t.Run(name, func(t *testing.T) {
			scripted(t, "aaaaa", func(w *world) {
				fail(w)
				for range 80 {
					w.sleep(500 * time.Millisecond)
					w.change()
				}
				for _, e := range w.connected() {
					if !e.silent && e.accepted < 70 {
						w.t.Errorf("proxy %s has revision %d: %v", e.id, e.accepted, w.rollout())
					}
				}
			})
		})
	}
}

func TestSomeDeparturesDoNotCount(t *testing.T) {
	t.Parallel()
	for name, depart := range map[string]func(w *world){
		"before the change": func(w *world) {
			w.change()
			first := w.canary()
			w.arrives(0, 1)
			w.kill(first) // the state does not know yet
			if w.change(); w.canary() != first {
				w.t.Fatalf("%v", w.rollout())
			}
		},
		"dismissed": func(w *world) {
			w.change()
			w.disconnect(w.canary(), true)
		},
		"deleted": func(w *world) {
			e := w.loseCanary()
			w.sleep(time.Second)
			w.apply(&fsmpb.Command{Op: &fsmpb.Command_DeleteProxy{DeleteProxy: &fsmpb.DeleteProxy{Tenant: "default", Id: e.id}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			scripted(t, "aa", func(w *world) {
				depart(w)
				if w.arrives(0, 3); len(w.rollout().Lost) > 0 {
					w.t.Errorf("%v", w.rollout())
				}
			})
		})
	}
}

func TestLastProxyIsNoReplacement(t *testing.T) {
	t.Parallel()
	stalled := func(t *testing.T, then func(w *world, lost *envoy)) {
		t.Helper()
		scripted(t, "aa", func(w *world) {
			lost := w.loseCanary()
			w.sleep(time.Minute)
			writes := w.writes
			w.sleep(time.Minute)
			if w.want(fsmpb.Rollout_PAUSED); w.connected()[0].accepted != 1 || w.writes != writes {
				w.t.Fatalf("%d writes while it waits: %v", w.writes-writes, w.rollout())
			}
			then(w, lost)
		})
	}
	t.Run("the canary returns", func(t *testing.T) {
		stalled(t, func(w *world, lost *envoy) {
			w.start(lost)
			if w.arrives(5, 7); len(w.rollout().Lost) > 0 {
				w.t.Errorf("%v", w.rollout())
			}
		})
	})
	t.Run("a successor starts", func(t *testing.T) {
		stalled(t, func(w *world, _ *envoy) {
			w.add("a")
			w.arrives(5, 7)
		})
	})
	t.Run("the fleet was scaled down", func(t *testing.T) {
		stalled(t, func(w *world, _ *envoy) {
			w.sleep(40 * time.Second)
			w.want(fsmpb.Rollout_DEGRADED)
			w.control(fsmpb.ControlRollout_RETRY)
			w.arrives(0, 1)
		})
	})
	t.Run("resume keeps the rule, and retry overrides it", func(t *testing.T) {
		stalled(t, func(w *world, _ *envoy) {
			w.control(fsmpb.ControlRollout_RESUME)
			w.sleep(time.Second)
			w.want(fsmpb.Rollout_PAUSED)
			w.control(fsmpb.ControlRollout_RETRY)
			w.arrives(0, 1)
		})
	})
}

func TestHoldPausesAfterTwoLosses(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		s := fsm.Preset("prove")
		s.Hold = true
		w.setStrategy(s)
		w.poison(onLoad, "a")
		for range 10 {
			w.sleep(time.Minute)
			w.change()
		}
		w.poison(onLoad, "")
		w.sleep(time.Hour)
		if r := w.want(fsmpb.Rollout_PAUSED); r.Cause != fsmpb.Rollout_LOST || len(w.victims) != 2 {
			w.t.Fatalf("victims %v: %v", w.victims, r)
		}
		w.control(fsmpb.ControlRollout_RESUME)
		w.arrives(0, 1)
	})
}

// An Envoy whose cluster never finishes warming stays silent on its next stream.
func TestReconnectOfSilentCanariesDoesNotEndAPause(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		for _, e := range w.envoys {
			e.silent = true
		}
		w.change()
		w.sleep(2 * time.Minute)
		w.want(fsmpb.Rollout_PAUSED)
		for _, e := range w.envoys {
			w.reconnect(e, true, time.Second)
		}
		for range 120 {
			w.sleep(time.Second)
			w.want(fsmpb.Rollout_PAUSED)
		}

		for _, e := range w.envoys {
			e.silent = false
			w.reconnect(e, true, time.Second)
		}
		w.arrives(0, 60)
	})
}

// Canaries that are replaced while a step waits for approval are not held against the next change.
func TestApprovalForgetsDepartures(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Proxies: 2, Approval: true}))
		w.change()
		w.sleep(time.Second)
		for _, id := range w.want(fsmpb.Rollout_PAUSED).Trial.Canaries {
			w.kill(w.envoy(id))
		}
		w.sleep(time.Hour)
		w.change()
		w.sleep(2 * time.Second)
		if r := w.want(fsmpb.Rollout_PAUSED); r.Steps[0].Synced != 2 || r.Recovers {
			w.t.Errorf("%v", r)
		}
	})
}

// A rolling deployment replaces every proxy while the steps bake.
func TestRollingDeploymentDoesNotStopARollout(t *testing.T) {
	scripted(t, "aaaaaaaaaa", func(w *world) {
		w.setStrategy(fsm.Preset("canary"))
		w.change()
		for _, e := range w.connected() {
			w.sleep(15 * time.Second)
			w.add("a")
			w.kill(e)
		}
		w.arrives(0, 180)
	})
}

func TestOnlyProxyOfABuildIsNotWrittenOff(t *testing.T) {
	scripted(t, "aaab", func(w *world) {
		w.afterCrash = w.replaceAfter(45 * time.Second)
		w.poison(onLoad, "b")
		w.untilOver(nil)
		if w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 2 {
			w.t.Errorf("victims %v", w.victims)
		}
	})
}

func TestUntriedFixIsNotRecordedAsRejected(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		w.poison(onLoad, "a")
		w.sleep(40 * time.Second)
		w.poison(onLoad, "")
		w.untilOver(nil)
		w.want(fsmpb.Rollout_DEGRADED)
		if bad, fix := w.poison(onLoad, "a"), w.poison(onLoad, ""); bad.Code != string(fsm.CodeRejectedBefore) || fix.Code != "" {
			w.t.Errorf("the bad change again: %v; the fix again: %v", bad, fix)
		}
	})
}

func TestRetrySkipsTheWaitForALostCanary(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.loseCanary()
		w.sleep(time.Second)
		w.control(fsmpb.ControlRollout_RETRY)
		w.arrives(0, 1)
	})
}

func TestCanariesThatOutlastAManualPauseAreNotLost(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Proxies: 2, BakeMs: time.Minute.Milliseconds()}))
		w.change()
		w.control(fsmpb.ControlRollout_PAUSE)
		w.sleep(time.Hour)
		for _, id := range w.rollout().Trial.Canaries {
			w.kill(w.envoy(id))
		}
		w.sleep(time.Hour)
		w.control(fsmpb.ControlRollout_RESUME)
		w.arrives(60, 62)
	})
}

// openElsewhere records a stream of a proxy on another node, which reports nothing else.
func (w *world) openElsewhere(e *envoy) {
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "other", NodeStart: 1, Batch: w.next(),
		Reports: []*fsmpb.ProxyReport{{Tenant: "default", Id: e.id, Stream: 1, Report: &fsmpb.ProxyReport_Connected_{Connected: e.about()}}},
	}}})
}

// A proxy without ADS can crash after the node with its clusters has answered.
func TestEveryStreamOfACanaryMustVouch(t *testing.T) {
	scripted(t, "aaa", func(w *world) {
		w.change()
		w.openElsewhere(w.canary())
		if w.sleep(10 * time.Second); w.rollout().Step > 0 {
			w.t.Errorf("%v", w.rollout())
		}
	})
}

func TestStaleStreamDoesNotHideALoss(t *testing.T) {
	scripted(t, "aaaaa", func(w *world) {
		for _, e := range w.connected() { // their node has died, and they have reconnected
			w.openElsewhere(e)
			w.reconnect(e, false, time.Second)
		}
		w.sleep(4 * time.Second)
		w.poison(onLoad, "a")
		w.sleep(15 * time.Second)
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "other", ThroughStart: 1}}})
		w.untilOver(nil)
		if w.want(fsmpb.Rollout_DEGRADED); len(w.victims) != 2 {
			w.t.Errorf("victims %v", w.victims)
		}
	})
}

func TestToleratedRejectionByACanary(t *testing.T) {
	scripted(t, "aaaaaaaaaa", func(w *world) {
		w.setStrategy(custom(&fsmpb.StrategyStep{Percent: 50}))
		w.change()
		others := []*fsmpb.ProxySync{{Proxy: w.canary().id, State: fsmpb.ProxySync_REJECTED}}
		c := count{proxies: 5, synced: 4, rejected: 1, others: others, streams: map[string][]*fsmpb.ProxySync{w.canary().id: others}}
		if v, _ := judge(w.state, w.rollout(), c, time.Now()); v.GetAction() != fsmpb.RolloutVerdict_ADVANCE {
			w.t.Errorf("%v", v)
		}
	})
}

func TestShortLivedClientsDoNotStopAZone(t *testing.T) {
	scripted(t, "aaaa", func(w *world) {
		w.setStrategy(fsm.Preset("zones"))
		var spawn func()
		spawn = func() {
			e := w.add("g")
			w.after(20*time.Second, func() { w.kill(e) })
			w.after(8*time.Second, spawn)
		}
		spawn()
		w.sleep(time.Minute)
		w.change()
		w.arrives(120, 300)
	})
}
