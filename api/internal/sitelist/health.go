package sitelist

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Shares of requests at which health changes. The margin absorbs float32 error.
const (
	half          = .5 - 1e-6
	degradedShare = .01 - 1e-7
)

// minRefused is the number of requests from which a site that responds only with 4xx is degraded.
const minRefused = 10

// Live is what the nodes know about a fleet's requests during a window.
type Live struct {
	Tenant, Fleet string
	State         *fsm.State
	// Revision is the one that the sites are from.
	Revision *fsm.Revision
	// Now is the time of the query.
	Now    time.Time
	Routes traffic.Routes
	Log    requestlog.Summary
	// NoMetrics gives the cause and the remedy if no proxy sends metrics.
	NoMetrics string
	// Connected counts the proxies with an xDS stream, and Missing the nodes that did not respond.
	Connected, Missing int
	// Rejecting counts the connected proxies that have rejected some of their configuration.
	Rejecting int
	// Listeners has the rejections of listeners.
	Listeners RejectedListeners
	// ProxiesGone says that the fleet has lost all of its proxies, or is empty.
	ProxiesGone string
	// Judgement is the leader's last one, or nil.
	Judgement *trafficpb.Judgement
	// RollingOut is set while some proxies have an earlier revision than the one that the sites are from.
	RollingOut bool
	// Paused is set while the rollout of that revision is paused, as after a restore.
	Paused bool
	// Restart names a node that started during the window, and so lacks its earlier requests.
	Restart string
	// StatName returns the statistics name of an encoded cluster.
	StatName func(name string, body []byte) string

	rejections Rejections
	// watched collects the statistics names of the clusters that the next judgement needs.
	watched []string
	// routeNames has the names of a site's rules by their statistics. It is filled on demand.
	routeNames map[*explain.Site]map[wire.RouteMetrics][]string
}

// counts are the requests of a site or rule, from both sources.
type counts struct {
	requests, errors, clientErrors, slow float64
	health                               string
	// hanging is set if most requests, or the latest ones, have no response.
	hanging bool
	// erring is set if errors are frequent, or are a rule's only responses.
	erring bool
}

// count adds the log, which may be nil, to the named route statistics.
func (l *Live) count(statistics []string, log *requestlog.Counts, t *trend) counts {
	r := l.Routes.Responses(statistics)
	c := counts{requests: r.All, errors: r.ServerErrors, clientErrors: r.ClientErrors}
	if log != nil {
		c.errors, c.clientErrors, c.slow = c.errors+log.Errors, c.clientErrors+log.ClientErrors, log.Slow
		// An entry can arrive before the report that counts its request.
		c.requests = max(c.requests+log.Requests, c.errors+c.clientErrors, c.slow)
	}
	r.Unanswered -= t.log.Interrupted
	// Envoy logs a request only when it ends, which takes minutes if the backend hangs.
	if c.hanging = t.hanging || r.Unanswered >= r.All+half; c.hanging {
		c.requests, c.slow = max(c.requests, r.All+r.Unanswered), max(c.slow, r.Unanswered)
	}
	c.erring = c.errors >= degradedShare*c.requests || r.ServerErrors >= minRecent && slices.ContainsFunc(statistics, l.onlyFails)
	switch {
	case t.failing && c.errors >= half:
		c.health = wire.TrafficFailing
	case l.Routes.Reporting == 0, len(statistics) == 0, l.Routes.Truncated && r.All == 0:
		c.health = wire.TrafficNoData
	case math.Round(c.requests) == 0 && log != nil && log.Logged >= half: // the report is late, or was lost
		c.health = wire.TrafficNoData
	case math.Round(c.requests) == 0:
		c.health = wire.TrafficIdle
	case c.errors >= half*c.requests && !t.recovered:
		c.health = wire.TrafficFailing
	case c.erring, t.rejected, t.looping, math.Round(c.requests-t.log.Refused) >= minRefused && c.requests-c.clientErrors < half:
		c.health = wire.TrafficDegraded
	case c.slow >= half*c.requests, t.hanging:
		c.health = wire.SiteSlow
	default:
		c.health = wire.TrafficHealthy
	}
	return c
}

// onlyFails reports whether a route has had several responses, all of them 5xx.
func (l *Live) onlyFails(route string) bool {
	r := l.Routes.Responses([]string{route})
	return r.ServerErrors >= max(minRecent, r.All-half)
}

// Site returns a site's figures.
func (l *Live) Site(site *explain.Site) wire.SiteTraffic {
	out := l.figures(site, site.Statistics, l.Log.Sites[site.Host])
	if out.Health != wire.TrafficNoData {
		out.Partial = l.partial(site, site.Uncounted > 0, "routes without a stat_prefix are not counted")
	}
	if site.Maintenance {
		showMaintenance(&out)
	}
	l.fault(site).addTo(&out)
	l.amendSite(site, &out)
	return out
}

// showMaintenance replaces the health that the requests before the maintenance suggest.
func showMaintenance(x *wire.SiteTraffic) {
	x.Health = wire.SiteMaintenance
	x.Reason = "every request gets the maintenance page"
	x.LoggedFailures = 0
}

// Rules returns a site's rules with their figures, worst first.
func (l *Live) Rules(site *explain.Site) []wire.SiteRule {
	rules := make([]wire.SiteRule, len(site.Rules))
	for i, r := range site.Rules {
		rules[i] = *r
		rules[i].Traffic = l.Rule(site, r.Name, r.Metrics)
		if site.Maintenance {
			showMaintenance(&rules[i].Traffic)
		}
		l.backendFault(r.Clusters).addTo(&rules[i].Traffic)
		l.amendRule(site, &rules[i])
	}
	slices.SortStableFunc(rules, func(a, b wire.SiteRule) int { return rank(a.Traffic.Health) - rank(b.Traffic.Health) })
	return rules
}

// Rule returns the figures of one of a site's routes. metrics may be nil.
func (l *Live) Rule(site *explain.Site, name string, metrics *wire.RouteMetrics) wire.SiteTraffic {
	if metrics == nil {
		return l.figures(site, nil, l.Log.OfRoutes(site.Host, name), name)
	}
	names := l.namesOf(site)[*metrics]
	out := l.figures(site, []string{traffic.RouteName(metrics)}, l.Log.OfRoutes(site.Host, names...), names...)
	if out.Health != wire.TrafficNoData {
		unnamed := explain.IsUnnamed(name) && l.Log.OfRoutes(site.Host, "") != nil
		out.Partial = l.partial(site, unnamed, "the route has no name, so its log entries count only for the site")
	}
	return out
}

func (l *Live) namesOf(site *explain.Site) map[wire.RouteMetrics][]string {
	if l.routeNames == nil {
		l.routeNames = map[*explain.Site]map[wire.RouteMetrics][]string{}
	}
	if l.routeNames[site] == nil {
		names := map[wire.RouteMetrics][]string{}
		for _, r := range site.Rules {
			if r.Metrics != nil {
				names[*r.Metrics] = append(names[*r.Metrics], r.Name)
			}
		}
		for metrics, list := range names {
			slices.Sort(list)
			names[metrics] = slices.Compact(list)
		}
		l.routeNames[site] = names
	}
	return l.routeNames[site]
}

func (l *Live) figures(site *explain.Site, statistics []string, log *requestlog.Counts, routes ...string) wire.SiteTraffic {
	t := l.trend(site, statistics, routes...)
	c := l.count(statistics, log, &t)
	log = cmp.Or(log, &requestlog.Counts{})
	out := wire.SiteTraffic{Health: c.health, Estimated: site.Logged && l.Log.Reporting > 0 && l.Log.Reporting < l.Log.Connected}
	switch {
	case c.health == wire.TrafficNoData:
		out.LoggedFailures, out.Reason = int64(math.Round(log.Logged)), l.whyNoData(site, statistics)
		if log.Logged > 0 {
			out.Reason = l.qualifyRefusal(site, log.Top.Reason, log.Top) + "; " + out.Reason
		}
		return out
	case c.health == wire.TrafficIdle:
		c = counts{}
	case c.health == wire.SiteSlow && c.hanging:
		out.Reason = "the backend has sent no response; the clients are still waiting, or have given up"
	case c.health == wire.SiteSlow:
		out.Reason = "the response headers take a second or more"
	case t.failing && c.health == wire.TrafficFailing:
		out.Reason = cmp.Or(t.log.Recent.Reason, log.TopError.Reason, "5xx responses")
	case c.erring:
		out.Reason = cmp.Or(log.TopError.Reason, "5xx responses")
	case c.health == wire.TrafficDegraded && t.looping:
		out.Reason = "the backend responds only with redirects, which may be a redirect loop"
	case c.health == wire.TrafficDegraded, t.log.Refused > c.requests-half:
		out.Reason = cmp.Or(log.TopClientError.Reason, "only 4xx responses")
	}
	out.Reason = l.qualifyRefusal(site, out.Reason, t.log.Recent, log.TopError)
	percent := func(n float64) float64 { return round(100 * n / max(c.requests, half)) }
	out.Requests, out.RequestsPerSecond = int64(math.Round(c.requests)), round(c.requests/max(l.Routes.Seconds, .1))
	out.ErrorPercent, out.ClientErrorPercent, out.SlowPercent = new(percent(c.errors)), new(percent(c.clientErrors)), percent(c.slow)
	out.P50Ms, out.P99Ms = l.Routes.Latency(statistics)
	return out
}

// round keeps one request in the longest window visible.
func round(x float64) float64 { return math.Round(x*1000) / 1000 }

func (l *Live) whyNoData(site *explain.Site, statistics []string) string {
	switch {
	case len(site.Rules) == 0:
		return "no route forwards requests, and Envoy does not count redirects or direct responses"
	case len(statistics) == 0 && site.Generated:
		return "route statistics are off; " + l.enable("route-metrics")
	case len(statistics) == 0:
		return "Envoy counts only the requests of routes with a stat_prefix"
	case l.Routes.Reporting == 0:
		return cmp.Or(l.ProxiesGone, l.NoMetrics)
	case l.Routes.Truncated:
		return truncated
	}
	return "the route statistics lack these requests; " + cmp.Or(l.Restart, "the proxies' next reports may have them")
}

const truncated = "a node dropped route statistics because of a memory limit"

func (l *Live) enable(annotation string) string {
	return fmt.Sprintf(`run "ecpctl retranslate --fleet %s --enable requests", which drains the listeners, `+
		`or remove the annotation ecp.internal/%s: "false"`, l.Fleet, annotation)
}

// partial lists what the figures of a site or its rule lack. The caller adds a gap of its own.
func (l *Live) partial(site *explain.Site, hasGap bool, gap string) string {
	var lacks []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			lacks = append(lacks, fmt.Sprintf(format, args...))
		}
	}
	const unseen = "slow responses, gRPC errors and refusals by filters are not counted"
	add(l.Missing > 0, "the proxies of missing nodes are not counted")
	reporting := fmt.Sprintf("%d of %d proxies send metrics", l.Routes.Reporting, l.Connected)
	rejecting := fmt.Sprintf("%d of %d proxies rejected their", l.Rejecting, l.Connected)
	if l.Connected == 1 {
		reporting, rejecting = "the only proxy sends no metrics", "the only proxy rejected its"
	}
	add(l.Routes.Reporting < l.Connected, "%s", reporting)
	add(l.Restart != "", "%s", l.Restart)
	add(l.Rejecting > 0, `%s configuration, and may refuse connections; see "ecpctl proxies --fleet %s"`, rejecting, l.Fleet)
	add(l.RollingOut && l.Paused, `the rollout is paused, so proxies may not serve the routes shown; see "ecpctl rollout status --fleet %s"`, l.Fleet)
	add(l.RollingOut && !l.Paused, "a rollout is in progress, and only the routes of the newest revision are counted")
	add(l.Routes.Truncated, truncated)
	add(hasGap, "%s", gap)
	add(site.Shared, "another hostname shares these statistics")
	switch {
	case !site.Logged && site.Generated:
		add(true, "the request log is off, so %s; %s", unseen, l.enable("request-log"))
	case !site.Logged:
		add(true, "the listener has no request log, so %s", unseen)
	case l.Log.Reporting == 0:
		add(true, "no proxy sends a request log, so %s", unseen)
	default:
		add(l.Log.Reporting < l.Log.Connected, "the request log covers %d of %d proxies", l.Log.Reporting, l.Log.Connected)
		add(l.Log.Incomplete, "the request log has lost entries")
	}
	return strings.Join(lacks, "; ")
}
