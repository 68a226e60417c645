package api

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// maxMapTerms is the number of search words, and of failing clusters, in a request for the route map.
// A request with more gets invalid_parameter.
const maxMapTerms = 50

// getRouteMap returns a page of a fleet's routes. It shows only what a viewer can also learn from the
// fleet's resources and from explainRequest.
func getRouteMap(s *Server, c *call, st *fsm.State) (any, error) {
	p, err := c.page("routes")
	if err != nil {
		return nil, err
	}
	describe, err := c.flag("describe")
	if err != nil {
		return nil, err
	}
	offset, err := strconv.ParseUint(cmp.Or(p.after, "0"), 10, 31)
	query := explain.MapQuery{
		Search: c.query.Get("search"), Pin: c.query.Get("pin"), First: c.query["first"], Offset: int(offset), Limit: p.limit,
		Host: names.Site(c.query.Get("host")), Describe: describe,
	}
	switch {
	case err != nil:
		return nil, refuse(wire.CodeInvalidCursor, "the pagination cursor is not valid; use a cursor from a previous page of the route map")
	case len(strings.Fields(query.Search)) > maxMapTerms:
		return nil, refuseParameter("search", "must have at most %d words", maxMapTerms)
	case len(query.First) > maxMapTerms:
		return nil, refuseParameter("first", "must be given at most %d times", maxMapTerms)
	}
	rev, err := s.queriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	out, err := explain.Map(c.ctx, explainedFleet(c, st, c.param("fleet"), rev), query)
	if err == nil && c.query.Has("window") {
		err = s.addRouteTraffic(c, st, &out)
	}
	end := query.Offset
	for _, l := range out.Listeners {
		for _, h := range l.Hosts {
			end += len(h.Routes)
		}
	}
	if end < out.Routes {
		out.Next = p.next(strconv.Itoa(end))
	}
	return out, err
}

// addRouteTraffic adds the figures of each route that has statistics.
func (s *Server) addRouteTraffic(c *call, st *fsm.State, out *wire.RouteMap) error {
	fleet, err := fleetOf(c, st)
	if err != nil {
		return err
	}
	f, err := s.findSites(c, st, fleet, c.query.Get("host"), "")
	if err != nil {
		return err
	}
	if out.Missing, err = s.gatherSites(c, st, []*siteFleet{f}, false); err != nil {
		return err
	}
	for _, l := range out.Listeners {
		for _, h := range l.Hosts {
			site := f.all.Find(names.Site(cmp.Or(c.query.Get("host"), h.Hostnames[0])))
			for i, route := range h.Routes {
				if route.Metrics != nil && site != nil {
					h.Routes[i].Traffic = new(f.live.Rule(site[0], route.Name, route.Metrics))
				}
			}
		}
	}
	return nil
}
