package sitecheck

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const queryTimeout = 2 * time.Second

// delivered reports whether the proxies of the rollout's step run its revision, and notes since when.
func (e *evaluation) delivered(ctx context.Context) bool {
	r := e.rollout
	switch {
	case e.step == r.Step && !e.acked.IsZero():
		return true
	case rolloutstate.HasSpread(r):
		e.acked, e.step = time.Unix(0, r.SpreadAt), r.Step
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers, _ := e.checker.cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Rollout{Rollout: &fsmpb.RolloutQuery{
		Tenant: r.Tenant, Fleet: r.Fleet, Revision: r.To, MinIndex: e.state.Index(), Without: r.Steps[r.Step].Silent,
	}}})
	var synced, pending uint32
	for _, a := range answers {
		synced += a.GetRollout().GetSynced()
		pending += a.GetRollout().GetPending()
	}
	if float64(pending) >= leftoverShare*float64(synced) {
		return false
	}
	e.acked, e.step = time.Now(), r.Step
	return true
}

// fleetHasRequests reports whether any node's journal knows the fleet.
func (e *evaluation) fleetHasRequests(ctx context.Context) bool {
	return len(e.querySpans(ctx, []*trafficpb.Span{{}})) > 0
}

// sendsNoMetrics reports whether the rollout has proxies, and all nodes confirm that none of them reports.
func (e *evaluation) sendsNoMetrics(ctx context.Context) bool {
	steps := e.rollout.Steps
	if steps[len(steps)-1].Proxies == 0 {
		return false
	}
	for _, a := range e.query(ctx, &trafficpb.Query{Rows: &trafficpb.Selection{Brief: true}}) {
		for _, f := range a.GetFleets() {
			if f.Reporting+f.Starting > 0 {
				return false
			}
		}
	}
	return !e.partial
}

// futures returns each rule's spans since the change, or nil if a later revision has changed it again.
func (e *evaluation) futures(rules []*rule) (groups [][]*trafficpb.Span) {
	now := time.Now()
	for _, r := range rules {
		groups = append(groups, e.lineage.future(e.index, r.key, r.newNames, e.acked, now))
	}
	return groups
}

// gather returns the evidence of all nodes for each group of spans.
func (e *evaluation) gather(ctx context.Context, groups [][]*trafficpb.Span) []*trafficpb.Evidence {
	out := make([]*trafficpb.Evidence, len(groups))
	owners := map[*trafficpb.Span]*trafficpb.Evidence{}
	for i, spans := range groups {
		out[i] = &trafficpb.Evidence{}
		for _, span := range spans {
			owners[span] = out[i]
		}
	}
	for spans := range slices.Chunk(slices.Concat(groups...), journal.MaxQuerySpans) {
		for _, a := range e.querySpans(ctx, spans) {
			for i, share := range a.Evidence {
				all := owners[spans[i]]
				all.Periods = append(all.Periods, share.Periods...)
				all.Reason = cmp.Or(all.Reason, share.Reason)
				all.Proxies += share.Proxies
				all.Waiting += share.Waiting
			}
		}
	}
	return out
}

// querySpans returns the answers of the nodes that have seen requests of the fleet.
func (e *evaluation) querySpans(ctx context.Context, spans []*trafficpb.Span) []*trafficpb.Answer {
	answers := e.query(ctx, &trafficpb.Query{Spans: spans})
	return slices.DeleteFunc(answers, func(a *trafficpb.Answer) bool { return len(a.GetEvidence()) != len(spans) })
}

// query asks all nodes about the fleet.
func (e *evaluation) query(ctx context.Context, q *trafficpb.Query) []*trafficpb.Answer {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	q.Tenant, q.Fleets = e.fleet.Tenant, []string{e.fleet.Name}
	answers, failed := e.checker.cluster.GatherTraffic(ctx, q)
	e.partial = e.partial || len(failed) > 0
	return answers
}
