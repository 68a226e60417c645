package explain

import "slices"

// coverage is the protection of a set of routes. Redirects and fixed responses reach no backend, so
// they need none.
type coverage struct {
	// some has the protection of any route. all has that of every route that forwards, and is
	// meaningful only if forwards is set.
	some, all []string
	forwards  bool
}

// add includes more routes.
func (c *coverage) add(more coverage) {
	for _, kind := range more.some {
		c.some = appendNew(c.some, kind)
	}
	if !more.forwards {
		return
	}
	if !c.forwards {
		c.all = slices.Clone(more.all)
		c.forwards = true
	}
	c.all = slices.DeleteFunc(c.all, func(kind string) bool { return !slices.Contains(more.all, kind) })
}

// partial returns, sorted, the protection that one route has and a route that forwards lacks.
func (c *coverage) partial() (kinds []string) {
	for _, kind := range c.some {
		if c.forwards && !slices.Contains(c.all, kind) {
			kinds = append(kinds, kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}
