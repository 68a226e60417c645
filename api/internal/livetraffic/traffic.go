package api

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// trafficTimeout is the time that a request for live traffic waits for the other nodes. Slower
	// nodes are listed as missing.
	trafficTimeout = time.Second
	// maxTrafficRows is the number of clusters, and of listeners, in a fleet's live traffic. The rest
	// are only counted.
	maxTrafficRows = 20_000
	// maxNamedClusters is the number of clusters that a request for live traffic can name. A request
	// with more gets invalid_parameter.
	maxNamedClusters = 100
	// trafficRowCost is the number of stored bytes that need as much memory as a row, once decoded.
	trafficRowCost = 128
)

// gatherTraffic returns the answers of the nodes that respond in time, and names the others.
func (s *Server) gatherTraffic(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, []wire.MissingNode) {
	if s.deps.Traffic == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	answers, failed := s.deps.Traffic(ctx, q)
	var absent []wire.MissingNode
	for _, node := range slices.Sorted(maps.Keys(failed)) {
		reason := "it did not respond"
		if errors.Is(failed[node], errors.ErrUnsupported) {
			reason = "its version does not report live traffic"
			if q.GetRequests() != nil {
				reason = "its version has no request log"
			}
		}
		absent = append(absent, wire.MissingNode{Node: node, Reason: reason})
	}
	return answers, absent
}

// gatherRows is like gatherTraffic, for a query that selects all rows. It reserves memory for this
// node's rows before it asks, and for any further ones before they are merged.
func (s *Server) gatherRows(c *call, q *trafficpb.Query) ([]*trafficpb.Answer, []wire.MissingNode, error) {
	expected := 0
	if s.deps.TrafficRows != nil {
		expected = s.deps.TrafficRows(q.GetTenant(), q.GetFleets())
	}
	if err := c.reserve(trafficRowCost * expected); err != nil {
		return nil, nil, err
	}
	answers, absent := s.gatherTraffic(c.ctx, q)
	rows := 0
	for _, a := range answers {
		for _, f := range a.GetFleets() {
			rows += len(f.GetRows())
		}
	}
	return answers, absent, c.reserve(trafficRowCost * max(0, rows-expected))
}

// trafficParameters reads the window, which is 0 by default, and the limit.
func (c *call) trafficParameters() (window time.Duration, limit int, err error) {
	if c.query.Has("window") {
		window, err = time.ParseDuration(c.query.Get("window"))
		if err != nil || window < traffic.MinWindow || window > traffic.MaxWindow {
			return 0, 0, refuseParameter("window", "must be a duration between 30s and 5m")
		}
	}
	if !c.query.Has("limit") {
		return window, wire.DefaultLimit, nil
	}
	n, err := c.number("limit")
	if err == nil && (n == 0 || n > maxTrafficRows) {
		err = refuseParameter("limit", "must be between 1 and %d", maxTrafficRows)
	}
	return window, int(n), err
}

func getFleetTraffic(s *Server, c *call, st *fsm.State) (any, error) {
	f, err := fleetOf(c, st)
	if err != nil {
		return nil, err
	}
	window, limit, err := c.trafficParameters()
	if err != nil {
		return nil, err
	}
	named := c.query["cluster"]
	if len(named) > maxNamedClusters {
		return nil, refuseParameter("cluster", "must be given at most %d times", maxNamedClusters)
	}
	q := &trafficpb.Query{
		Tenant: f.GetTenant(), Fleets: []string{f.GetName()}, Rows: &trafficpb.Selection{WindowMs: window.Milliseconds()},
		UnhealthyIn: named,
	}
	answers, absent, err := s.gatherRows(c, q)
	if err != nil {
		return nil, err
	}
	live := traffic.Merge(q, answers)[f.GetName()]
	nameClusters(st, f, &live)
	nameListeners(st, f, &live)
	out := wire.FleetTraffic{
		TrafficSummary: summarizeTraffic(st, f, &live, absent), WindowSeconds: live.Seconds, Missing: absent,
		UnhealthyHosts: traffic.UnhealthyHosts(answers),
	}
	search := strings.ToLower(c.query.Get("search"))
	matches := func(name string) bool { return strings.Contains(strings.ToLower(name), search) }
	out.Clusters, out.MoreClusters = firstMatches(live.Clusters, limit, func(x wire.ClusterTraffic) bool {
		return matches(x.Name) && (named == nil || slices.Contains(named, x.Name))
	})
	out.Listeners, out.MoreListeners = firstMatches(live.Listeners, limit, func(x wire.ListenerTraffic) bool {
		return matches(x.Name) || slices.ContainsFunc(x.Listeners, matches)
	})
	return out, nil
}

// firstMatches returns up to limit matching rows, and counts the other matches.
func firstMatches[T any](rows []T, limit int, matches func(T) bool) (first []T, more int) {
	first = []T{}
	for _, row := range rows {
		switch {
		case !matches(row):
		case len(first) < limit:
			first = append(first, row)
		default:
			more++
		}
	}
	return first, more
}

// listTraffic summarizes a page of fleets with one query to each node.
func listTraffic(s *Server, c *call, st *fsm.State) (any, error) {
	t, err := tenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.page("traffic")
	if err != nil {
		return nil, err
	}
	onlyUnhealthy, err := c.flag("unhealthy")
	if err != nil {
		return nil, err
	}
	candidates := p
	if onlyUnhealthy { // any fleet may belong on the page
		candidates.limit = math.MaxInt
	}
	named := strings.FieldsFunc(c.query.Get("fleets"), func(r rune) bool { return r == ',' })
	slices.Sort(named)
	fleets, next := take(candidates, st.Fleets(t.GetName(), p.after), (*fsmpb.Fleet).GetName, func(f *fsmpb.Fleet) bool {
		_, found := slices.BinarySearch(named, f.GetName())
		return c.has(f.GetName()) && (found || len(named) == 0)
	})
	q := &trafficpb.Query{Tenant: t.GetName(), Rows: &trafficpb.Selection{Brief: true}}
	for _, f := range fleets {
		q.Fleets = append(q.Fleets, f.GetName())
	}
	answers, absent, err := s.gatherRows(c, q)
	if err != nil {
		return nil, err
	}
	merged := traffic.Merge(q, answers)
	if onlyUnhealthy {
		fleets, next = take(p, slices.Values(fleets), (*fsmpb.Fleet).GetName, func(f *fsmpb.Fleet) bool {
			live := merged[f.GetName()]
			health := live.Summarize().Health
			return health == wire.TrafficDegraded || health == wire.TrafficFailing
		})
	}
	out := wire.TrafficSummaries{Items: []wire.TrafficSummary{}, Next: next, Missing: absent}
	for _, f := range fleets {
		live := merged[f.GetName()]
		if live.Summarize().Reason != "" {
			nameClusters(st, f, &live) // only a problem makes the summary name or count clusters
		}
		out.Items = append(out.Items, summarizeTraffic(st, f, &live, absent))
	}
	return out, nil
}

// summarizeTraffic adds the fleet's proxies to its summary, and explains missing data.
func summarizeTraffic(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet, absent []wire.MissingNode) wire.TrafficSummary {
	out, known := live.Summarize(), 0
	out.Fleet = f.GetName()
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if known++; len(p.GetStreams()) > 0 {
			out.ConnectedProxies++
		}
	}
	// While an agent replaces Envoy, two nodes may count the proxy.
	out.ReportingProxies = min(out.ReportingProxies, max(known, 1))
	switch {
	case out.Health != wire.TrafficNoData:
	case live.Starting > 0:
		out.Reason = "the proxies have just connected; rates appear with their next report"
	case out.ConnectedProxies == 0:
		out.Reason = "no proxy is connected; " + enableMetrics
	case len(absent) > 0:
		out.Reason = "no proxy sends metrics to the nodes that responded; " + enableMetrics
	default:
		out.Reason = "no proxy has sent traffic metrics recently (a new proxy needs two intervals); " + enableMetrics
	}
	return out
}

const enableMetrics = `to enable metrics, run Envoy with ecp-agent, or with a bootstrap from "ecpctl bootstrap --live-metrics" (or --metrics-interval 10s, which also stores them)`

// addBackendTraffic adds live traffic and unhealthy hosts to the backends of an explanation.
func (s *Server) addBackendTraffic(ctx context.Context, out *wire.Explanation, st *fsm.State, f *fsmpb.Fleet, rev *fsm.Revision) {
	if len(out.Backends) == 0 {
		return
	}
	q := &trafficpb.Query{Tenant: f.GetTenant(), Fleets: []string{f.GetName()}, Rows: &trafficpb.Selection{}}
	statNames := make([]string, len(out.Backends))
	for i, b := range out.Backends {
		res, _ := rev.Resource(fsm.TypeCluster, b.Cluster)
		statNames[i] = revision.ClusterStatName(b.Cluster, res.GetBody())
		q.UnhealthyIn = append(q.UnhealthyIn, b.Cluster)
	}
	q.Rows.Clusters = slices.Compact(slices.Sorted(slices.Values(statNames)))
	answers, absent := s.gatherTraffic(ctx, q)
	out.Missing = absent
	live, hosts := traffic.Merge(q, answers)[f.GetName()], traffic.UnhealthyHosts(answers)
	nameClusters(st, f, &live)
	noData := "no proxy reports this cluster"
	if live.Reporting == 0 {
		noData = summarizeTraffic(st, f, &live, absent).Reason
	}
	for i := range out.Backends {
		b := &out.Backends[i]
		b.Traffic = &wire.ClusterTraffic{Name: b.Cluster, TrafficStats: wire.TrafficStats{Health: wire.TrafficNoData, Reason: noData}}
		for j, x := range live.Clusters {
			if x.Name == b.Cluster || x.Name == statNames[i] && b.Traffic.Health == wire.TrafficNoData {
				b.Traffic = &live.Clusters[j]
			}
		}
		for _, h := range hosts {
			if h.Cluster == b.Cluster {
				b.UnhealthyHosts = append(b.UnhealthyHosts, h)
			}
		}
	}
}

// unhealthyEndpoints returns the hosts of a service that agents in the caller's fleets report as
// unhealthy. It asks the nodes only if a fleet with agents uses the service.
func (s *Server) unhealthyEndpoints(c *call, st *fsm.State, e *fsmpb.Endpoints) ([]wire.UnhealthyEndpoint, []wire.MissingNode) {
	q := &trafficpb.Query{Tenant: c.param("tenant")}
	seen, uses := map[string]bool{}, map[[2]string]bool{}
	for agent := range st.Access().Agents(q.Tenant, "") {
		fleet := agent.GetFleet()
		if seen[fleet] {
			continue
		}
		if seen[fleet] = true; !c.has(fleet) {
			continue
		}
		for _, res := range st.InService(q.Tenant, fleet, fsm.TypeCluster) {
			if fsm.Refers(res, fsmpb.Reference_ENDPOINTS, e.GetService()) {
				uses[[2]string{fleet, res.GetName()}] = true
				q.Fleets, q.UnhealthyIn = append(q.Fleets, fleet), append(q.UnhealthyIn, res.GetName())
			}
		}
	}
	if len(uses) == 0 {
		return nil, nil
	}
	answers, absent := s.gatherTraffic(c.ctx, q)
	return slices.DeleteFunc(traffic.UnhealthyHosts(answers), func(h wire.UnhealthyEndpoint) bool {
		return !uses[[2]string{h.Fleet, h.Cluster}]
	}), absent
}
