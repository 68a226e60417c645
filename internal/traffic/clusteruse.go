package traffic

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// NotableShare is the share of failed requests or connections from which ecpctl status lists a note.
const NotableShare = .25 - 1e-6

// ClusterUse says whether the proxies can use a cluster. It needs no route statistics.
type ClusterUse struct {
	// Complete is set if all nodes have returned the cluster. Otherwise, the figures lack the proxies
	// on which it works, and the next query must watch it.
	Complete bool
	// Exists is set if some proxy has the cluster.
	Exists bool
	// Troubled is set if a node has seen recent connection failures, or a notable share of errors.
	Troubled bool
	// FailedAt and ConnectedAt are the arrivals of the last reports with a failed connection, and with
	// a request that got one, in nanoseconds since the Unix epoch.
	FailedAt, ConnectedAt int64

	minute, history total
}

// addClusterUse adds the troubled and the watched clusters to an answer that has its trends.
func (f *fleet) addClusterUse(out *trafficpb.Fleet, watched []string, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lag := time.Duration(out.LagSeconds * float64(time.Second))
	minute := f.window(min(time.Minute+lag, MaxWindow), now)
	history := f.window(MaxWindow, now)
	justUnreachable := func(r *row) bool { return now.UnixNano()-r.lastUnreachable < int64(time.Minute+lag) }
	describe := func(r *row) *trafficpb.ClusterUse {
		if r == nil {
			return &trafficpb.ClusterUse{}
		}
		recent, all := minute.sum(r), history.sum(r)
		return &trafficpb.ClusterUse{
			Minute: recent.counters[:], History: all.counters[:], FailedAt: r.lastUnreachable, ConnectedAt: r.lastConnected,
			Exists:   now.Before(r.hostsUntil) || out.Unhealthy[r.name] != nil,
			Troubled: justUnreachable(r) || max(recent.errorShare(), all.errorShare()) >= NotableShare,
		}
	}
	out.Clusters = map[string]*trafficpb.ClusterUse{}
	if now.Sub(f.lastError) < MaxWindow {
		for name, r := range f.rows[Cluster] {
			if r.lastError.Before(history.firstFrom) {
				continue
			}
			if use := describe(r); use.Troubled {
				out.Clusters[name] = use
			}
		}
		for name, r := range f.rows[HTTPListener] {
			if justUnreachable(r) {
				out.NoCluster = append(out.NoCluster, name)
			}
		}
	}
	for _, name := range watched {
		if out.Clusters[name] == nil {
			out.Clusters[name] = describe(f.rows[Cluster][name])
		}
	}
}

func (w *window) sum(r *row) (out amounts) {
	if r.history != nil {
		for x, weight := range w.slots(r.history) {
			out.add(x, weight)
		}
	}
	return out
}

func (a *amounts) errorShare() float64 {
	return ratio(max(a.sum(Responses5xx), a.sum(GRPCErrors)), a.requests())
}

// HasClusters reports whether any cluster is troubled, watched or missing.
func (r *Routes) HasClusters() bool {
	if len(r.NoCluster) > 0 {
		return true
	}
	return slices.ContainsFunc(r.clusters, func(node map[string]*trafficpb.ClusterUse) bool { return len(node) > 0 })
}

// ClusterUse sums the clusters with some statistics names.
func (r *Routes) ClusterUse(names []string) ClusterUse {
	out := ClusterUse{Complete: len(r.clusters) > 0}
	for _, node := range r.clusters {
		for _, name := range names {
			share := node[name]
			if share == nil {
				out.Complete = false
				continue
			}
			out.Exists = out.Exists || share.Exists
			out.Troubled = out.Troubled || share.Troubled
			out.FailedAt = max(out.FailedAt, share.FailedAt)
			out.ConnectedAt = max(out.ConnectedAt, share.ConnectedAt)
			addScaled(out.minute.counters[:], share.Minute, 1)
			addScaled(out.history.counters[:], share.History, 1)
		}
	}
	return out
}

// Unconnected returns the last minute's requests that got no connection, and their share of all.
// Failed connections are no measure of that: a retry can hide one, and with HTTP/2, one fails many requests.
func (u *ClusterUse) Unconnected() (n, share float64) {
	a := &u.minute
	connected := a.sum(Attempts)
	// Anybody can overflow a circuit breaker, or leave while a working backend accepts the connection.
	n = max(0, min(a.sum(Responses5xx), a.responses()-connected)-a.sum(PendingOverflows, ActiveOverflows))
	if connected == 0 || u.FailedAt-u.ConnectedAt >= int64(MinWindow) {
		n += a.sum(Cancelled)
	}
	return n, ratio(n, n+connected)
}

// ConnectionProblem says why connections fail, or returns "" if the statistics do not.
func (u *ClusterUse) ConnectionProblem() string {
	if u.minute.sum(NoHealthyUpstream) > u.minute.sum(ConnectFailures) {
		return "it has no healthy endpoint"
	}
	return u.minute.certificateProblem()
}

// NotableErrors returns the main cause of the errors if they are a notable share of the last minute's
// requests or of the whole history, and otherwise "".
func (u *ClusterUse) NotableErrors() string {
	for _, t := range []*total{&u.minute, &u.history} {
		if t.errorShare() >= NotableShare {
			return t.cause()
		}
	}
	return ""
}
