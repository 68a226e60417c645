package sitehealth

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// maxMapTerms is the number of search words, and of failing clusters, in a request for the route map.
// A request with more gets invalid_parameter.
const maxMapTerms = 50

// getRouteMap returns a page of a fleet's routes. It shows only what a viewer can also learn from the
// fleet's resources and from the explanation of a request.
func (s *Service) getRouteMap(c *rest.Call, st *fsm.State) (any, error) {
	p, err := c.Page("routes")
	if err != nil {
		return nil, err
	}
	describe, err := c.QueryBool("describe")
	if err != nil {
		return nil, err
	}
	host, err := s.resolveHost(c, st, c.Query.Get("host"))
	if err != nil {
		return nil, err
	}
	offset, err := strconv.ParseUint(cmp.Or(p.After, "0"), 10, 31)
	query := explain.MapQuery{
		Search: c.Query.Get("search"), Pin: c.Query.Get("pin"), First: c.Query["first"], Offset: int(offset), Limit: p.Limit,
		Host: host, Describe: describe,
	}
	switch {
	case err != nil:
		return nil, problem.New(wire.CodeInvalidCursor, "the pagination cursor is not valid; use a cursor from a previous page of the route map")
	case len(strings.Fields(query.Search)) > maxMapTerms:
		return nil, problem.InvalidParameter("search", "must have at most %d words", maxMapTerms)
	case len(query.First) > maxMapTerms:
		return nil, problem.InvalidParameter("first", "must be given at most %d times", maxMapTerms)
	}
	rev, err := s.deps.Fleets.QueriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	out, err := s.routeMap(c, st, rev, query)
	if err == nil && c.Query.Has("window") {
		err = s.addRouteTraffic(c, st, &out)
	}
	end := query.Offset
	for _, l := range out.Listeners {
		for _, h := range l.Hosts {
			end += len(h.Routes)
		}
	}
	if end < out.Routes {
		out.Next = p.Cursor(strconv.Itoa(end))
	}
	return out, err
}

// routeMap uses the cached list of sites if that saves work. Only a fleet's latest revision has one.
func (s *Service) routeMap(c *rest.Call, st *fsm.State, rev *fsm.Revision, query explain.MapQuery) (wire.RouteMap, error) {
	tenant, name := c.Param("tenant"), c.Param("fleet")
	fleet := fleetstate.ExplainableFor(c, st, name, rev)
	latest, _ := st.Revision(tenant, name, 0)
	hasList := rev == latest && rev.HasDocuments()
	if !hasList || !query.CanSkipSites() {
		return explain.Map(c.Ctx, fleet, query)
	}
	list, err := s.deps.SiteLists.Get(c.Ctx, tenant, name, fleet)
	if err != nil {
		return wire.RouteMap{}, err
	}
	return list.Map(c.Ctx, fleet, query, list.BackendProblems(c.Ctx, fleet))
}

// addRouteTraffic adds the figures of each route that has statistics.
func (s *Service) addRouteTraffic(c *rest.Call, st *fsm.State, out *wire.RouteMap) error {
	fleet, err := rest.FleetOf(c, st)
	if err != nil {
		return err
	}
	f, err := s.findSites(c, st, fleet, c.Query.Get("host"), "")
	if err != nil {
		return err
	}
	if out.Missing, err = s.gatherSites(c, st, []*siteFleet{f}, false); err != nil {
		return err
	}
	for _, l := range out.Listeners {
		for _, h := range l.Hosts {
			site := f.all.Find(siteName(f.all.SiteList, cmp.Or(c.Query.Get("host"), h.Hostnames[0])))
			for i, route := range h.Routes {
				if route.Metrics != nil && site != nil {
					h.Routes[i].Traffic = new(f.live.Rule(site[0], route.Name, route.Metrics))
				}
			}
		}
	}
	return nil
}
