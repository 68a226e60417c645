package pipeline

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// maxImpact is the number of affected rules that a dry run lists, busiest first. The rest are only counted.
const maxImpact = 100

// AddImpact adds the affected rules to a dry run. Whoever may preview a fleet's change may also read its traffic.
func AddImpact(ctx context.Context, r *review.Review, body *wire.Changed) error {
	if len(body.Changed) == 0 {
		return nil
	}
	diff, routes, err := r.Impact(ctx)
	if err != nil {
		return err
	}
	body.Impact = busiestRules(diff, routes)
	body.ImpactTotal, body.ImpactTruncated = len(diff.Changes), diff.Truncated
	return nil
}

// AddDiffImpact adds the affected rules to the difference between two revisions. from may be nil.
func (s *Service) AddDiffImpact(c *rest.Call, from, to *fsm.Revision, body *wire.Diff) error {
	// Even small revisions can be expensive to compare, so this is a large read, as in a dry run.
	c.EndTurn()
	if err := c.Reserve(math.MaxInt32); err != nil {
		return err
	}
	diff := impact.Compare(from, to)
	c.EndTurn()
	body.Impact = busiestRules(diff, s.earlierTraffic(c.Ctx, c.Param("tenant"), c.Param("fleet"), diff.Changes))
	body.ImpactTotal, body.ImpactTruncated = len(diff.Changes), diff.Truncated
	return nil
}

// busiestRules describes at most maxImpact of the affected rules.
func busiestRules(diff impact.Diff, routes traffic.Routes) (rows []wire.Impact) {
	for _, change := range diff.Changes {
		row := wire.Impact{Site: change.Site, Rule: change.Rule, Effect: effectOf(change), Detail: change.Detail}
		if change.Old != nil && len(change.Old.Stats) > 0 && routes.Reporting > 0 {
			if n := routes.Responses(change.Old.Stats).All; n > 0 || !routes.Truncated {
				row.RequestsPerSecond = new(math.Round(1000*n/max(routes.Seconds, 1)) / 1000)
			}
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b wire.Impact) int {
		return cmp.Compare(*cmp.Or(b.RequestsPerSecond, new(0.0)), *cmp.Or(a.RequestsPerSecond, new(0.0)))
	})
	return rows[:min(len(rows), maxImpact)]
}

// earlierTraffic returns the statistics of the old rules. It is truncated if a node does not respond,
// since a rule without requests may then not be idle.
func (s *Service) earlierTraffic(ctx context.Context, tenant, fleet string, changes []impact.Change) traffic.Routes {
	var names []string
	for _, change := range changes {
		if change.Old != nil {
			names = append(names, change.Old.Stats...)
		}
	}
	if names == nil {
		return traffic.Routes{}
	}
	rows := &trafficpb.Selection{WindowMs: traffic.MaxWindow.Milliseconds(), Routes: true, Brief: true}
	if len(names) <= livetraffic.MaxNamedRoutes {
		rows.Clusters = rest.SortedSet(names)
	}
	answers, absent := s.deps.Traffic.Gather(ctx, &trafficpb.Query{Tenant: tenant, Fleets: []string{fleet}, Rows: rows})
	routes := traffic.MergeRoutes(answers)[fleet]
	routes.Truncated = routes.Truncated || len(absent) > 0
	return routes
}

func effectOf(change impact.Change) string {
	switch {
	case change.Old == nil:
		return wire.ImpactAdded
	case change.New == nil:
		return wire.ImpactRemoved
	case change.Aspects&impact.Protection != 0:
		return wire.ImpactProtection
	case change.Aspects&(impact.Backend|impact.Protocol|impact.Balancing) != 0:
		return wire.ImpactBackend
	}
	return wire.ImpactChanged
}
