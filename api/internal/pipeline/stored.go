package pipeline

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// This file reviews a change that is already stored, for whoever approves it.

const (
	// minIdleSeconds is how long a rule must have been observed without requests to count as idle.
	minIdleSeconds = 60
	// maxCountingTime limits the queries for the requests of all rules. Later rules have unknown traffic.
	maxCountingTime = 3 * time.Second
)

// AddDiffImpact adds the affected rules to the difference between two revisions. from may be nil. Warnings
// also depend on the present endpoints and secrets, so only the latest revision gets them.
func (s *Service) AddDiffImpact(c *rest.Call, st *fsm.State, from, to *fsm.Revision, body *wire.Diff) error {
	r := review.OfStored(s.reviewDeps(c), st, from, to)
	diff, routes, err := r.Impact(c.Ctx)
	if err != nil {
		return err
	}
	counts := s.journaledRequests(c.Ctx, from, to, diff.Changes, routes.Truncated)
	body.Impact = busiestRules(diff, func(old *impact.Route) requestCount { return counts[old] })
	body.ImpactTotal, body.ImpactTruncated = len(diff.Changes), diff.Truncated
	if latest, _ := st.Revision(c.Param("tenant"), c.Param("fleet"), 0); latest != to {
		return nil
	}
	findings, err := r.StoredFindings(c.Ctx)
	if err != nil {
		return err
	}
	documentWarnings, documentNotices, err := s.deps.Translations.StoredFindings(c.Ctx, st, from, to)
	if err != nil {
		return err
	}
	resourceWarnings, resourceNotices := s.deps.Linter.Stored(c.Ctx, st, from, to)
	body.Warnings = firstFindings(slices.Concat(findings, documentWarnings, resourceWarnings))
	body.Notices = firstFindings(slices.Concat(documentNotices, resourceNotices))
	return nil
}

func firstFindings(all []wire.FieldError) []wire.FieldError {
	if len(all) <= rest.MaxListed {
		return all
	}
	more := wire.FieldError{Detail: fmt.Sprintf("%d more findings are not shown", len(all)-rest.MaxListed)}
	return append(all[:rest.MaxListed], more)
}

// journaledRequests counts the requests of the old rules, on the proxies that have run them. The live
// statistics would not do: they describe the latest revision's rules, and forget a removed one while most
// proxies still serve it. partial means that some proxies are known not to report.
func (s *Service) journaledRequests(
	ctx context.Context, from, to *fsm.Revision, changes []impact.Change, partial bool,
) map[*impact.Route]requestCount {
	counts := map[*impact.Route]requestCount{}
	counted := slices.DeleteFunc(slices.Clone(changes), func(change impact.Change) bool { return !isCounted(change) })
	if len(counted) == 0 {
		return counts
	}
	ctx, cancel := context.WithTimeout(ctx, maxCountingTime)
	defer cancel()
	partial = partial || !s.allProxiesRun(ctx, from, to)
	for some := range slices.Chunk(counted, journal.MaxQuerySpans) {
		if ctx.Err() != nil {
			break
		}
		q := journalQuery(to)
		for _, change := range some {
			q.Spans = append(q.Spans, spanOf(change, from.Info.GetRevision(), to.Info.GetRevision()))
		}
		answers, absent := s.deps.Traffic.Gather(ctx, q)
		for i, change := range some {
			var periods []*trafficpb.Period
			for _, a := range answers {
				if evidence := a.GetEvidence(); len(evidence) == len(some) { // a node without requests has none
					periods = append(periods, evidence[i].GetPeriods()...)
				}
			}
			count := sumPeriods(periods)
			count.partial = partial || len(absent) > 0 || count.seconds < minIdleSeconds
			counts[change.Old] = count
		}
	}
	return counts
}

func journalQuery(rev *fsm.Revision) *trafficpb.Query {
	return &trafficpb.Query{Tenant: rev.Info.GetTenant(), Fleets: []string{rev.Info.GetFleet()}}
}

// allProxiesRun reports whether each connected proxy reports for one of two revisions. The requests of a
// proxy that is held at another one are not counted.
func (s *Service) allProxiesRun(ctx context.Context, from, to *fsm.Revision) bool {
	q := journalQuery(to)
	for _, n := range []uint64{from.Info.GetRevision(), to.Info.GetRevision()} {
		q.Spans = append(q.Spans, &trafficpb.Span{First: n, Last: n})
	}
	answers, _ := s.deps.Traffic.Gather(ctx, q) // an absent node's proxies are not counted
	reporting := 0
	for _, a := range answers {
		for _, evidence := range a.GetEvidence() {
			reporting += int(evidence.GetProxies())
		}
	}
	return reporting >= s.connectedProxies(to.Info.GetTenant(), to.Info.GetFleet())
}

// spanOf selects a rule's requests in the old revision, and up to the new one if its names stay the same.
func spanOf(change impact.Change, from, to uint64) *trafficpb.Span {
	span := &trafficpb.Span{First: from, Last: from, Names: change.Old.Stats, MaxAgeMs: journal.Retention.Milliseconds()}
	if change.New != nil && slices.Equal(change.Old.Stats, change.New.Stats) {
		span.First = min(from, to)
		span.Last = max(from, to)
	}
	return span
}

// sumPeriods counts the responses in some reports, over the time from the first report to the last.
func sumPeriods(periods []*trafficpb.Period) (count requestCount) {
	if len(periods) == 0 {
		return count
	}
	oldest, newest := periods[0].GetStartAgeMs(), periods[0].GetEndAgeMs()
	for _, p := range periods {
		oldest = max(oldest, p.GetStartAgeMs())
		newest = min(newest, p.GetEndAgeMs())
		for _, n := range p.GetCounts() {
			count.requests += float64(n)
		}
	}
	count.seconds = float64(oldest-newest) / 1000
	return count
}
