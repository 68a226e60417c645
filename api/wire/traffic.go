package wire

import "time"

// Traffic health, from best to worst. It describes the requests that proxies serve, and is
// independent of the rollout state.
const (
	// TrafficNoData means that no current metrics exist. It says nothing about the traffic.
	TrafficNoData = "no_data"
	// TrafficIdle means that there were no responses or, for TCP, no new connections.
	TrafficIdle = "idle"
	// TrafficHealthy means that there was traffic, and that it crossed no threshold.
	TrafficHealthy = "healthy"
	// TrafficDegraded means that at least 1% of requests or connections failed, or that there is another
	// problem, such as an unhealthy host or a proxy on which most requests fail.
	TrafficDegraded = "degraded"
	// TrafficFailing means that at least half of the requests failed, or half of the connections if
	// there were no requests, or that an idle cluster has only unhealthy hosts.
	TrafficFailing = "failing"
)

// TrafficStats are the values that clusters and listeners have in common. Rates are sums over all
// proxies.
type TrafficStats struct {
	Health string `json:"health"`
	// Reason explains Health in a few words.
	Reason string `json:"reason,omitempty"`
	// RequestsPerSecond counts each HTTP request once, however often Envoy retried it.
	RequestsPerSecond float64 `json:"requests_per_second"`
	// ErrorPercent is the share of 5xx responses, including those that Envoy generated.
	ErrorPercent float64 `json:"error_percent"`
	// UnansweredPerSecond estimates the requests that ended without a response, usually because the
	// client stopped waiting. They are in RequestsPerSecond, but not in ErrorPercent.
	UnansweredPerSecond float64 `json:"unanswered_per_second,omitempty"`
	// P50Ms and P99Ms are estimated from histogram buckets. They are nil if no request was timed.
	P50Ms                *float64 `json:"p50_ms,omitempty"`
	P99Ms                *float64 `json:"p99_ms,omitempty"`
	ConnectionsPerSecond float64  `json:"connections_per_second"`
	// LastErrorAt is when a proxy last reported a failure, if that was in the last five minutes.
	LastErrorAt time.Time `json:"last_error_at,omitzero"`
}

// ClusterTraffic is the traffic to an upstream cluster. The failure rates are causes of the errors
// in ErrorPercent, not additional errors.
type ClusterTraffic struct {
	Name string `json:"name"`
	TrafficStats
	// ConnectFailuresPerSecond includes attempts that were retried.
	ConnectFailuresPerSecond   float64 `json:"connect_failures_per_second"`
	NoHealthyUpstreamPerSecond float64 `json:"no_healthy_upstream_per_second"`
	TimeoutsPerSecond          float64 `json:"timeouts_per_second"`
	ResetsPerSecond            float64 `json:"resets_per_second"`
	// OverflowsPerSecond counts requests that a circuit breaker rejected.
	OverflowsPerSecond float64 `json:"overflows_per_second"`
	// GRPCErrorsPerSecond counts gRPC statuses that indicate a server error. It needs Envoy's grpc_stats
	// filter. Those in a 200 response are not in ErrorPercent.
	GRPCErrorsPerSecond float64 `json:"grpc_errors_per_second,omitempty"`
	// Hosts is the view of the proxy with the smallest share of healthy hosts, or nil if unknown.
	Hosts *HostCount `json:"hosts,omitempty"`
	// SharedWith names some other clusters with the same statistics name. The values cover all.
	SharedWith []string `json:"shared_with,omitempty"`
}

// HostCount counts a cluster's hosts. Without health checks or outlier detection, Envoy considers a
// dead host healthy. Hosts that are draining or waiting for their first health check do not count.
type HostCount struct {
	Healthy int `json:"healthy"`
	Total   int `json:"total"`
}

// ListenerTraffic is the traffic from clients. Envoy counts it by the stat_prefix of an HTTP
// connection manager or TCP proxy.
type ListenerTraffic struct {
	// Name is the stat_prefix, and Listeners are the listeners that use it.
	Name      string   `json:"name"`
	Listeners []string `json:"listeners"`
	// Protocol is "http" or "tcp".
	Protocol string `json:"protocol"`
	TrafficStats
	// NoRoutePerSecond counts requests that matched no route, and NoClusterPerSecond those whose
	// route names a missing cluster.
	NoRoutePerSecond   float64 `json:"no_route_per_second"`
	NoClusterPerSecond float64 `json:"no_cluster_per_second"`
}

// TrafficSummary describes a fleet's traffic as a whole.
type TrafficSummary struct {
	Fleet string `json:"fleet"`
	// Health is that of the worst cluster or listener, which Reason names. For TrafficNoData, Reason
	// gives the cause and the remedy. Without a problem, it may point out an idle cluster or listener.
	Health string `json:"health"`
	Reason string `json:"reason,omitempty"`
	// RequestsPerSecond and ErrorPercent cover all listeners.
	RequestsPerSecond float64 `json:"requests_per_second"`
	ErrorPercent      float64 `json:"error_percent"`
	FailingClusters   int     `json:"failing_clusters"`
	DegradedClusters  int     `json:"degraded_clusters"`
	// ReportingProxies have current metrics. ConnectedProxies have an xDS stream.
	ReportingProxies int `json:"reporting_proxies"`
	ConnectedProxies int `json:"connected_proxies"`
	// Truncated is set if a node dropped some of the fleet's metrics because of a memory limit.
	Truncated bool `json:"truncated,omitempty"`
}

// FleetTraffic is a fleet's live traffic, summed over the nodes.
type FleetTraffic struct {
	TrafficSummary
	// WindowSeconds is the time that the values cover. By default, that is each proxy's latest metrics
	// interval, and this field has the longest.
	WindowSeconds float64 `json:"window_seconds"`
	// Clusters and Listeners are sorted worst first, then busiest first. MoreClusters and
	// MoreListeners count those beyond the limit.
	Clusters      []ClusterTraffic  `json:"clusters"`
	MoreClusters  int               `json:"more_clusters,omitempty"`
	Listeners     []ListenerTraffic `json:"listeners"`
	MoreListeners int               `json:"more_listeners,omitempty"`
	// UnhealthyHosts are reported by agents, and are listed only for clusters that the request names.
	UnhealthyHosts []UnhealthyEndpoint `json:"unhealthy_hosts,omitempty"`
	// Missing names the nodes that did not respond. The traffic of their proxies is not included.
	Missing []MissingNode `json:"missing,omitempty"`
}

// TrafficSummaries is a page of fleets.
type TrafficSummaries struct {
	Items   []TrafficSummary `json:"items"`
	Next    string           `json:"next,omitempty"`
	Missing []MissingNode    `json:"missing,omitempty"`
}

// TrafficTimeline is the course of some fleets' HTTP requests during the last five minutes.
type TrafficTimeline struct {
	// Intervals are sorted oldest first. There are none while no proxy sends metrics.
	Intervals []TrafficInterval `json:"intervals"`
	// Partial is set if a node is missing, or has dropped metrics because of a memory limit.
	Partial bool          `json:"partial,omitempty"`
	Missing []MissingNode `json:"missing,omitempty"`
}

// TrafficInterval has the rates of all responses and of 5xx responses, during at most 30 seconds.
type TrafficInterval struct {
	From              time.Time `json:"from"`
	To                time.Time `json:"to"`
	RequestsPerSecond float64   `json:"requests_per_second"`
	ErrorsPerSecond   float64   `json:"errors_per_second"`
}

// UnhealthyEndpoint is an upstream host that the agents of some proxies report as unhealthy.
type UnhealthyEndpoint struct {
	Fleet   string `json:"fleet"`
	Cluster string `json:"cluster"`
	Address string `json:"address"`
	// Reason has Envoy's health flags, such as "failed_active_health_check".
	Reason string `json:"reason,omitempty"`
	// Proxies are the first of the proxies that report it. MoreProxies counts the rest.
	Proxies     []string `json:"proxies"`
	MoreProxies int      `json:"more_proxies,omitempty"`
}
