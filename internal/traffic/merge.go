package traffic

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Fleet is a fleet's traffic on all nodes. Its clusters and listeners have their statistics names,
// and are in no particular order.
type Fleet struct {
	Clusters  []wire.ClusterTraffic
	Listeners []wire.ListenerTraffic
	// Reporting proxies have current metrics. Starting ones will have them with their next report.
	Reporting, Starting int
	Truncated           bool
	// Seconds is the time that the values cover.
	Seconds float64
	// UDPListeners are not among the Listeners, whose protocols are part of the API.
	UDPListeners []wire.ListenerTraffic
	// Unresponsive has the sorted IDs of the proxies whose agents get no response from Envoy.
	Unresponsive []string
}

// Merge sums the nodes' answers to a query, by fleet.
func Merge(q *trafficpb.Query, answers []*trafficpb.Answer) map[string]Fleet {
	shares := map[string][]*trafficpb.Fleet{}
	for _, a := range answers {
		for _, f := range a.GetFleets() {
			shares[f.Name] = append(shares[f.Name], f)
		}
	}
	out := map[string]Fleet{}
	for name, parts := range shares {
		out[name] = mergeFleet(parts, q.GetRows().GetWindowMs() > 0)
	}
	for _, agent := range newestReports(answers) {
		if f := out[agent.Fleet]; agent.Unresponsive {
			f.Unresponsive = append(f.Unresponsive, agent.Proxy)
			out[agent.Fleet] = f
		}
	}
	return out
}

func mergeFleet(parts []*trafficpb.Fleet, windowed bool) Fleet {
	var out Fleet
	var seconds, interval float64
	for _, p := range parts {
		out.Reporting, out.Starting = out.Reporting+int(p.Reporting), out.Starting+int(p.Starting)
		out.Truncated = out.Truncated || p.Truncated
		seconds, interval = max(seconds, p.Seconds), max(interval, p.IntervalSeconds)
	}
	if out.Reporting == 0 || seconds == 0 {
		return out // the history alone must not pass for current
	}
	if out.Seconds = math.Round(interval*10) / 10; windowed {
		out.Seconds = round(seconds)
	}
	type key struct {
		kind Kind
		name string
	}
	totals := map[key]*total{}
	for _, p := range parts {
		for _, r := range p.Rows {
			k := key{Kind(r.Kind), r.Name}
			t := totals[k]
			if t == nil {
				t = &total{seconds: out.Seconds}
				totals[k] = t
			}
			addScaled(t.counters[:], r.Counters, 1/seconds)
			addScaled(t.latency[:], r.Latency, 1/seconds)
			t.addHosts(r.Hosts)
			t.addFailingProxies(r.FailingProxies, r.FailingProxy)
			t.lastError = max(t.lastError, r.LastError)
		}
	}
	for k, t := range totals {
		switch k.kind {
		case Cluster:
			out.Clusters = append(out.Clusters, t.cluster(k.name))
		case HTTPListener:
			out.Listeners = append(out.Listeners, t.listener(k.name, "http", t.stats(t.listenerHealth())))
		case TCPListener:
			out.Listeners = append(out.Listeners, t.listener(k.name, "tcp", t.stats(t.tcpListenerHealth())))
		case UDPListener:
			stats := wire.TrafficStats{ConnectionsPerSecond: round(t.sum(Connections))}
			stats.Health, stats.Reason = t.udpListenerHealth()
			out.UDPListeners = append(out.UDPListeners, t.listener(k.name, "udp", stats))
		}
	}
	return out
}

func (t *total) stats(health, reason string) wire.TrafficStats {
	health, reason = t.withFailingProxies(health, reason)
	out := wire.TrafficStats{
		Health: health, Reason: reason, UnansweredPerSecond: round(t.unanswered()),
		RequestsPerSecond: round(t.requests()), ErrorPercent: round(100 * ratio(t.sum(Responses5xx), t.requests())),
		P50Ms: t.latency.quantile(.5), P99Ms: t.latency.quantile(.99), ConnectionsPerSecond: round(t.sum(Connections)),
	}
	if t.lastError != 0 {
		out.LastErrorAt = time.Unix(0, t.lastError).UTC().Truncate(time.Second)
	}
	return out
}

func (t *total) cluster(name string) wire.ClusterTraffic {
	out := wire.ClusterTraffic{
		Name: name, TrafficStats: t.stats(t.clusterHealth()),
		ConnectFailuresPerSecond:   round(t.sum(ConnectFailures)),
		NoHealthyUpstreamPerSecond: round(t.sum(NoHealthyUpstream)),
		TimeoutsPerSecond:          round(t.sum(Timeouts, PerTryTimeouts)),
		ResetsPerSecond:            round(t.sum(StreamResets, ConnectionResets)),
		OverflowsPerSecond:         round(t.sum(PendingOverflows, ActiveOverflows, ConnectionOverflows)),
		GRPCErrorsPerSecond:        round(t.sum(GRPCErrors)),
	}
	if t.hosts != nil {
		out.Hosts = &wire.HostCount{Healthy: int(t.hosts.Healthy), Total: int(t.hosts.Total)}
	}
	return out
}

func (t *total) listener(name, protocol string, stats wire.TrafficStats) wire.ListenerTraffic {
	return wire.ListenerTraffic{
		Name: name, Protocol: protocol, TrafficStats: stats,
		NoRoutePerSecond: round(t.sum(NoRoute)), NoClusterPerSecond: round(t.sum(NoCluster)),
	}
}

// round removes the noise of float32 sums, and keeps one event in MaxWindow visible.
func round(x float64) float64 { return math.Round(x*1000) / 1000 }

// maxNamedProxies is the number of proxies that are named for an unhealthy host. The rest are counted.
const maxNamedProxies = 20

// newestReports returns the newest report of each agent, sorted by proxy ID.
func newestReports(answers []*trafficpb.Answer) []*trafficpb.Agent {
	newest := map[string]*trafficpb.Agent{}
	for _, a := range answers {
		for _, agent := range a.GetAgents() {
			if agent.At > newest[agent.Proxy].GetAt() {
				newest[agent.Proxy] = agent
			}
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b *trafficpb.Agent) int { return cmp.Compare(a.Proxy, b.Proxy) })
}

// UnhealthyHosts groups the newest report of each agent by fleet, cluster and address.
func UnhealthyHosts(answers []*trafficpb.Answer) []wire.UnhealthyEndpoint {
	var out []wire.UnhealthyEndpoint
	index := map[[3]string]int{}
	for _, agent := range newestReports(answers) {
		for _, h := range agent.Hosts {
			key := [3]string{agent.Fleet, h.Cluster, h.Address}
			i, ok := index[key]
			if !ok {
				i, index[key] = len(out), len(out)
				out = append(out, wire.UnhealthyEndpoint{Fleet: agent.Fleet, Cluster: h.Cluster, Address: h.Address, Reason: h.Reason})
			}
			switch e := &out[i]; {
			case slices.Contains(e.Proxies, agent.Proxy): // a cluster may list an address twice
			case len(e.Proxies) < maxNamedProxies:
				e.Proxies = append(e.Proxies, agent.Proxy)
			default:
				e.MoreProxies++
			}
		}
	}
	slices.SortFunc(out, func(a, b wire.UnhealthyEndpoint) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Fleet, b.Fleet), cmp.Compare(a.Cluster, b.Cluster))
	})
	return out
}
