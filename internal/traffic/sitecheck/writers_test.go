package sitecheck_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

// writer is a job that keeps changing a cluster of its own, to which nothing refers. The zero value stands
// for a quiet fleet.
type writer struct {
	period time.Duration
	// documents means that the cluster is generated from a document. So are the sites, and each write then
	// outdates their revert.
	documents bool
}

// unrelatedWriters returns the jobs beside which a scenario runs. Only the soak tier has each kind at each rate.
func unrelatedWriters() []writer {
	const fastest = 50 * time.Millisecond
	if testing.Short() {
		return []writer{{}, {period: time.Minute}, {period: 300 * time.Millisecond, documents: true}}
	}
	if !short.Soaking() {
		return []writer{
			{},
			{period: time.Minute},
			{period: 10 * time.Second, documents: true},
			{period: 200 * time.Millisecond, documents: true},
			{period: fastest},
		}
	}
	all := []writer{{}}
	for _, period := range []time.Duration{time.Minute, 10 * time.Second, 3 * time.Second, time.Second, 300 * time.Millisecond, fastest} {
		all = append(all, writer{period: period}, writer{period: period, documents: true})
	}
	return all
}

func (x writer) String() string {
	switch {
	case x.period == 0:
		return "quiet"
	case x.documents:
		return fmt.Sprint("documents every ", x.period)
	default:
		return fmt.Sprint("clusters every ", x.period)
	}
}

// change returns the writer's nth change.
func (x writer) change(w *world, n uint64) *fsmpb.Command {
	name := "other"
	if x.documents {
		name = fsm.GeneratedPrefix + name
	}
	body, err := proto.Marshal(&clusterv3.Cluster{Name: name, AltStatName: fmt.Sprint(n)})
	if err != nil {
		w.t.Error(err)
	}
	hash := fsm.ResourceHash(body, nil, 0)
	change := &fsmpb.ChangeFleet{
		Tenant: tenant, Fleet: fleet, Force: true, Translated: x.documents,
		Upsert: []*fsmpb.Resource{{TypeUrl: fsm.TypeCluster, Name: name, Body: body, Hash: hash}},
	}
	if x.documents {
		change.Upsert = append(change.Upsert, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: "Backend/default/other", Hash: hash})
	}
	return &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}
}

// beside runs a writer until the test ends.
func (w *world) beside(x writer, seed uint64) {
	if x.period == 0 {
		return
	}
	done := make(chan struct{})
	w.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for n := seed; ; n++ {
			jitter := x.period * time.Duration(n*7919%100) / 100
			select {
			case <-w.t.Context().Done():
				return
			case <-time.After(x.period/2 + jitter):
			}
			if f, _ := w.State().Fleet(tenant, fleet); time.Now().UnixNano() < f.Proof.YieldUntil {
				continue // the API makes the write wait
			}
			if result, _ := w.Propose(w.t.Context(), x.change(w, n)); result.Code != "" {
				w.t.Errorf("the writer's change was refused: %v", result)
			}
		}
	}()
}

// siteScenario is a change of the shop's backend, with the result that no writer may alter.
type siteScenario struct {
	name string
	// change returns the revision that it has written.
	change func(w *world) uint64
	// backend is the one that the shop must have in the end.
	backend string
}

func siteScenarios() []siteScenario {
	moveTo := func(backend string) func(w *world) uint64 {
		return func(w *world) uint64 { return w.apply(shop(backend), wiki("old")) }
	}
	return []siteScenario{
		{"wrong port", moveTo("closed"), "old"},
		{"failing backend", moveTo("500"), "old"},
		{"wrong port and a new leader", func(w *world) uint64 {
			revision := moveTo("closed")(w)
			w.run(w.upTo(10 * time.Second))
			w.elect()
			return revision
		}, "old"},
		{"working backend", moveTo("new"), "new"},
		{"outage of the old backend", func(w *world) uint64 {
			w.setBackend("old", journal.Unreachable, time.Hour)
			w.setBackend("new", journal.Unreachable, 30*time.Second)
			w.run(4 * time.Second)
			return moveTo("new")(w)
		}, "new"},
		// The check never removes TLS, but that must not keep the other jobs from becoming stable.
		{"wrong port that cannot be reverted", func(w *world) uint64 { return w.apply(shop("closed"), wiki("tls")) }, "closed"},
	}
}

// A broken site has the same fate beside any writer, and a good change is not undone.
func TestSitesBesideUnrelatedWrites(t *testing.T) {
	t.Parallel()
	schedules := short.Tiers{Quick: 2, Full: 2, Soak: 20}
	for _, scenario := range siteScenarios() {
		for _, x := range unrelatedWriters() {
			t.Run(scenario.name+"/"+x.String(), func(t *testing.T) {
				t.Parallel()
				for seed := range schedules.Seeds(t) {
					synctest.Test(t, func(bubble *testing.T) {
						if violation := scenario.check(bubble, x, seed); violation != "" {
							t.Errorf("seed %d: %s", seed, violation)
						}
					})
				}
			})
		}
	}
}

// check runs the scenario until its change is stable or undone, and returns the first violation.
func (s siteScenario) check(t *testing.T, x writer, seed uint64) string {
	t.Helper()
	w := newEmptyWorld(t, seed, []int{5, 1}[seed%2], fsm.SupportedLevel)
	w.hasSiteDocument = x.documents
	w.apply(shop("old"), wiki("old"))
	w.canProbe.Store((seed+1)/2%2 == 1)
	w.commitTime = 500 * time.Millisecond // a large fleet takes that long to translate
	w.visitors = []visitors{{site: "shop", path: "/", rate: steady(5)}}
	w.run(10 * time.Second)
	w.beside(x, seed)
	w.run(40*time.Second + w.upTo(time.Minute))

	revision, began := s.change(w), time.Now()
	stable := func() uint64 {
		f, _ := w.State().Fleet(tenant, fleet)
		return f.Proof.Stable
	}
	for stable() < revision {
		if time.Since(began) > 3*time.Minute {
			return fmt.Sprintf("revision %d is neither stable nor undone: %v", revision, w.rollout(revision))
		}
		for r := range w.State().Rollouts(tenant, fleet) {
			if r.To < revision {
				break
			}
			if r.GetSites().GetResult() == fsmpb.SiteCheck_BROKEN && s.backend == "old" && r.State != fsmpb.Rollout_DEGRADED {
				return fmt.Sprintf("a revision is blamed, but not undone: %v", r)
			}
		}
		w.run(5 * time.Second)
	}
	for _, n := range []uint64{stable(), 0} {
		if rev, _ := w.State().Revision(tenant, fleet, n); w.routesOf(rev)[0].backend != s.backend {
			return fmt.Sprintf("revision %d has the routes %v, want the backend %q", rev.Info.Revision, w.routesOf(rev), s.backend)
		}
	}
	return ""
}
