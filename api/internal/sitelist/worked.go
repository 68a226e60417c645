package sitelist

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// If a rule has worked with a change, its failure has another cause, such as an application that has
// stopped, and a revert would only do harm. The evidence comes from the nodes' journals, because a
// timeline mixes several reports in each slot.

// settleTime lets the proxies apply a change that has no rollout, and finish the requests that preceded it.
const settleTime = time.Second

// Gather sends a query to all nodes, and returns the answers of those that respond.
type Gather func(*trafficpb.Query) []*trafficpb.Answer

// deliveredAt returns when all proxies had a revision that was created at the given time, or a later one.
// It returns the zero time if some still lack it.
func (l *Live) deliveredAt(revision uint64, created time.Time) time.Time {
	if _, ok := l.State.Rollout(l.Tenant, l.Fleet, revision); !ok {
		return created // an automatic rollback goes to all proxies immediately
	}
	var delivered time.Time
	for r := range l.State.Rollouts(l.Tenant, l.Fleet) {
		if r.To < revision {
			break
		}
		if rolloutstate.HasSpread(r) {
			delivered = time.Unix(0, r.SpreadAt)
		}
	}
	return delivered
}

// workedWith reports whether a site's rules have worked since a change. lastWorked is the result of
// [Live.lastWorked].
func (l *Live) workedWith(c change, site *explain.Site, lastWorked time.Time) bool {
	if c.delivered.IsZero() {
		return false
	}
	if lastWorked.After(c.delivered.Add(settleTime)) {
		return true
	}
	// An outage can outlast the journals. The proxies' totals remain, and cannot predate the rules.
	expired := l.Now.Sub(c.delivered) > journal.Retention
	return expired && c.createsSite && l.Routes.Trend(site.Statistics).Succeeded
}

// lastWorked returns the start of the latest reporting interval in which a site's rules had successes and
// no errors, or the zero time.
func (l *Live) lastWorked(site *explain.Site, gather Gather) time.Time {
	names := slices.Clone(site.Statistics)
	for _, r := range site.Rules {
		if r.Metrics == nil || slices.Contains(site.Statistics, traffic.RouteName(r.Metrics)) {
			names = append(names, journal.LogName(site.Host, r.Name))
		}
	}
	span := &trafficpb.Span{Last: l.Revision.Info.GetRevision(), Names: names, MaxAgeMs: journal.Retention.Milliseconds()}
	var periods []*trafficpb.Period
	for _, a := range gather(&trafficpb.Query{Tenant: l.Tenant, Fleets: []string{l.Fleet}, Spans: []*trafficpb.Span{span}}) {
		for _, e := range a.GetEvidence() {
			periods = append(periods, e.GetPeriods()...)
		}
	}
	var latest time.Time
	for _, p := range periods {
		start := l.Now.Add(-time.Duration(p.StartAgeMs) * time.Millisecond)
		if start.After(latest) && hasOutcome(p, journal.Success) && !hasErrorsDuring(p, periods) {
			latest = start
		}
	}
	return latest
}

// hasErrorsDuring reports whether any proxy had errors at the time of a report. The proxies' reports are
// staggered, so those that cover its middle count. The log adds the errors that the statistics miss.
func hasErrorsDuring(report *trafficpb.Period, periods []*trafficpb.Period) bool {
	middle := (report.StartAgeMs + report.EndAgeMs) / 2
	return slices.ContainsFunc(periods, func(p *trafficpb.Period) bool {
		if hasOutcome(p, journal.ServerError) {
			return p.StartAgeMs >= middle && p.EndAgeMs <= middle
		}
		overlaps := p.StartAgeMs > report.EndAgeMs && p.EndAgeMs < report.StartAgeMs
		return overlaps && (hasOutcome(p, journal.Hidden) || hasOutcome(p, journal.Invalid))
	})
}

func hasOutcome(p *trafficpb.Period, o journal.Outcome) bool {
	return int(o) < len(p.Counts) && p.Counts[o] > 0
}
