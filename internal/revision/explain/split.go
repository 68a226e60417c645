package explain

import (
	"math"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/api/wire"
)

// branch is a route that receives a share of the matching requests. The translator generates several
// for a rule with an invalid backend or with filters on its backends.
type branch struct {
	route   *routev3.Route
	percent float64
	out     wire.Explanation
}

// followBranches evaluates the selected routes, and merges the results.
func (x *exchange) followBranches() error {
	if len(x.branches) == 0 {
		return x.follow(nil)
	}
	before := x.out
	for i := range x.branches {
		b := &x.branches[i]
		x.out = wire.Explanation{Document: before.Document}
		err := x.follow(b.route)
		b.out, x.out = x.out, before
		if err != nil {
			return err
		}
	}
	var main wire.Explanation
	for i, b := range x.branches {
		if i == 0 || usefulness(b.out) >= usefulness(main) {
			main = b.out
		}
	}
	x.out.Outcome, x.out.Detail, x.out.Path = main.Outcome, main.Detail, main.Path
	x.out.Status, x.out.Location, x.out.Backends = main.Status, main.Location, main.Backends
	for _, b := range x.branches {
		x.out.Filters = appendNew(x.out.Filters, b.out.Filters...)
		x.out.Warnings = appendNew(x.out.Warnings, b.out.Warnings...)
		x.out.Notes = appendNew(x.out.Notes, b.out.Notes...)
		if b.out.Outcome != wire.ExplainForward && (b.out.Status != main.Status || b.out.Location != main.Location) {
			x.addResponse(b)
		}
	}
	if len(x.branches) > 1 {
		x.mergeBackends()
	}
	return nil
}

// follow evaluates everything after routing. route is nil if none matches.
func (x *exchange) follow(route *routev3.Route) error {
	x.route, x.filters = route, x.manager.GetHttpFilters()
	return x.run(x.upgrade, x.runFilters, x.act)
}

// usefulness ranks the results of branches. The last of the highest becomes the outcome.
func usefulness(out wire.Explanation) int {
	switch {
	case out.Outcome == wire.ExplainForward:
		return 2
	case out.Status < 400:
		return 1
	}
	return 0
}

func (x *exchange) addResponse(b branch) {
	for i, r := range x.out.OtherResponses {
		if r.Status == b.out.Status && r.Location == b.out.Location {
			x.out.OtherResponses[i].Percent += b.percent
			return
		}
	}
	x.out.OtherResponses = append(x.out.OtherResponses,
		wire.ResponseShare{Percent: b.percent, Status: b.out.Status, Location: b.out.Location})
}

// mergeBackends lists the backends of all branches, with weights that reflect their shares.
func (x *exchange) mergeBackends() {
	var percents []float64
	x.out.Backends = nil
	for _, b := range x.branches {
		if len(b.out.Backends) > 1 {
			x.note("the weights are approximate: Envoy uses one random number for both runtime_fraction and weighted_clusters")
		}
		total := 0.0
		for _, backend := range b.out.Backends {
			total += float64(backend.Weight)
		}
		for _, backend := range b.out.Backends {
			if b.out.Path != x.out.Path {
				backend.Path = b.out.Path
			}
			x.out.Backends = append(x.out.Backends, backend)
			percents = append(percents, b.percent*float64(backend.Weight)/max(total, 1))
		}
	}
	scale := smallestTotal(percents) / 100
	for i, percent := range percents {
		x.out.Backends[i].Weight = uint32(math.Round(percent * scale))
	}
}

// smallestTotal returns the smallest total weight for which all percentages are whole weights. This
// recovers the weights 1 and 2 from fractions that were rounded to 333,333 and 666,667 millionths.
func smallestTotal(percents []float64) float64 {
	const million = 1e6
	for total := 1.0; total <= 1000; total++ {
		if !slices.ContainsFunc(percents, func(percent float64) bool {
			weight := percent / 100 * total
			return math.Abs(weight-math.Round(weight)) >= total/million || percent > 0 && weight < 0.5
		}) {
			return total
		}
	}
	return million
}
