package traffic

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// routeCounters is the number of leading counters that a route has.
const routeCounters = ExtraAttempts + 1

// RouteName returns the name of a route's row.
func RouteName(m *wire.RouteMetrics) string { return names.RouteStat(m.VirtualHost, m.Route) }

// clusterPrefix cannot start the name of a route, because virtual hosts have no line breaks.
const clusterPrefix = "cluster\n"

// ClusterName returns the name with which a query for routes selects a cluster, and that of the row in
// the answer.
func ClusterName(statName string) string { return clusterPrefix + statName }

// answerRoutes is like answer, for routes. People compare these counts with the requests that they
// sent, so nothing is extrapolated: the window ends with the proxies' latest reports. It is extended
// if it would not include them.
func (f *fleet) answerRoutes(q *trafficpb.Selection, now time.Time) *trafficpb.Fleet {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := &trafficpb.Fleet{Truncated: now.Before(f.routesTruncatedUntil)}
	length := time.Duration(min(q.GetWindowMs(), MaxWindow.Milliseconds())) * time.Millisecond
	f.queries++
	var lag, current time.Duration
	for s := range f.streams {
		if s.starting(now) {
			out.Starting++
		}
		if s.current(now) {
			age := now.Sub(s.at)
			s.countProxy(out)
			length = max(length, age+s.interval)
			lag += age
			current++
		}
	}
	lag /= max(current, 1)
	out.LagSeconds = lag.Seconds()
	w := f.window(min(length, MaxWindow), now)
	out.Seconds = max(0, w.seconds-lag.Seconds())
	width := int(routeCounters)
	if !q.GetBrief() {
		width += len(Histogram{})
	}
	add := func(name string, r *row) {
		if r == nil || r.history == nil {
			return
		}
		values := make([]float32, width)
		for x, weight := range w.slots(r.history) {
			addScaled(values[:routeCounters], x.counters[:], weight)
			addScaled(values[routeCounters:], x.latency[:], weight)
		}
		if slices.Max(values) > 0 {
			out.Rows = append(out.Rows, &trafficpb.Row{
				Kind: uint32(Route), Name: name, Counters: values[:routeCounters], Latency: values[routeCounters:],
			})
		}
	}
	for _, name := range q.GetClusters() {
		if cluster, ok := strings.CutPrefix(name, clusterPrefix); ok {
			add(name, f.rows[Cluster][cluster])
		} else {
			add(name, f.rows[Route][name])
		}
	}
	if len(q.GetClusters()) == 0 {
		for name, r := range f.rows[Route] {
			add(name, r)
		}
	}
	return out
}

// Routes has the statistics of a fleet's routes on all nodes.
type Routes struct {
	// Fleet has no clusters or listeners.
	Fleet
	// Interval is the longest time between a proxy's reports.
	Interval time.Duration
	// Lag is the mean age of the proxies' latest reports.
	Lag time.Duration
	// Unhealthy has the clusters with unhealthy hosts, by statistics name.
	Unhealthy map[string]*trafficpb.Hosts
	// NoCluster has the statistics names of the listeners that have just lacked a route's cluster.
	NoCluster []string

	rows   map[string]*trafficpb.Row
	trends map[string][]*trafficpb.Trend
	// clusters has an element for each node to which proxies report.
	clusters []map[string]*trafficpb.ClusterUse
}

// MergeRoutes sums the nodes' answers to a query for routes, by fleet. It reuses their rows.
func MergeRoutes(answers []*trafficpb.Answer) map[string]Routes {
	out := map[string]Routes{}
	for _, a := range answers {
		for _, f := range a.GetFleets() {
			sum := out[f.Name]
			if sum.rows == nil {
				sum.rows = make(map[string]*trafficpb.Row, len(f.Rows))
				sum.trends, sum.Unhealthy = make(map[string][]*trafficpb.Trend, len(f.Rows)), map[string]*trafficpb.Hosts{}
			}
			sum.Reporting, sum.Starting = sum.Reporting+int(f.Reporting), sum.Starting+int(f.Starting)
			sum.Truncated, sum.Seconds = sum.Truncated || f.Truncated, max(sum.Seconds, f.Seconds)
			sum.Interval = max(sum.Interval, time.Duration(f.IntervalSeconds*float64(time.Second)))
			if f.Reporting > 0 {
				lag := time.Duration(f.LagSeconds * float64(time.Second))
				sum.Lag += (lag - sum.Lag) * time.Duration(f.Reporting) / time.Duration(sum.Reporting)
				sum.clusters = append(sum.clusters, f.Clusters)
				sum.NoCluster = append(sum.NoCluster, f.NoCluster...)
			}
			for name, h := range f.Unhealthy {
				sum.Unhealthy[name] = worseHosts(sum.Unhealthy[name], h)
			}
			for _, r := range f.Rows {
				sum.trends[r.Name] = append(sum.trends[r.Name], r.Trend)
				if first := sum.rows[r.Name]; first != nil {
					addScaled(first.Counters, r.Counters, 1)
					addScaled(first.Latency, r.Latency, 1)
				} else {
					sum.rows[r.Name] = r
				}
			}
			out[f.Name] = sum
		}
	}
	return out
}

// Has reports whether a route has had requests.
func (r *Routes) Has(name string) bool { return r.rows[name] != nil }

// Responses counts the responses of some routes.
type Responses struct {
	All, ClientErrors, ServerErrors float64
	// Unanswered requests reached a backend, and are still waiting or ended without a response.
	Unanswered float64
}

// Responses sums the named routes.
func (r *Routes) Responses(names []string) Responses {
	var a amounts
	for _, name := range names {
		addScaled(a.counters[:], r.rows[name].GetCounters(), 1)
	}
	return Responses{
		All: a.responses(), ClientErrors: a.sum(Responses4xx), ServerErrors: a.sum(Responses5xx),
		Unanswered: max(0, a.started()-a.responses()),
	}
}

// Latency returns percentiles of the named routes in milliseconds, or nil if no request was timed.
func (r *Routes) Latency(names []string) (p50, p99 *float64) {
	var h Histogram
	for _, name := range names {
		addScaled(h[:], r.rows[name].GetLatency(), 1)
	}
	return h.quantile(.5), h.quantile(.99)
}
