package sitehealth

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// The values of the parameter order.
const (
	byHealth  = "health"
	byName    = "name"
	byTraffic = "traffic"
	byErrors  = "errors"
)

// sitePage returns the order of a list of sites and its page. A cursor is valid for only one order.
func sitePage(c *rest.Call) (order string, _ rest.Page, _ error) {
	order = cmp.Or(c.Query.Get("order"), byHealth)
	kind := "sites"
	switch order {
	case byHealth:
	case byName, byTraffic, byErrors:
		kind += " by " + order
	default:
		return "", rest.Page{}, problem.InvalidParameter("order", `must be "health", "name", "traffic" or "errors"`)
	}
	p, err := c.Page(kind)
	return order, p, err
}

// sortSites is like rankSites, for any order.
func (s *Service) sortSites(
	c *rest.Call, st *fsm.State, fleets []*siteFleet, order string, long bool,
) (all []rankedSite, absent []wire.MissingNode, err error) {
	if order == byHealth {
		return s.rankSites(c, st, fleets, long)
	}
	// Names need no figures, and a long list gets those of its page later.
	if order != byName || !long {
		absent, err = s.gatherSites(c, st, fleets, long)
		if err != nil {
			return nil, nil, err
		}
	}
	for _, f := range fleets {
		for _, site := range f.sites {
			all = append(all, rankedSite{place: f.placeOf(site, order), fleet: f, Site: site})
		}
	}
	slices.SortFunc(all, func(a, b rankedSite) int { return cmp.Compare(a.place, b.place) })
	return all, absent, nil
}

// placeOf returns a site's sort key. Sites without figures follow the idle ones.
func (f *siteFleet) placeOf(site *explain.Site, order string) string {
	name := site.Host + " " + f.GetName()
	if order == byName {
		return name
	}
	perSecond, errorPercent, measured := f.live.Load(site)
	switch {
	case !measured:
		return "unmeasured " + name // letters sort after digits
	case order == byErrors:
		return descending(errorPercent) + descending(perSecond) + name
	default:
		return descending(perSecond) + name
	}
}

// descending encodes a figure with three decimals, so that larger ones sort first as text.
func descending(figure float64) string {
	return fmt.Sprintf("%019d ", math.MaxInt64-int64(math.Round(figure*1000)))
}
