package sitehealth

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// streamWindow is short, so that a stream route's problem ends soon after its repair.
	streamWindow = time.Minute
	// idleProbeTime is the time for the probes of a tenant's idle sites.
	idleProbeTime = 20 * time.Second

	proxiesGone = "no proxy is connected: all of the fleet's proxies are gone"
	outOfTime   = "the check of its sites did not finish in time"
)

// describeGoneProxies returns the text for the rows of a fleet that has lost all proxies, or "".
func describeGoneProxies(st *fsm.State, f *fsmpb.Fleet) string {
	since := sitelist.DisconnectedSince(st, f.GetTenant(), f.GetName())
	if since.IsZero() {
		return ""
	}
	return fmt.Sprintf(`%s (since %s); see "ecpctl proxies --fleet %s"`, proxiesGone, rest.FormatTime(since.UnixNano()), f.GetName())
}

// servingFleets returns the included fleets that have proxies, and the problems of those that have lost them.
func servingFleets(st *fsm.State, tenant string, include func(fleet string) bool) (serving []*fsmpb.Fleet, gone []sitelist.Problem) {
	for f := range st.Fleets(tenant, "") {
		name := f.GetName()
		if include != nil && !include(name) || !fleetstate.HasProxies(st, f) {
			continue
		}
		if since := sitelist.ProxiesGoneSince(st, tenant, name, time.Now()); since.IsZero() {
			serving = append(serving, f)
		} else {
			gone = append(gone, sitelist.Problem{Kind: sitelist.ProxiesGone, Fleet: name, Subject: name, Cause: proxiesGone, Since: since})
		}
	}
	return serving, gone
}

// Problems returns the problems of a tenant's sites and stream routes. It works on any node, and sends
// no probe. include may be nil.
func (s *Service) Problems(ctx context.Context, st *fsm.State, tenant string, include func(fleet string) bool) sitelist.Report {
	fleets, gone := servingFleets(st, tenant, include)
	report := sitelist.Report{Problems: gone}
	var withStreams []*fsmpb.Fleet
	judgements := s.currentJudgements(ctx, st, fleets)
	for _, f := range fleets {
		j := judgements[f]
		if j == nil {
			report.AddUnchecked(f.GetName(), f.GetName(), outOfTime)
			continue
		}
		report.Add(j, time.Now())
		if j.Streams > 0 {
			withStreams = append(withStreams, f)
		}
	}
	for batch := range slices.Chunk(withStreams, fleetsPerQuery) {
		s.addStreamProblems(ctx, st, batch, &report)
	}
	return report
}

// currentJudgements returns the leader's judgements. If those are outdated, as without a quorum, the node
// continues from them itself.
func (s *Service) currentJudgements(ctx context.Context, st *fsm.State, fleets []*fsmpb.Fleet) map[*fsmpb.Fleet]*trafficpb.Judgement {
	out := map[*fsmpb.Fleet]*trafficpb.Judgement{}
	var outdated []*watchedFleet
	for _, f := range fleets {
		if j, current := s.deps.Judgements.Get(f, time.Now()); current {
			out[f] = j
		} else {
			outdated = append(outdated, &watchedFleet{Fleet: f})
		}
	}
	for batch := range slices.Chunk(outdated, fleetsPerQuery) {
		for f, live := range s.judgeFleets(ctx, st, batch) {
			out[f.Fleet] = f.judge.Judgement()
			s.deps.Judgements.PutInterim(f.GetTenant(), out[f.Fleet], live.Now)
		}
	}
	return out
}

// addStreamProblems adds the failing stream routes of some fleets of one tenant.
func (s *Service) addStreamProblems(ctx context.Context, st *fsm.State, fleets []*fsmpb.Fleet, report *sitelist.Report) {
	current := s.judgeStreams(ctx, st, fleets, streamWindow)
	var troubled []*fsmpb.Fleet
	for _, f := range fleets {
		name := f.GetName()
		routes, judged := current[f]
		if !judged {
			report.AddUnchecked(name, name, outOfTime)
		}
		for _, r := range routes {
			if r.Traffic.Health == wire.TrafficFailing && !r.pending {
				report.Problems = append(report.Problems, sitelist.Problem{
					Kind: sitelist.StreamFailing, Fleet: name, Subject: r.Name, Cause: r.Traffic.Reason, Origin: r.origin,
				})
			}
		}
		if slices.ContainsFunc(routes, func(r rankedStream) bool { return r.hadFailures || r.pending }) {
			troubled = append(troubled, f)
		}
	}
	if len(troubled) > 0 {
		s.addStreamNotes(ctx, st, troubled, report)
	}
}

// judgeStreams returns the stream routes of some fleets of one tenant. It omits fleets once ctx has ended.
func (s *Service) judgeStreams(ctx context.Context, st *fsm.State, fleets []*fsmpb.Fleet, window time.Duration) map[*fsmpb.Fleet][]rankedStream {
	q := &trafficpb.Query{Tenant: fleets[0].GetTenant(), Rows: &trafficpb.Selection{WindowMs: window.Milliseconds(), Brief: true}}
	for _, f := range fleets {
		q.Fleets = append(q.Fleets, f.GetName())
	}
	answers, absent := s.deps.Traffic.Gather(ctx, q)
	live := traffic.Merge(q, answers)
	out := map[*fsmpb.Fleet][]rankedStream{}
	for _, f := range fleets {
		name := f.GetName()
		list, err := s.SitesOf(ctx, st, f)
		if err != nil {
			continue
		}
		rev, _ := st.Revision(q.Tenant, name, f.GetRevision())
		found := &siteFleet{Fleet: f, all: list, backend: list.Backends(ctx, fleetstate.Explainable(st, q.Tenant, name, rev))}
		out[f] = rankStreams(st, found, live[name], absent, "")
	}
	return out
}

// ProbeIdleSites probes the rules without current successes, and returns the problems that Problems
// lacks. Probes bypass logins, so include must admit only fleets in which the caller is an operator.
func (s *Service) ProbeIdleSites(ctx context.Context, st *fsm.State, tenant string, include func(fleet string) bool) sitelist.Report {
	ctx, cancel := context.WithTimeout(ctx, idleProbeTime)
	defer cancel()
	fleets, _ := servingFleets(st, tenant, include)
	reports := make([]sitelist.Report, len(fleets))
	var group errgroup.Group
	group.SetLimit(parallelQueries)
	for i, f := range fleets {
		if s.deps.Probes != nil && f.GetSettings().GetProbe() != fsmpb.FleetSettings_PROBE_OFF {
			group.Go(func() error { reports[i] = s.probeIdleFleet(ctx, st, f); return nil })
		}
	}
	_ = group.Wait() // no probe returns an error
	var all sitelist.Report
	for _, r := range reports {
		all.Problems = append(all.Problems, r.Problems...)
		all.Notes = append(all.Notes, r.Notes...)
	}
	return all
}

func (s *Service) probeIdleFleet(ctx context.Context, st *fsm.State, f *fsmpb.Fleet) (report sitelist.Report) {
	name := f.GetName()
	list, err := s.SitesOf(ctx, st, f)
	if err != nil {
		report.AddUnchecked(name, name, outOfTime)
		return report
	}
	now := time.Now()
	q := siteQuery(f.GetTenant(), traffic.MinWindow, true, now)
	q.Fleets = []string{name}
	answers, _ := s.deps.Traffic.Gather(ctx, q) // the sites of a missing node's proxies count as idle
	live := liveSites(st, answers, now)(f)
	live.Judgement = s.currentJudgements(ctx, st, []*fsmpb.Fleet{f})[f]

	targets := live.IdleTargets(list.Sites)
	ctx = peerwait.Without(ctx) // a node responds to a probe only after the backend has
	var results []preflight.TargetResult
	for len(results) < len(targets) && ctx.Err() == nil {
		batch := preflight.ProbeTargets(ctx, s.deps.Probes, preflight.Latest(st, f.GetTenant(), name), targets[len(results):])
		results = append(results, batch...)
	}
	var probed []preflight.ProbedBackend
	for _, result := range results {
		probed = append(probed, result.Backends...)
	}
	s.deps.Traffic.ShareProbe(ctx, f.GetTenant(), name, probed)
	report.AddProbes(name, targets, results)
	return report
}

// addStreamNotes adds the stream routes with many failures in the window that "ecpctl sites" shows.
func (s *Service) addStreamNotes(ctx context.Context, st *fsm.State, fleets []*fsmpb.Fleet, report *sitelist.Report) {
	for f, routes := range s.judgeStreams(ctx, st, fleets, traffic.MaxWindow) {
		for _, r := range routes {
			cause := r.notableFailures
			if r.Traffic.Health == wire.TrafficFailing {
				cause = r.Traffic.Reason
			}
			if cause != "" {
				report.Notes = append(report.Notes, sitelist.Problem{Kind: sitelist.BackendErrors, Fleet: f.GetName(), Subject: r.Name, Cause: cause})
			}
		}
	}
}
