package sitecheck_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

func shop(backend string) route { return route{"shop", "/", backend} }
func wiki(backend string) route { return route{"wiki", "/", backend} }

// scenario runs a test with five proxies, whose two sites have had visitors for a minute.
func scenario(t *testing.T, name string, run func(w *world)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 5, shop("old"), wiki("old"))
			w.visitors = []visitors{{site: "shop", path: "/", rate: steady(5)}, {site: "wiki", path: "/", rate: steady(5)}}
			w.run(time.Minute)
			run(w)
		})
	})
}

// want checks a rollout's result, and the revision that it restores, if any.
func (w *world) want(revision uint64, result fsmpb.SiteCheck_Result, restored uint64, detail string) {
	w.t.Helper()
	r := w.await(revision)
	if r.Sites.Result != result || r.Restored != restored || !strings.Contains(r.Sites.Detail, detail) {
		w.t.Fatalf("want %v, restored %d and %q; got restored %d and %v", result, restored, detail, r.Restored, r.Sites)
	}
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		routes   []route
		result   fsmpb.SiteCheck_Result
		restored uint64
		detail   string
	}{
		"working backend":    {[]route{shop("new"), wiki("old")}, fsmpb.SiteCheck_PASSED, 0, ""},
		"wrong port":         {[]route{shop("closed"), wiki("new")}, fsmpb.SiteCheck_BROKEN, 1, "before the change: the reason"},
		"backend refuses":    {[]route{shop("401"), wiki("old")}, fsmpb.SiteCheck_SUSPECT, 0, "0 of"},
		"silence":            {[]route{shop("hangs"), wiki("old")}, fsmpb.SiteCheck_SUSPECT, 0, "0 of"},
		"mistyped path":      {[]route{{"shop", "/x", "old"}, wiki("old")}, fsmpb.SiteCheck_SUSPECT, 0, "it served"},
		"maintenance page":   {[]route{shop("maintenance"), wiki("old")}, fsmpb.SiteCheck_UNKNOWN, 0, "no rule"},
		"deleted site":       {[]route{wiki("old")}, fsmpb.SiteCheck_UNKNOWN, 0, "no rule"},
		"with TLS elsewhere": {[]route{shop("closed"), wiki("tls")}, fsmpb.SiteCheck_BROKEN, 0, "protocol of wiki"},
		"with a deletion":    {[]route{shop("closed")}, fsmpb.SiteCheck_BROKEN, 0, "not rolled back, because it also removes"},
	} {
		scenario(t, name, func(w *world) { w.want(w.apply(c.routes...), c.result, c.restored, c.detail) })
	}
	scenario(t, "outage", func(w *world) {
		w.backends["old"] = journal.Unreachable
		w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_UNKNOWN, 0, "outage")
	})
	scenario(t, "failover from a dead backend", func(w *world) {
		w.run(4 * time.Minute)
		w.backends["old"] = journal.Unreachable
		w.run(15 * time.Second)
		w.want(w.apply(shop("closed"), wiki("closed")), fsmpb.SiteCheck_UNKNOWN, 0, "no rule")
	})
	for _, rate := range []float64{1, 25} {
		scenario(t, fmt.Sprint(rate, " requests a second, after a restart of the backend"), func(w *world) {
			w.backends["old"] = journal.Unreachable
			w.run(time.Second)
			delete(w.backends, "old")
			w.run(time.Minute)
			w.visitors[0].rate = steady(rate)
			w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_BROKEN, 1, "")
		})
	}
	scenario(t, "old backend ends its long polls", func(w *world) {
		revision := w.apply(shop("new"), wiki("old"))
		w.visitors[0].outcome, w.visitors[0].duration = journal.Failed, 25*time.Second
		w.run(25 * time.Second)
		w.visitors[0].outcome = journal.Success
		w.want(revision, fsmpb.SiteCheck_PASSED, 0, "")
	})
	scenario(t, "backend that fails later", func(w *world) {
		revision := w.apply(shop("new"), wiki("old"))
		w.run(10 * time.Second)
		w.backends["new"] = journal.Unreachable
		if r := w.await(revision); r.Restored != 0 {
			w.t.Fatal(r)
		}
	})
}

func TestFurtherChanges(t *testing.T) {
	t.Parallel()
	after := func(w *world, routes ...route) uint64 {
		w.apply(shop("closed"), wiki("old"))
		w.run(5 * time.Second)
		return w.apply(routes...)
	}
	scenario(t, "second error", func(w *world) {
		w.want(after(w, shop("closed too"), wiki("old")), fsmpb.SiteCheck_BROKEN, 1, "cluster old -> cluster closed;")
	})
	scenario(t, "idle rule in the position of a busy one", func(w *world) {
		w.apply(route{"shop", "/idle", "old"}, shop("old"), wiki("old"))
		w.run(30 * time.Second)
		w.want(w.apply(route{"shop", "/idle", "closed"}, shop("old"), wiki("old")), fsmpb.SiteCheck_UNKNOWN, 0, "no rule")
	})
	scenario(t, "fix", func(w *world) { w.want(after(w, shop("new"), wiki("old")), fsmpb.SiteCheck_PASSED, 0, "") })
	scenario(t, "deletion", func(w *world) {
		after(w, shop("closed"))
		w.settlesOn([]route{shop("old")}, 2)
	})
	scenario(t, "urgent change", func(w *world) {
		after(w, shop("closed"), wiki("old"))
		w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("now")})
		w.apply(shop("closed"), wiki("new"))
		w.settlesOn([]route{shop("old"), wiki("new")}, 2)
	})
	scenario(t, "frequent changes elsewhere", func(w *world) {
		w.apply(shop("closed"), wiki("old"))
		for i := 0; i < 10 && w.rollout(2).GetEndedAt() == 0; i++ {
			w.run(3 * time.Second)
			w.apply(shop("closed"), wiki(fmt.Sprint("new", i)))
		}
		if r := w.rollout(2); r.Restored != 1 {
			w.t.Fatal(r)
		}
	})
	scenario(t, "earlier good change stays", func(w *world) {
		w.want(w.apply(shop("new"), wiki("old")), fsmpb.SiteCheck_PASSED, 0, "")
		w.want(w.apply(shop("404"), wiki("old")), fsmpb.SiteCheck_BROKEN, 2, "")
	})
	scenario(t, "repeated immediately", func(w *world) {
		for _, restored := range []uint64{1, 3, 5} {
			w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_BROKEN, restored, "")
			w.run(time.Second)
		}
	})
}

func TestStrategiesAndFaults(t *testing.T) {
	t.Parallel()
	scenario(t, "canary", func(w *world) {
		w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary")})
		w.want(w.apply(shop("404"), wiki("old")), fsmpb.SiteCheck_BROKEN, 1, "")
		if r := w.rollout(2); r.Step != 0 {
			w.t.Fatal(r)
		}
	})
	scenario(t, "superseded retry", func(w *world) {
		w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary")})
		w.await(w.apply(shop("closed"), wiki("old")))
		retry := &fsmpb.ControlRollout{Tenant: tenant, Fleet: fleet, Action: fsmpb.ControlRollout_RETRY}
		w.do(&fsmpb.Command{Op: &fsmpb.Command_ControlRollout{ControlRollout: retry}})
		w.want(w.apply(shop("closed"), wiki("new")), fsmpb.SiteCheck_BROKEN, 0, "revert revision 4")
	})
	scenario(t, "long step without visitors", func(w *world) {
		slow := fsm.Preset("prove")
		slow.Steps[0].BakeMs = (20 * time.Minute).Milliseconds()
		w.configure(&fsmpb.FleetSettings{Strategy: slow})
		revision := w.apply(shop("closed"), wiki("old"))
		w.visitors[0].rate = steady(0)
		w.run(5 * time.Minute)
		w.visitors[0].rate = steady(5)
		before := w.spans.Load()
		w.run(5 * time.Minute)
		if w.spans.Load() != before {
			w.t.Error("the step is still judged by an outdated baseline")
		}
		w.want(revision, fsmpb.SiteCheck_BROKEN, 1, "")
	})
	scenario(t, "gRPC errors in a sampled log", func(w *world) {
		for _, p := range w.proxies[1:] {
			p.silent = true
		}
		w.want(w.apply(shop("grpc"), wiki("old")), fsmpb.SiteCheck_SUSPECT, 0, "")
	})
	scenario(t, "hold until a fix", func(w *world) {
		hold := fsm.Preset("prove")
		hold.Hold = true
		w.configure(&fsmpb.FleetSettings{Strategy: hold})
		w.want(w.apply(shop("closed"), wiki("old")), fsmpb.SiteCheck_BROKEN, 0, "")
		for _, backend := range []string{"closed", "new"} {
			revision := w.apply(shop(backend), wiki("new"))
			w.run(6 * time.Minute)
			if r := w.rollout(revision); (r.State == fsmpb.Rollout_HEALTHY) != (backend == "new") {
				w.t.Fatal(r)
			}
		}
	})
	scenario(t, "dead leader, slow ACKs and a sampled log", func(w *world) {
		w.ackDelay, w.proxies[0].silent, w.proxies[1].silent = 15*time.Second, true, true
		revision := w.apply(shop("404"), wiki("old"))
		w.run(20 * time.Second)
		w.killNode(0)
		w.elect()
		w.want(revision, fsmpb.SiteCheck_BROKEN, 1, "")
	})
}

func TestQueriesFollowTheChangedSites(t *testing.T) {
	t.Parallel()
	spans := func(sites, changed int) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			routes := make([]route, sites)
			for i := range routes {
				routes[i] = route{fmt.Sprint("site", i), "/", "old"}
			}
			w := newWorld(t, 1, 1, routes...)
			for _, r := range routes {
				w.visitors = append(w.visitors, visitors{site: r.site, path: "/", rate: steady(2)})
			}
			w.run(30 * time.Second)
			for i := range changed {
				routes[i].backend = "closed"
			}
			w.want(w.apply(routes...), fsmpb.SiteCheck_BROKEN, 1, "")
			n = w.spans.Load()
		})
		return n
	}
	few, many, more := spans(10, 1), spans(1000, 1), spans(1000, 300)
	if many != few || more > 300*few {
		t.Errorf("spans for 1 of 10 sites: %d; for 1 of 1,000: %d; for 300 of 1,000: %d", few, many, more)
	}
}
