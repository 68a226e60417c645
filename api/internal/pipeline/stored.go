package pipeline

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// This file reviews a change that is already stored, for whoever approves it.

// maxCountingTime limits the queries for the requests of all rules. Later rules have unknown traffic.
const maxCountingTime = 3 * time.Second

// DiffReview is what a caller wants to know about the difference between two revisions.
type DiffReview struct {
	// From may be nil.
	From, To *fsm.Revision
	// Impact asks for the affected rules, and for the findings that need no probe. Those depend on the
	// present endpoints and secrets, so only the latest revision gets them.
	Impact bool
	// Probe asks for a probe of the new backends. It may take seconds, so a client can request it separately.
	Probe bool
}

// ReviewDiff adds a review to the difference between two revisions. It runs the checks of a write.
func (s *Service) ReviewDiff(c *rest.Call, st *fsm.State, in DiffReview, body *wire.Diff) error {
	r := review.OfStored(s.reviewDeps(c), c.HasRole, st, in.From, in.To)
	if in.Impact {
		if err := s.addStoredImpact(c.Ctx, r, in, body); err != nil {
			return err
		}
	}
	var warnings, notices []wire.FieldError
	if latest, _ := st.Revision(c.Param("tenant"), c.Param("fleet"), 0); in.Impact && latest == in.To {
		err := r.CheckStored(c.Ctx)
		if err != nil {
			return err
		}
		if warnings, notices, err = s.storedWarnings(c.Ctx, st, in.From, in.To); err != nil {
			return err
		}
	}
	if in.Probe {
		if err := r.ProbeStored(c.Ctx, c.AsOperator().HasRole(c.Param("fleet"))); err != nil {
			return err
		}
	}
	for _, finding := range r.Findings() {
		if finding.Code == wire.CodeNoProbe { // it is no fault of the change
			body.Notices = append(body.Notices, finding)
		} else {
			body.Warnings = append(body.Warnings, finding)
		}
	}
	body.Warnings = firstFindings(append(body.Warnings, warnings...))
	body.Notices = firstFindings(append(body.Notices, notices...))
	return nil
}

func (s *Service) addStoredImpact(ctx context.Context, r *review.Review, in DiffReview, body *wire.Diff) error {
	diff, routes, err := r.Impact(ctx)
	if err != nil {
		return err
	}
	counts := s.journaledRequests(ctx, in.From, in.To, diff.Changes, routes.Truncated)
	body.Impact = busiestRules(diff, func(old *impact.Route) requestCount { return counts[old] })
	body.ImpactTotal, body.ImpactTruncated = len(diff.Changes), diff.Truncated
	return nil
}

// storedWarnings is [Service.ChangeWarnings] for the change set that leads from one revision to the latest.
func (s *Service) storedWarnings(
	ctx context.Context, st *fsm.State, from, latest *fsm.Revision,
) (warnings, notices []wire.FieldError, err error) {
	ch := &ChangeRequest{Lint: lint.ChangeBetween(st, from, latest)}
	ch.Request = &translation.Request{Tenant: ch.Lint.Tenant, Fleet: ch.Lint.Fleet, With: &ch.Lint.With}
	if ch.Plan, err = s.deps.Translations.PlanBetween(ctx, st, ch.Request, from, latest); err != nil {
		return nil, nil, err
	}
	result := &fsmpb.Result{Revision: latest.Info.GetRevision(), Changed: fsm.Diff(from, latest)}
	warnings, notices = s.ChangeWarnings(ctx, st, ch, result)
	for _, findings := range [][]wire.FieldError{warnings, notices} {
		for i := range findings {
			findings[i].Path = "" // there is no request
		}
	}
	return warnings, append(notices, lint.DrainNotices(from, latest)...), ctx.Err()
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
// proxies still serve it. partial means that some statistics are known to be missing.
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
	tenant, fleet := to.Info.GetTenant(), to.Info.GetFleet()
	old, now := from.Info.GetRevision(), to.Info.GetRevision()
	connected := s.connectedProxies(tenant, fleet)
	// These spans count the reporting proxies. The requests of one that is held at a third revision are missing.
	revisions := []*trafficpb.Span{{First: old, Last: old}, {First: now, Last: now}}
	for some := range slices.Chunk(counted, journal.MaxQuerySpans-len(revisions)) {
		if ctx.Err() != nil {
			break
		}
		q := &trafficpb.Query{Tenant: tenant, Fleets: []string{fleet}}
		for _, change := range some {
			q.Spans = append(q.Spans, spanOf(change, old, now))
		}
		q.Spans = append(q.Spans, revisions...)
		answers, absent := s.deps.Traffic.Gather(ctx, q)
		periods, reporting := mergeEvidence(answers, len(some))
		for i, change := range some {
			count := sumPeriods(periods[i])
			count.partial = partial || len(absent) > 0 || reporting < connected
			counts[change.Old] = count
		}
	}
	return counts
}

// mergeEvidence returns the periods of a query's first spans, which are for rules, and the number of
// proxies in the others.
func mergeEvidence(answers []*trafficpb.Answer, rules int) (periods [][]*trafficpb.Period, proxies int) {
	periods = make([][]*trafficpb.Period, rules)
	for _, a := range answers {
		for i, evidence := range a.GetEvidence() { // a node without requests has none
			if i < rules {
				periods[i] = append(periods[i], evidence.GetPeriods()...)
			} else {
				proxies += int(evidence.GetProxies())
			}
		}
	}
	return periods, proxies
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
