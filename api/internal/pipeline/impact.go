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
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// maxImpact is the number of affected rules that a dry run lists, busiest first. The rest are only counted.
const maxImpact = 100

// minIdleSeconds is how long a rule must have been observed without requests to count as idle.
const minIdleSeconds = 60

// AddImpact adds the affected rules to a dry run. Whoever may preview a fleet's change may also read its traffic.
func AddImpact(ctx context.Context, r *review.Review, body *wire.Changed) error {
	if len(body.Changed) == 0 {
		return nil
	}
	diff, routes, err := r.Impact(ctx)
	if err != nil {
		return err
	}
	body.Impact = busiestRules(diff, func(old *impact.Route) requestCount {
		if routes.Reporting == 0 {
			return requestCount{}
		}
		return requestCount{requests: routes.Responses(old.Stats).All, seconds: routes.Seconds, partial: routes.Truncated}
	})
	body.ImpactTotal, body.ImpactTruncated = len(diff.Changes), diff.Truncated
	return nil
}

// busiestRules describes at most maxImpact of the affected rules. An existing rule with unknown traffic
// comes before the idle ones.
func busiestRules(diff impact.Diff, counts func(old *impact.Route) requestCount) (rows []wire.Impact) {
	for _, change := range diff.Changes {
		row := wire.Impact{Site: change.Site, Rule: change.Rule, Effect: effectOf(change), Detail: change.Detail}
		if isCounted(change) {
			row.RequestsPerSecond = counts(change.Old).rate()
		}
		rows = append(rows, row)
	}
	weight := func(row wire.Impact) float64 {
		switch {
		case row.RequestsPerSecond != nil:
			return *row.RequestsPerSecond
		case row.Effect == wire.ImpactAdded:
			return 0
		}
		return math.SmallestNonzeroFloat64
	}
	slices.SortStableFunc(rows, func(a, b wire.Impact) int { return cmp.Compare(weight(b), weight(a)) })
	return rows[:min(len(rows), maxImpact)]
}

// isCounted reports whether proxies have statistics for a rule before its change.
func isCounted(change impact.Change) bool { return change.Old != nil && len(change.Old.Stats) > 0 }

// requestCount is the number of a rule's requests in some seconds.
type requestCount struct {
	requests, seconds float64
	// partial means that some proxies' requests may be missing.
	partial bool
}

// rate returns the requests per second, or nil if they are unknown.
func (c requestCount) rate() *float64 {
	if c.requests == 0 && (c.partial || c.seconds < minIdleSeconds) {
		return nil
	}
	return new(math.Round(1000*c.requests/max(c.seconds, 1)) / 1000)
}

// earlierTraffic returns the statistics of the old rules. It is truncated if a node does not respond or a
// proxy sends no metrics, since a rule without requests may then not be idle.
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
	routes.Truncated = routes.Truncated || len(absent) > 0 || routes.Reporting < s.connectedProxies(tenant, fleet)
	return routes
}

func (s *Service) connectedProxies(tenant, fleet string) (connected int) {
	for p := range s.node.State().ProxiesOf(tenant, fleet) {
		if len(p.GetStreams()) > 0 {
			connected++
		}
	}
	return connected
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
