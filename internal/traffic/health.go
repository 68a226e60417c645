package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Shares of failed requests or connections at which health changes. The margin absorbs float32 error.
const (
	degradedShare = .01 - 1e-7
	failingShare  = .5 - 1e-6
	// unansweredShare is higher, because clients also leave for reasons of their own.
	unansweredShare = .1 - 1e-6
)

// minEvents is the number of unanswered requests, or of errors on one proxy, that is more than chance.
const minEvents = 3

func ratio(part, whole float64) float64 {
	if part <= 0 {
		return 0
	}
	return part / max(part, whole) // an attempt and its failure can fall into different reports
}

func healthOf(failed float64) string {
	switch {
	case failed >= failingShare:
		return wire.TrafficFailing
	case failed >= degradedShare:
		return wire.TrafficDegraded
	}
	return wire.TrafficHealthy
}

func percent(share float64) string { return strconv.FormatFloat(100*share, 'g', 3, 64) + "%" }

// requestHealth judges the failed requests of a cluster or listener. The reason is empty if there are
// too few. cause explains 5xx responses.
func (t *total) requestHealth(cause string) (health, reason string) {
	// If Envoy answers a gRPC request itself, both counters have it.
	status, grpc := ratio(t.sum(Responses5xx), t.requests()), ratio(t.sum(GRPCErrors), t.requests())
	lost := ratio(t.unanswered(), max(t.requests(), t.started()))
	if lost < unansweredShare || t.unanswered()*t.seconds < minEvents-.5 {
		lost = 0
	}
	switch health = healthOf(max(status, grpc) + lost); {
	case health == wire.TrafficHealthy:
		return health, ""
	case lost > max(status, grpc):
		return health, percent(lost) + " of requests end without a response"
	case grpc > 2*status:
		return health, percent(grpc) + " gRPC errors"
	}
	return health, percent(status) + " 5xx" + cause
}

// clusterHealth judges by what clients experience. Failures that retries hide, and unhealthy hosts
// beside working ones, only make a cluster degraded.
func (t *total) clusterHealth() (health, reason string) {
	if health, reason = t.requestHealth(": " + t.cause()); reason != "" {
		return health, reason
	}
	// The remaining rules also cover TCP, which has no requests.
	connected := max(0, t.sum(Connections)-t.sum(ConnectFailures))
	if t.requests() == 0 {
		lost := t.sum(ConnectAttemptsExceeded, NoHealthyUpstream, ConnectionOverflows)
		if connected == 0 {
			lost += t.sum(ConnectFailures)
		}
		if failed := ratio(lost, lost+connected); failed >= degradedShare {
			return healthOf(failed), percent(failed) + " of connections fail: " + t.cause()
		}
	}
	healthy, hosts, idle := t.hosts.GetHealthy(), t.hosts.GetTotal(), t.requests()+connected == 0
	broken := ratio(t.sum(ProtocolErrors), t.requests())
	switch failed := ratio(t.sum(ConnectFailures), t.sum(Connections)); {
	case idle && healthy == 0 && hosts > 0:
		return wire.TrafficFailing, "no healthy hosts"
	case healthy == 0 && hosts == 1:
		return wire.TrafficDegraded, "the only host is unhealthy"
	case healthy < hosts:
		return wire.TrafficDegraded, fmt.Sprintf("%d of %d hosts unhealthy", hosts-healthy, hosts)
	case failed >= degradedShare && t.certificateProblem() != "":
		return wire.TrafficDegraded, percent(failed) + " of connection attempts fail: " + t.certificateProblem()
	case failed >= degradedShare:
		return wire.TrafficDegraded, percent(failed) + " of connection attempts fail"
	case broken >= degradedShare:
		return wire.TrafficDegraded, percent(broken) + " of responses are cut off or invalid"
	case t.responses() == 0 && t.sum(Attempts, Cancelled, HTTP1Connections) > 0:
		return wire.TrafficIdle, "no responses yet"
	case idle:
		return wire.TrafficIdle, ""
	}
	return wire.TrafficHealthy, ""
}

// cause names the most frequent reason for a cluster's errors.
func (t *total) cause() string {
	most, text := t.sum(Responses5xx)/2, "returned by the backend"
	for _, c := range []struct {
		n    float64
		text string
	}{
		{t.sum(NoHealthyUpstream), "no healthy upstream"},
		{t.sum(ConnectFailures, ConnectAttemptsExceeded), cmp.Or(t.certificateProblem(), "cannot connect")},
		{t.sum(Timeouts, PerTryTimeouts), "timeouts"},
		{t.sum(ProtocolErrors), "invalid responses"},
		{t.sum(StreamResets, ConnectionResets), "reset by the backend"},
		{t.sum(PendingOverflows, ActiveOverflows, ConnectionOverflows), "circuit breaker open"},
	} {
		if c.n > most {
			most, text = c.n, c.text
		}
	}
	return text
}

// certificateProblem returns why most failed connections fail, if that is the backend's certificate.
func (t *total) certificateProblem() string {
	switch half := t.sum(ConnectFailures) / 2; {
	case t.sum(UntrustedCertificates) > half:
		return "the backend's TLS certificate is expired or not trusted"
	case t.sum(MisnamedCertificates) > half:
		return "the backend's TLS certificate is for another name"
	}
	return ""
}

const missingCluster = ": a route's cluster does not exist"

func (t *total) listenerHealth() (health, reason string) {
	cause := ""
	if t.sum(NoCluster) > t.sum(Responses5xx)/2 {
		cause = missingCluster
	}
	if health, reason = t.requestHealth(cause); reason != "" {
		return health, reason
	}
	// Scanners cause some requests without a route on any public listener.
	switch unrouted := ratio(t.sum(NoRoute), t.requests()); {
	case t.sum(NoCluster) > 0: // no cluster's row shows these, and busy routes must not hide them
		return wire.TrafficDegraded, percent(ratio(t.sum(NoCluster), t.requests())) + " of requests fail" + missingCluster
	case unrouted >= failingShare:
		return wire.TrafficDegraded, percent(unrouted) + " of requests match no route"
	case t.responses() > 0:
		return wire.TrafficHealthy, ""
	case t.sum(Connections) > 0 && t.sum(ExtraAttempts) == 0: // port probes, or failed TLS handshakes
		return wire.TrafficIdle, "connections, but no responses"
	}
	return wire.TrafficIdle, ""
}

func (t *total) tcpListenerHealth() (health, reason string) {
	switch failed := ratio(t.sum(NoCluster), t.sum(Connections)); {
	case failed > 0:
		return healthOf(max(failed, degradedShare)), percent(failed) + " of connections fail" + missingCluster
	case t.sum(Connections) == 0:
		return wire.TrafficIdle, ""
	}
	return wire.TrafficHealthy, ""
}

// udpListenerHealth takes only replies as evidence: datagrams to a dead backend vanish without an error.
func (t *total) udpListenerHealth() (health, reason string) {
	switch {
	case t.sum(Responses2xx) > 0:
		return wire.TrafficHealthy, ""
	case t.sum(Attempts, Connections) > 0:
		return wire.TrafficNoData, "datagrams arrive, but no backend has replied"
	}
	return wire.TrafficIdle, ""
}

// withFailingProxies amends a verdict, because the sum over a large fleet hides a broken proxy.
func (t *total) withFailingProxies(health, reason string) (string, string) {
	if t.failingProxies == 0 || health == wire.TrafficFailing {
		return health, reason
	}
	where := "most requests fail on proxy " + t.failingProxy
	if t.failingProxies > 1 {
		where += fmt.Sprintf(" and %d more", t.failingProxies-1)
	}
	if reason != "" {
		where = reason + "; " + where
	}
	return wire.TrafficDegraded, where
}

func severity(health string) int {
	return slices.Index([]string{wire.TrafficIdle, wire.TrafficHealthy, wire.TrafficDegraded, wire.TrafficFailing}, health)
}

// worstFirst orders by health, then by failed requests, then by load.
func worstFirst(a, b *wire.TrafficStats) int {
	failed := func(x *wire.TrafficStats) float64 {
		return x.RequestsPerSecond*x.ErrorPercent/100 + x.UnansweredPerSecond
	}
	return cmp.Or(
		cmp.Compare(severity(b.Health), severity(a.Health)),
		cmp.Compare(failed(b), failed(a)),
		cmp.Compare(b.RequestsPerSecond, a.RequestsPerSecond),
		cmp.Compare(b.ConnectionsPerSecond, a.ConnectionsPerSecond),
		b.LastErrorAt.Compare(a.LastErrorAt),
	)
}

// Summarize sorts the clusters and listeners, worst first, and judges the fleet by the worst of them.
// One failing cluster makes the fleet failing, because a busy healthy cluster must not hide it.
func (f *Fleet) Summarize() wire.TrafficSummary {
	out := wire.TrafficSummary{Health: wire.TrafficIdle, ReportingProxies: f.Reporting, Truncated: f.Truncated}
	// A hung Envoy sends no metrics, so the requests that it loses appear nowhere else.
	if n := len(f.Unresponsive); n > 0 {
		out.Health, out.Reason = wire.TrafficDegraded, "Envoy does not respond on "+f.Unresponsive[0]
		if n > 1 {
			out.Reason += fmt.Sprintf(" and %d more", n-1)
		}
	} else if f.Reporting == 0 {
		out.Health = wire.TrafficNoData
		return out
	}
	slices.SortFunc(f.Clusters, func(a, b wire.ClusterTraffic) int {
		return cmp.Or(worstFirst(&a.TrafficStats, &b.TrafficStats), cmp.Compare(a.Name, b.Name))
	})
	slices.SortFunc(f.Listeners, func(a, b wire.ListenerTraffic) int {
		return cmp.Or(worstFirst(&a.TrafficStats, &b.TrafficStats), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Protocol, b.Protocol))
	})
	// Without a problem, the reason points out what may be one.
	var remark string
	consider := func(kind, name string, x *wire.TrafficStats) {
		if severity(x.Health) > severity(out.Health) {
			if out.Health = x.Health; x.Reason != "" {
				out.Reason = kind + " " + name + ": " + x.Reason
			}
		}
		switch {
		case x.Health != wire.TrafficIdle || remark != "":
		case x.Reason != "":
			remark = kind + " " + name + ": " + x.Reason
		case !x.LastErrorAt.IsZero():
			remark = kind + " " + name + ": idle, last error at " + x.LastErrorAt.Format(time.RFC3339)
		}
	}
	for _, c := range f.Clusters {
		if generated.IsCollector(c.Name) { // no client waits for it
			if severity(c.Health) > severity(wire.TrafficHealthy) {
				remark = "logs or traces may not reach the OTLP collector " + c.Name + ": " + c.Reason
			}
			continue
		}
		consider("cluster", c.Name, &c.TrafficStats)
		switch c.Health {
		case wire.TrafficFailing:
			out.FailingClusters++
		case wire.TrafficDegraded:
			out.DegradedClusters++
		}
	}
	var requests, failed float64
	for _, l := range f.Listeners {
		consider("listener", l.Name, &l.TrafficStats)
		requests, failed = requests+l.RequestsPerSecond, failed+l.RequestsPerSecond*l.ErrorPercent/100
	}
	out.Reason = cmp.Or(out.Reason, remark)
	out.RequestsPerSecond, out.ErrorPercent = round(requests), round(100*ratio(failed, requests))
	return out
}
