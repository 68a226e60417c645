package livetraffic

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// queryTimeout is the time that a request for live traffic waits for the other nodes. Slower
	// nodes are listed as missing.
	queryTimeout = time.Second
	// PeerSilence is how long a check of all tenants waits for a node that responds to none of its
	// queries. It spans two, so that one slow query does not lose the node for the other tenants.
	PeerSilence = 2 * queryTimeout
	// MaxNamedRoutes is the number of routes that a query to the nodes names. For more, it asks for all.
	MaxNamedRoutes = 1000
	// maxTrafficRows is the number of clusters, and of listeners, in a fleet's live traffic. The rest
	// are only counted.
	maxTrafficRows = 20_000
	// maxNamedClusters is the number of clusters that a request for live traffic can name. A request
	// with more gets invalid_parameter.
	maxNamedClusters = 100
	// RowCost is the number of stored bytes that need as much memory as a row, once decoded.
	RowCost = 128
)

// Gather sends a query to all nodes. It returns the responses that arrive in time, and names the
// other nodes.
func (s *Service) Gather(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, []wire.MissingNode) {
	if s.deps.Traffic == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers, failed := s.deps.Traffic(ctx, q)
	var absent []wire.MissingNode
	for _, node := range slices.Sorted(maps.Keys(failed)) {
		absent = append(absent, wire.MissingNode{Node: node, Reason: "it did not respond"})
	}
	return answers, absent
}

// GatherRows is like Gather, for a query that selects all rows. It reserves memory for this
// node's rows before it asks, and for any further ones before they are merged.
func (s *Service) GatherRows(c *rest.Call, q *trafficpb.Query) ([]*trafficpb.Answer, []wire.MissingNode, error) {
	expected := 0
	if s.deps.TrafficRows != nil {
		expected = s.deps.TrafficRows(q.GetTenant(), q.GetFleets())
	}
	if err := c.Reserve(RowCost * expected); err != nil {
		return nil, nil, err
	}
	answers, absent := s.Gather(c.Ctx, q)
	rows := 0
	for _, a := range answers {
		for _, f := range a.GetFleets() {
			rows += len(f.GetRows())
		}
	}
	return answers, absent, c.Reserve(RowCost * max(0, rows-expected))
}

// WindowAndLimit reads the window, which is 0 by default, and the limit.
func WindowAndLimit(c *rest.Call) (window time.Duration, limit int, err error) {
	if c.Query.Has("window") {
		window, err = time.ParseDuration(c.Query.Get("window"))
		if err != nil || window < traffic.MinWindow || window > traffic.MaxWindow {
			return 0, 0, problem.InvalidParameter("window", "must be a duration between 30s and 5m")
		}
	}
	if !c.Query.Has("limit") {
		return window, wire.DefaultLimit, nil
	}
	n, err := c.QueryUint("limit")
	if err == nil && (n == 0 || n > maxTrafficRows) {
		err = problem.InvalidParameter("limit", "must be between 1 and %d", maxTrafficRows)
	}
	return window, int(n), err
}

func (s *Service) getFleetTraffic(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	window, limit, err := WindowAndLimit(c)
	if err != nil {
		return nil, err
	}
	named := c.Query["cluster"]
	if len(named) > maxNamedClusters {
		return nil, problem.InvalidParameter("cluster", "must be given at most %d times", maxNamedClusters)
	}
	q := &trafficpb.Query{
		Tenant: f.GetTenant(), Fleets: []string{f.GetName()}, Rows: &trafficpb.Selection{WindowMs: window.Milliseconds()},
		UnhealthyIn: named,
	}
	answers, absent, err := s.GatherRows(c, q)
	if err != nil {
		return nil, err
	}
	live := traffic.Merge(q, answers)[f.GetName()]
	NameClusters(st, f, &live)
	nameListeners(st, f, &live)
	out := wire.FleetTraffic{
		TrafficSummary: Summarize(st, f, &live, absent), WindowSeconds: live.Seconds, Missing: absent,
		UnhealthyHosts: traffic.UnhealthyHosts(answers),
	}
	search := strings.ToLower(c.Query.Get("search"))
	matches := func(name string) bool { return strings.Contains(strings.ToLower(name), search) }
	out.Clusters, out.MoreClusters = rest.FirstMatches(live.Clusters, limit, func(x wire.ClusterTraffic) bool {
		return matches(x.Name) && (named == nil || slices.Contains(named, x.Name))
	})
	out.Listeners, out.MoreListeners = rest.FirstMatches(live.Listeners, limit, func(x wire.ListenerTraffic) bool {
		return matches(x.Name) || slices.ContainsFunc(x.Listeners, matches)
	})
	return out, nil
}

// listTraffic summarizes a page of fleets with one query to each node.
func (s *Service) listTraffic(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("traffic")
	if err != nil {
		return nil, err
	}
	onlyUnhealthy, err := c.QueryBool("unhealthy")
	if err != nil {
		return nil, err
	}
	candidates := p
	if onlyUnhealthy { // any fleet may belong on the page
		candidates.Limit = math.MaxInt
	}
	named := strings.FieldsFunc(c.Query.Get("fleets"), func(r rune) bool { return r == ',' })
	slices.Sort(named)
	fleets, next := rest.TakePage(candidates, st.Fleets(t.GetName(), p.After), (*fsmpb.Fleet).GetName, func(f *fsmpb.Fleet) bool {
		_, found := slices.BinarySearch(named, f.GetName())
		return c.HasRole(f.GetName()) && (found || len(named) == 0)
	})
	q := &trafficpb.Query{Tenant: t.GetName(), Rows: &trafficpb.Selection{Brief: true}}
	for _, f := range fleets {
		q.Fleets = append(q.Fleets, f.GetName())
	}
	answers, absent, err := s.GatherRows(c, q)
	if err != nil {
		return nil, err
	}
	merged := traffic.Merge(q, answers)
	if onlyUnhealthy {
		fleets, next = rest.TakePage(p, slices.Values(fleets), (*fsmpb.Fleet).GetName, func(f *fsmpb.Fleet) bool {
			live := merged[f.GetName()]
			health := live.Summarize().Health
			return health == wire.TrafficDegraded || health == wire.TrafficFailing
		})
	}
	out := wire.TrafficSummaries{Items: []wire.TrafficSummary{}, Next: next, Missing: absent}
	for _, f := range fleets {
		live := merged[f.GetName()]
		if live.Summarize().Reason != "" {
			NameClusters(st, f, &live) // only a problem makes the summary name or count clusters
		}
		out.Items = append(out.Items, Summarize(st, f, &live, absent))
	}
	return out, nil
}

// Summarize adds the fleet's proxies to its summary, and explains missing data.
func Summarize(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet, absent []wire.MissingNode) wire.TrafficSummary {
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

// AddBackendTraffic adds live traffic and unhealthy hosts to the backends of an explanation.
func (s *Service) AddBackendTraffic(ctx context.Context, out *wire.Explanation, st *fsm.State, f *fsmpb.Fleet, rev *fsm.Revision) {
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
	answers, absent := s.Gather(ctx, q)
	out.Missing = absent
	live, hosts := traffic.Merge(q, answers)[f.GetName()], traffic.UnhealthyHosts(answers)
	NameClusters(st, f, &live)
	noData := "no proxy reports this cluster"
	if live.Reporting == 0 {
		noData = Summarize(st, f, &live, absent).Reason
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

// UnhealthyEndpoints returns the hosts of a service that agents in the caller's fleets report as
// unhealthy. It asks the nodes only if a fleet with agents uses the service.
func (s *Service) UnhealthyEndpoints(c *rest.Call, st *fsm.State, e *fsmpb.Endpoints) ([]wire.UnhealthyEndpoint, []wire.MissingNode) {
	q := &trafficpb.Query{Tenant: c.Param("tenant")}
	seen, uses := map[string]bool{}, map[[2]string]bool{}
	for agent := range st.Access().Agents(q.Tenant, "") {
		fleet := agent.GetFleet()
		if seen[fleet] {
			continue
		}
		if seen[fleet] = true; !c.HasRole(fleet) {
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
	answers, absent := s.Gather(c.Ctx, q)
	return slices.DeleteFunc(traffic.UnhealthyHosts(answers), func(h wire.UnhealthyEndpoint) bool {
		return !uses[[2]string{h.Fleet, h.Cluster}]
	}), absent
}
