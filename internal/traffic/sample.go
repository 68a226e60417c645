package traffic

import "slices"

// Kind says what a name refers to. Nodes exchange these numbers, so only append.
type Kind uint8

// The kinds of names.
const (
	Cluster Kind = iota
	HTTPListener
	TCPListener
	// Route is a route with a stat_prefix. See RouteName.
	Route
	// UDPListener is a UDP proxy. Its Connections are sessions, its Attempts are the clients' datagrams,
	// and its Responses2xx are the backends' datagrams.
	UDPListener
	kinds
)

// fleetKinds returns all kinds but Route, which has its own limits and queries.
func fleetKinds() [4]Kind { return [...]Kind{Cluster, HTTPListener, TCPListener, UDPListener} }

// Metric identifies one of Envoy's statistics.
type Metric uint8

// Counters. Nodes exchange their positions, so only append.
const (
	// Responses1xx are upgrades, such as WebSockets, and informational responses.
	Responses1xx Metric = iota
	// Responses2xx to Responses5xx count each request once, by its final status. For a cluster, that
	// includes the 503 or 504 with which Envoy answers after one of the failures below.
	Responses2xx
	Responses3xx
	Responses4xx
	Responses5xx
	// Attempts are the requests that have begun. They include ExtraAttempts, whose responses Envoy does
	// not count: retries for a cluster, and health checks for a listener.
	Attempts
	ExtraAttempts
	// Cancelled requests were still waiting for a connection, and are not in Attempts.
	Cancelled
	// ConnectionOverflows fail a TCP connection. An HTTP request only has to wait.
	ConnectionOverflows
	// GRPCErrors are statuses that indicate a server error. A report may have several such samples.
	GRPCErrors
	// Aborts are requests that the client or Envoy ended, before or during the response. With HTTP/1, a
	// cluster counts them as AbortedConnections instead.
	Aborts
	AbortedConnections
	HTTP1Connections
	// Connections includes failed attempts.
	Connections
	ConnectFailures
	// ConnectAttemptsExceeded counts TCP clients for which all attempts failed.
	ConnectAttemptsExceeded
	NoHealthyUpstream
	Timeouts
	PerTryTimeouts
	ProtocolErrors
	StreamResets
	ConnectionResets
	PendingOverflows
	ActiveOverflows
	NoRoute
	NoCluster
	// UntrustedCertificates and MisnamedCertificates are the ConnectFailures in which a backend's
	// certificate has expired or has an unknown CA, or lacks the expected name.
	UntrustedCertificates
	MisnamedCertificates
	// NotModified are the Responses3xx of a route that have status 304, and so are no redirects.
	NotModified
	counters
)

// Other metrics.
const (
	Latency Metric = counters + iota
	HealthyHosts
	TotalHosts
	// ExcludedHosts are draining, or waiting for their first health check.
	ExcludedHosts
	// MultiplexedConnections shows that a cluster uses HTTP/2 or HTTP/3. Its value is ignored.
	MultiplexedConnections
	// Internal is any statistic of Envoy's own traffic. It shows that an idle proxy would report traffic.
	Internal
	// RuntimeLoads is a counter that Envoy increments at startup. It has no name or kind. Its value
	// shows whether Envoy sends totals or deltas.
	RuntimeLoads
)

// Dependent reports whether a cluster's metric can be read only after the others. Envoy repeats some
// under names such as "web.external" and "web.retry", so only the others show that a name with a dot is
// a cluster of its own. The rest have a different meaning for HTTP and TCP.
func (m Metric) Dependent() bool { return m <= GRPCErrors || m == Latency }

// Sample is one value in a proxy's report.
type Sample struct {
	Kind   Kind
	Metric Metric
	// Name is the statistics name of the cluster, listener or route. The store does not retain it.
	Name []byte
	// Value must be finite and not negative.
	Value float64
	// Latency has the requests since the previous report, if Metric is Latency.
	Latency Histogram
}

// bounds are Envoy's default bucket bounds, in milliseconds.
var bounds = [...]float64{
	.5, 1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000, 600_000, 1_800_000, 3_600_000,
}

// Histogram counts requests by duration. All proxies' histograms are converted to the same buckets,
// because buckets can be summed and percentiles cannot. The last bucket has no upper bound.
type Histogram [len(bounds) + 1]float32

// Add counts n requests that took up to ms milliseconds.
func (h *Histogram) Add(ms float64, n uint64) {
	i, _ := slices.BinarySearch(bounds[:], ms)
	h[i] += float32(n)
}

func (h *Histogram) count() (n float64) {
	for _, x := range h {
		n += float64(x)
	}
	return n
}

// quantile interpolates within a bucket, as Prometheus does. It returns nil for an empty histogram.
func (h *Histogram) quantile(q float64) *float64 {
	rank, lower := q*h.count(), 0.0
	if rank == 0 {
		return nil
	}
	for i, upper := range bounds {
		n := float64(h[i])
		if rank <= n {
			return new(round(lower + (upper-lower)*rank/n))
		}
		rank, lower = rank-n, upper
	}
	return &lower
}

// amounts are what happened during some time.
type amounts struct {
	counters [counters]float32
	latency  Histogram
}

func (a *amounts) add(b *amounts, weight float64) {
	addScaled(a.counters[:], b.counters[:], weight)
	addScaled(a.latency[:], b.latency[:], weight)
}

// usedAmounts has the bit sets of the amounts that are not zero. In one report, few are.
type usedAmounts struct{ counters, latency uint32 }

// addScaled ignores the elements of from that only a newer node knows.
func addScaled(to, from []float32, weight float64) {
	for i := range min(len(to), len(from)) {
		to[i] += from[i] * float32(weight)
	}
}

func (a *amounts) sum(metrics ...Metric) (n float64) {
	for _, m := range metrics {
		n += float64(a.counters[m])
	}
	return n
}

// started returns the requests that have begun. It misses those that fail to get a connection.
func (a *amounts) started() float64 { return a.sum(Attempts, Cancelled) - a.sum(ExtraAttempts) }

// responses counts a 1xx only for a request that has no other response, as is the case for an upgrade.
func (a *amounts) responses() float64 {
	final := a.sum(Responses2xx, Responses3xx, Responses4xx, Responses5xx)
	return final + max(0, min(a.sum(Responses1xx), a.started()-final))
}

// unanswered estimates the requests that ended without a response, for which Envoy has no counter. It
// takes two kinds of evidence, because streams are normally aborted after their response, and because
// a request without a response may still get one. The limit on AbortedConnections excludes TCP.
func (a *amounts) unanswered() float64 {
	aborted := a.sum(Aborts, Cancelled) + min(a.sum(AbortedConnections), a.sum(HTTP1Connections))
	return max(0, min(aborted, a.started()-a.responses()))
}

func (a *amounts) requests() float64 { return a.responses() + a.unanswered() }
