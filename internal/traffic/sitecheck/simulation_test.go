package sitecheck_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

const (
	// overdueSuccessor may still be down near the final call. It can be found broken, but is never reverted.
	overdueSuccessor = "stopped backend with an overdue successor"
	// lateSuccessor is up by then, but no probe can show that, and its last errors are in a recent report.
	lateSuccessor = "stopped backend with a late successor"
	ownErrors     = "the application's own 500s"
)

// looksUnreachable reports whether all evidence may say that the proxies can use neither backend,
// although they can. The site may then be found broken in rare cases, but is never reverted.
func looksUnreachable(hazards []string) bool {
	has := func(hazard string) bool { return slices.Contains(hazards, hazard) }
	recoveryIsUnseen := has(lateSuccessor) && has("traffic stops")
	logIsMisleading := has("sampled log") && has("proxy without a network")
	return recoveryIsUnseen || has(ownErrors) && logIsMisleading
}

func pick[T any](w *world, from ...T) T { return from[w.rand.IntN(len(from))] }

// TestSimulation moves a site to another working backend, under random combinations of hazards. A probe
// is possible in half of the runs.
func TestSimulation(t *testing.T) {
	t.Parallel()
	results := map[fsmpb.SiteCheck_Result]int{}
	changes := short.Tiers{Quick: 200, Full: 1000, Soak: 10000}
	var judged int
	var misled []uint64
	for seed := range changes.Seeds(t) {
		judged++
		synctest.Test(t, func(bubble *testing.T) { // its own failure would skip the other seeds
			r, hazards := goodChange(bubble, seed)
			results[r.Sites.Result]++
			blamed := r.Sites.Result == fsmpb.SiteCheck_BROKEN && !slices.Contains(hazards, overdueSuccessor)
			if blamed && looksUnreachable(hazards) {
				misled = append(misled, seed)
				blamed = false
			}
			if blamed || r.State == fsmpb.Rollout_DEGRADED {
				t.Errorf("seed %d with %q: %v", seed, hazards, r)
			}
		})
	}
	t.Log(results)
	if len(misled) > judged/2500 {
		t.Errorf("the seeds %v were found broken, which is more than one change in 2,500", misled)
	}
	if 2*results[fsmpb.SiteCheck_PASSED] < results[fsmpb.SiteCheck_UNKNOWN] {
		t.Error("the simulation proves little, because few changes were judged")
	}
}

func goodChange(t *testing.T, seed uint64) (r *fsmpb.Rollout, hazards []string) {
	t.Helper()
	routes := []route{{"shop", "/", "old"}, {"shop", "/legacy", "closed"}}
	w := newWorld(t, seed, []int{1, 2, 5, 20}[seed%4], routes...)
	has := func(hazard string) bool {
		if w.rand.IntN(4) > 0 {
			return false
		}
		hazards = append(hazards, hazard)
		return true
	}
	changeAt := time.Minute + w.upTo(2*time.Minute)
	w.canProbe.Store(seed/4%2 == 0)
	addHazards(w, changeAt, has)
	w.run(changeAt)
	needsLog := false
	if has("coincidence") {
		hazards = append(hazards, addCoincidence(w))
		needsLog = !w.canProbe.Load()
	}
	routes[0].backend = "new"
	if has("reordered rules") {
		slices.Reverse(routes)
	}
	revision := w.apply(routes...)
	node := w.rand.IntN(len(w.nodes))
	for _, event := range []struct {
		name     string
		losesLog bool
		do       func()
	}{
		{"restarting proxy", false, func() { w.restart(w.proxies[0]) }},
		{"dead node", true, func() { w.killNode(node) }},
		{"new leader", false, w.elect},
		{"restarting node", true, func() { w.killNode(node); w.startNode(node) }},
		{"later reordering", false, func() { w.apply(routes[1], routes[0]) }},
	} {
		if event.losesLog && needsLog {
			continue
		}
		if has(event.name) {
			w.run(w.upTo(10 * time.Second))
			event.do()
		}
	}
	if next := w.await(revision).SupersededBy; next > 0 {
		revision = next
	}
	return w.await(revision), hazards
}

// addCoincidence makes the site fail at about the time of the change, for a reason that a rollback would
// not remove. It returns the reason.
//
// Without a probe, only the log can show that, so some requests must fail before the change. The
// application's errors must also stand out, which they do not among other failures.
func addCoincidence(w *world) (hazard string) {
	hasOtherFailures := w.errorShare > 0 || len(w.visitors) > 2
	choices := 3
	if hasOtherFailures && !w.canProbe.Load() {
		choices = 1
	}
	switch w.rand.IntN(choices) {
	case 0:
		hazard = "stopped backend with a slow successor"
		w.setBackend("old", journal.Unreachable, time.Hour)
		delay := 25*time.Second + w.upTo(time.Minute)
		w.setBackend("new", journal.Unreachable, delay)
		if delay > 45*time.Second {
			hazard = overdueSuccessor
		} else if delay > 35*time.Second && !w.canProbe.Load() {
			hazard = lateSuccessor
		}
	case 1:
		hazard = ownErrors
		w.setBackend("old", journal.Failed, time.Hour)
		w.setBackend("new", journal.Failed, time.Hour)
	case 2:
		hazard = "a scanner replaces the last visitor"
		w.visitors[0].outcome, w.visitors[0].isScanner = journal.Misdirected, true
	}
	if w.canProbe.Load() {
		w.run(w.upTo(2 * time.Second))
		return hazard
	}
	before, limit := w.logged, time.Now().Add(time.Minute)
	for w.logged < before+5 && time.Now().Before(limit) {
		w.run(tick)
	}
	return hazard
}

func addHazards(w *world, changeAt time.Duration, has func(hazard string) bool) {
	rate := pick(w, .2, .5, 1, 2, 5, 20)
	nearChange := func() time.Duration { return changeAt - 20*time.Second + w.upTo(40*time.Second) }
	cycle, stopAt := tick, time.Hour
	if has("bursts") {
		cycle = 5*time.Second + w.upTo(40*time.Second)
	}
	if has("traffic stops") {
		stopAt = nearChange()
	}
	users := visitors{site: "shop", path: "/", rate: func(now time.Duration) float64 {
		if now > stopAt || now%cycle >= tick {
			return 0
		}
		return rate * float64(cycle) / float64(tick)
	}}
	if has("one busy proxy") {
		users.proxies = 1
	}
	w.visitors = []visitors{users, {site: "shop", path: "/legacy", rate: steady(rate)}}
	stranger := func(from time.Duration, factor float64) {
		outcome := pick(w, journal.Misdirected, journal.Failed, journal.Refused, journal.Hidden, journal.Denied)
		w.visitors = append(w.visitors, visitors{site: "shop", path: "/", outcome: outcome, rate: func(now time.Duration) float64 {
			if now < from {
				return 0
			}
			return rate * factor
		}})
	}
	if has("scanner") {
		stranger(0, pick(w, .05, .1, .5, 1))
	}
	if has("flood") {
		stranger(nearChange(), 10)
	}
	// Only a probe can tell a broken backend from a stranger who replaces all visitors at their rate,
	// just as the backend changes. The guide says so.
	if (stopAt == time.Hour || w.canProbe.Load()) && has("new scanner") {
		stranger(nearChange(), pick(w, .5, 1, 2))
	}
	if has("5% errors") {
		w.errorShare = .05
	}
	if has("lost reports") {
		w.lossShare = .2
	}
	if has("slow ACKs") {
		w.ackDelay = 12 * time.Second
	}
	if has("proxy without a network") {
		w.backends[pick(w, w.proxies...).id] = journal.Unreachable
	}
	if has("sampled log") {
		for _, p := range w.proxies[1:] {
			p.silent = true
		}
	}
	if has("canary") {
		w.configure(&fsmpb.FleetSettings{Strategy: fsm.Preset("canary")})
	}
}

// TestDetection logs how many bad changes are rolled back at each rate of random requests.
func TestDetection(t *testing.T) {
	t.Parallel()
	seeds := slices.Collect(short.Tiers{Quick: 4, Full: 20, Soak: 200}.Seeds(t))
	for _, rate := range []float64{.05, .1, .2, .5, 1, 2, 10} {
		line := fmt.Sprintf("%v requests/s:", rate)
		for _, backend := range []string{"closed", "404", "500", "grpc"} {
			var times []time.Duration
			for _, seed := range seeds {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, seed, []int{1, 5}[seed%2], route{"shop", "/", "old"})
					w.canProbe.Store(seed/2%2 == 0)
					w.visitors = []visitors{{site: "shop", path: "/", rate: steady(rate)}}
					w.run(3*time.Minute + w.upTo(time.Minute))
					if r := w.await(w.apply(route{"shop", "/", backend})); r.State == fsmpb.Rollout_DEGRADED {
						times = append(times, time.Duration(r.EndedAt-r.StartedAt).Round(time.Second))
					}
				})
			}
			slices.Sort(times)
			prompt, _ := slices.BinarySearch(times, 31*time.Second)
			line += fmt.Sprintf("  %s %d%% (%d%% in 30 s)", backend, 100*len(times)/len(seeds), 100*prompt/len(seeds))
			if rate >= 2 && backend != "grpc" && (len(times) < len(seeds) || prompt < len(seeds)*8/10) || rate == 10 && prompt == 0 {
				t.Errorf("%v requests/s to the backend %q: rollbacks after %v", rate, backend, times)
			}
		}
		t.Log(line)
	}
}

// The README's reader tries a site, reads on, and sends visitors only shortly before the change.
func TestVisitorsAfterAnIdleTimeAreNoFlood(t *testing.T) {
	t.Parallel()
	for seed := range short.Seeds(t, 20) {
		synctest.Test(t, func(bubble *testing.T) {
			w := newWorld(bubble, seed, 1, route{"shop", "/", "old"})
			const firstVisit = 30 * time.Second
			idle := w.upTo(4 * time.Minute)
			w.visitors = []visitors{{site: "shop", path: "/", rate: func(now time.Duration) float64 {
				if now < firstVisit-time.Second || now > firstVisit && now < firstVisit+idle {
					return 0
				}
				return 5
			}}}
			w.run(firstVisit + idle + 20*time.Second)
			if r := w.await(w.apply(route{"shop", "/", "closed"})); r.State != fsmpb.Rollout_DEGRADED {
				t.Errorf("seed %d, idle for %s: %v", seed, idle, r.Sites)
			}
		})
	}
}
