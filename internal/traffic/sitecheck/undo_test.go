package sitecheck_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

func blog(backend string) route { return route{"blog", "/", backend} }

// settlesOn checks that the fleet becomes stable with these routes, and which rollouts have failed.
func (w *world) settlesOn(routes []route, degraded ...uint64) {
	w.t.Helper()
	w.run(5 * time.Minute)
	newest, _ := w.State().Revision(tenant, fleet, 0)
	f, _ := w.State().Fleet(tenant, fleet)
	if got := w.routesOf(newest); !slices.Equal(got, routes) || f.Proof.Stable != f.Revision {
		w.t.Fatalf("the fleet has %v with %v, want %v", got, f.Proof, routes)
	}
	for r := range w.State().Rollouts(tenant, fleet) {
		failed := r.State == fsmpb.Rollout_DEGRADED
		blamed := r.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN
		if failed != slices.Contains(degraded, r.To) || blamed && !failed {
			w.t.Errorf("only %v should have failed: %v", degraded, r)
		}
	}
}

func TestVetoes(t *testing.T) {
	t.Parallel()
	// move changes the backend of both sites, so that no unchanged rule reveals an outage.
	move := func(w *world) uint64 { return w.apply(shop("new"), wiki("new")) }
	for _, canProbe := range []bool{true, false} {
		reason := map[bool]string{true: "fails too: the probe's result", false: "was already failing"}[canProbe]
		scenario(t, fmt.Sprint("slow successor, probe ", canProbe), func(w *world) {
			w.canProbe.Store(canProbe)
			w.setBackend("old", journal.Unreachable, time.Hour)
			w.setBackend("new", journal.Unreachable, 30*time.Second)
			w.run(time.Second)
			w.want(move(w), fsmpb.SiteCheck_PASSED, 0, "not rolled back, because the previous backend "+reason)
			w.settlesOn([]route{shop("new"), wiki("new")})
		})
		scenario(t, fmt.Sprint("failing application, probe ", canProbe), func(w *world) {
			w.canProbe.Store(canProbe)
			w.setBackend("old", journal.Failed, time.Hour)
			w.setBackend("new", journal.Failed, time.Hour)
			w.run(time.Second)
			w.want(move(w), fsmpb.SiteCheck_SUSPECT, 0, reason)
			if n := w.probes.Load(); n > 2 {
				w.t.Errorf("%d probes for two rules", n)
			}
		})
		scenario(t, fmt.Sprint("typo on a site with a scanner, probe ", canProbe), func(w *world) {
			w.canProbe.Store(canProbe)
			w.visitors = append(w.visitors, visitors{site: "shop", path: "/", outcome: journal.Misdirected, rate: steady(1)})
			w.run(5 * time.Second)
			w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_BROKEN, 1, "")
		})
	}
	scenario(t, "scanner", func(w *world) {
		w.canProbe.Store(true)
		w.visitors[0].outcome = journal.Misdirected
		w.want(move(w), fsmpb.SiteCheck_SUSPECT, 0, "responds as well")
	})
	scenario(t, "typo beside a move from a stopped backend", func(w *world) {
		w.canProbe.Store(true)
		w.want(w.apply(shop("new"), wiki("old")), fsmpb.SiteCheck_PASSED, 0, "")
		w.run(time.Minute)
		w.setBackend("old", journal.Unreachable, time.Hour)
		w.want(w.apply(shop("closed"), wiki("new")), fsmpb.SiteCheck_BROKEN, 0, "it also moves wiki")
	})
	scenario(t, "no probe without need or permission", func(w *world) {
		w.want(move(w), fsmpb.SiteCheck_PASSED, 0, "")
		w.configure(&fsmpb.FleetSettings{SiteCheck: fsmpb.SiteCheck_REPORT})
		w.want(w.apply(shop("new"), wiki("closed")), fsmpb.SiteCheck_SUSPECT, 0, "")
		w.configure(&fsmpb.FleetSettings{SiteCheck: fsmpb.SiteCheck_ROLLBACK, Probe: fsmpb.FleetSettings_PROBE_OFF})
		w.want(w.apply(shop("closed"), wiki("closed")), fsmpb.SiteCheck_BROKEN, 3, "")
		if n := w.probes.Load(); n > 0 {
			w.t.Errorf("%d probes", n)
		}
	})
}

func TestOnlyFaultyRevisionsAreUndone(t *testing.T) {
	t.Parallel()
	for _, strategy := range []string{"prove", "canary"} {
		apply := func(w *world, routes ...route) {
			w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset(strategy)})
			w.apply(routes...)
			w.run(3 * time.Second)
		}
		want := []route{shop("old"), wiki("old"), blog("new")}
		scenario(t, strategy+", new site after a typo", func(w *world) {
			apply(w, shop("closed"), wiki("old"))
			apply(w, shop("closed"), wiki("old"), blog("new"))
			w.settlesOn(want, 2)
		})
		scenario(t, strategy+", new site before a typo", func(w *world) {
			apply(w, shop("old"), wiki("old"), blog("new"))
			apply(w, shop("closed"), wiki("old"), blog("new"))
			w.settlesOn(want, 3)
		})
		scenario(t, strategy+", new site between two typos", func(w *world) {
			apply(w, shop("closed"), wiki("old"))
			apply(w, shop("closed"), wiki("old"), blog("new"))
			apply(w, shop("closed too"), wiki("old"), blog("new"))
			w.settlesOn(want, 2, 4)
		})
		scenario(t, strategy+", typos in two sites", func(w *world) {
			apply(w, shop("closed"), wiki("old"))
			apply(w, shop("closed"), wiki("404"))
			apply(w, shop("closed"), wiki("404"), blog("new"))
			w.run(time.Minute)
			w.settlesOn(want, 2, 3)
		})
	}
	typoAndNewSite := func(w *world) {
		w.apply(shop("closed"), wiki("old"))
		w.run(3 * time.Second)
		w.apply(shop("closed"), wiki("old"), blog("new"))
	}
	scenario(t, "repeated after its revert", func(w *world) {
		typoAndNewSite(w)
		w.await(2)
		w.run(3 * time.Second)
		w.apply(shop("closed"), wiki("old"), blog("new"))
		w.settlesOn([]route{shop("old"), wiki("old"), blog("new")}, 2, 5)
	})
	scenario(t, "conflict", func(w *world) {
		w.checker.PlanRevert = func(context.Context, *fsm.State, string, string, uint64) (*fsmpb.ChangeFleet, error) {
			return nil, errors.New("revision 3 also changed it")
		}
		typoAndNewSite(w)
		w.want(2, fsmpb.SiteCheck_BROKEN, 0, "not rolled back, because revision 3 also changed it")
	})
	scenario(t, "paused later change", func(w *world) {
		typoAndNewSite(w)
		pause := &fsmpb.ControlRollout{Tenant: tenant, Fleet: fleet, Action: fsmpb.ControlRollout_PAUSE}
		w.do(&fsmpb.Command{Op: &fsmpb.Command_ControlRollout{ControlRollout: pause}})
		w.want(2, fsmpb.SiteCheck_BROKEN, 0, "end the pause of revision 3")
	})
	scenario(t, "the controller's fleet rolls back", func(w *world) {
		put := &fsmpb.PutFleet{Tenant: tenant, Name: fleet, Labels: map[string]string{kinds.LabelManagedBy: "controller"}}
		w.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: put}})
		typoAndNewSite(w)
		w.settlesOn([]route{shop("old"), wiki("old")}, 2, 3)
	})
}

func TestFleetWithoutMetrics(t *testing.T) {
	t.Parallel()
	for lossShare, detail := range map[float64]string{0: "no rule with steady traffic", 1: "has sent metrics"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 2, shop("old"))
			w.lossShare = lossShare
			w.visitors = []visitors{{site: "shop", path: "/", rate: steady(1)}}
			w.run(time.Minute)
			w.want(w.apply(shop("old"), wiki("new")), fsmpb.SiteCheck_UNKNOWN, 0, detail)
		})
	}
}

func TestCheckOutlastsManyChanges(t *testing.T) {
	t.Parallel()
	scenario(t, "sixty changes after a typo", func(w *world) {
		var routes []route
		for n := range 61 {
			routes = []route{shop("closed"), wiki("old"), blog(fmt.Sprint("version ", n))}
			if n == 0 {
				routes = routes[:2]
			}
			revision := w.apply(routes...)
			for w.rollout(revision).SpreadAt == 0 {
				w.do(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
					Tenant: tenant, Fleet: fleet, To: revision, Step: w.rollout(revision).Step, Action: fsmpb.RolloutVerdict_ADVANCE,
				}}}}})
			}
		}
		routes[0] = shop("old")
		w.settlesOn(routes, 2)
	})
}
