package lint

import (
	"iter"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
)

// maxLookups limits the work of a MatchCache, since each match is looked up with every combination of
// a path length and a condition. It suffices for about 50,000 ordinary matches.
const maxLookups = 2_000_000

// MatchCache compares matches that may occur in many route tables, and analyses each only once. The
// zero value is ready to use.
type MatchCache struct {
	analysed map[*routev3.RouteMatch]*routeMatch
	lookups  int
}

// Shadowed yields the index of each match in a table that no request reaches, with the index of the
// earlier match that takes its requests. It may miss some.
func (c *MatchCache) Shadowed(table []*routev3.RouteMatch) iter.Seq2[int, int] {
	if c.analysed == nil {
		c.analysed = map[*routev3.RouteMatch]*routeMatch{}
	}
	return func(yield func(int, int) bool) {
		earlier := newRouteIndex()
		for i, from := range table {
			if c.analysed[from] == nil {
				c.analysed[from] = newRouteMatch(0, from)
			}
			m := *c.analysed[from]
			m.index, m.regex = i, nil // compiling a pattern takes far more memory than its text
			if c.lookups += len(earlier.lengths) * (1 + len(m.conditions)); c.lookups > maxLookups {
				return
			}
			by := earlier.firstCovering(&m)
			if by == nil {
				earlier.add(&m)
			} else if !yield(i, by.index) {
				return
			}
		}
	}
}
