package sitelist

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// rule has the routes of a site that have the same match, usually one for each listener.
type rule struct {
	// key describes the match. Unlike the names of routes, it does not depend on the rule's position.
	key               string
	routes            []*wire.SiteRule
	names, statistics []string
}

// clusters returns the distinct clusters to which the rule forwards. Mirrors are not among them.
func (r *rule) clusters() (names []string) {
	for _, route := range r.routes {
		names = append(names, route.Clusters...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func ruleKey(r *wire.SiteRule) string {
	if len(r.Conditions) == 0 {
		return r.Match
	}
	return r.Match + ", " + strings.Join(r.Conditions, ", ")
}

func rulesOf(site *explain.Site) (rules []*rule) {
	byKey := map[string]*rule{}
	for _, route := range site.Rules {
		key := ruleKey(route)
		r := byKey[key]
		if r == nil {
			r = &rule{key: key}
			byKey[key] = r
			rules = append(rules, r)
		}
		r.routes = append(r.routes, route)
		r.names = append(r.names, route.Name)
		if route.Metrics != nil {
			r.statistics = append(r.statistics, traffic.RouteName(route.Metrics))
		}
	}
	return rules
}

// IdleTargets returns the rules that have no success in the latest reports. It omits the sites that are
// in maintenance or known to be down.
func (l *Live) IdleTargets(sites []*explain.Site) (targets []preflight.Target) {
	for _, site := range sites {
		if site.Maintenance || outageOf(l.Judgement, site.Host) != nil {
			continue
		}
		for _, r := range rulesOf(site) {
			if l.Routes.Trend(r.statistics).Latest.Successes == 0 {
				targets = append(targets, preflight.Target{Site: site.Host, Routes: r.routes})
			}
		}
	}
	return targets
}
