package sitecheck_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

// setBackend makes a backend fail for some time.
func (w *world) setBackend(name string, outcome journal.Outcome, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backends[name], w.recovers[name] = outcome, time.Now().Add(d)
}

// outcomeOf returns how a backend responds to a proxy.
func (w *world) outcomeOf(p *proxy, backend string) journal.Outcome {
	if at, ok := w.recovers[backend]; ok && time.Now().After(at) {
		return w.backends[p.id]
	}
	return cmp.Or(w.backends[p.id], w.backends[backend])
}

// Compare probes the rules for "/" from the first proxy. Like a real probe, it sees only the status.
func (w *world) Compare(_ context.Context, _ *fsm.State, before, after *fsm.Revision, rules []probe.Rule) map[probe.Rule]probe.Comparison {
	w.probes.Add(1)
	if !w.canProbe.Load() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	backends := func(rev *fsm.Revision) map[string]string {
		bySite := map[string]string{}
		for _, r := range w.routesOf(rev) {
			if r.path == "/" {
				bySite[r.site] = r.backend
			}
		}
		return bySite
	}
	oldBackends, newBackends := backends(before), backends(after)
	results := map[probe.Rule]probe.Comparison{}
	for _, rule := range rules {
		old := w.outcomeOf(w.proxies[0], oldBackends[rule.Site])
		now := w.outcomeOf(w.proxies[0], newBackends[rule.Site])
		switch {
		case old == journal.Unreachable, old == journal.Failed:
			results[rule] = probe.Comparison{Verdict: probe.OldFails, Detail: "the probe's result"}
		case now == journal.Success:
			results[rule] = probe.Comparison{Verdict: probe.NoWorse, Detail: "the probe's result"}
		case now != journal.Hidden: // a gRPC backend has no page to compare
			results[rule] = probe.Comparison{Verdict: probe.Worse, Detail: "the probe's result"}
		}
	}
	return results
}

// planRevert treats each route as a document of its own, and restores only backends.
func (w *world) planRevert(_ context.Context, st *fsm.State, _, _ string, revision uint64) (*fsmpb.ChangeFleet, error) {
	routesIn := func(n uint64) []route {
		rev, _ := st.Revision(tenant, fleet, n)
		return w.routesOf(rev)
	}
	undone, routes := routesIn(revision), routesIn(0)
	for _, old := range routesIn(revision - 1) {
		sameRule := func(r route) bool { return r.site == old.site && r.path == old.path }
		i, j := slices.IndexFunc(undone, sameRule), slices.IndexFunc(routes, sameRule)
		switch {
		case i < 0 || undone[i] == old:
		case j < 0 || routes[j] != undone[i]:
			return nil, fmt.Errorf("a later revision also changed %s", old.site)
		default:
			routes[j] = old
		}
	}
	return w.changeTo(routes), nil
}
