package sitelist

import (
	"cmp"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// One success ends an alarm or a suspicion. An incident covers the outages during which some requests
// or probes still succeed. It needs evidence that strangers cannot produce: other visitors' successes
// have disappeared, or the proxies cannot reach something. All of its state is in the Judgement.

const (
	// minUnconnected is the number of a minute's requests that must have failed to get a connection.
	minUnconnected = 5 - half
	// recoveryTime is how long a recovery must last, so that a lucky request leaves no gap in an outage.
	recoveryTime = 10 * time.Second
)

type incidentKey struct {
	rule, cluster string
	kind          trafficpb.Incident_Kind
}

func isConfirmed(x *trafficpb.Incident) bool { return x.Cause != "" }

// updateIncidents returns the incidents of a site, with the most specific ones of each rule first.
func (l *Live) updateIncidents(site *explain.Site, before []*trafficpb.Incident) (after []*trafficpb.Incident) {
	known := map[incidentKey]*trafficpb.Incident{}
	for _, x := range before {
		known[incidentKey{x.Rule, x.Cluster, x.Kind}] = x
	}
	for _, r := range rulesOf(site) {
		// lasts updates an incident, which may be new, and reports whether to keep it.
		check := func(kind trafficpb.Incident_Kind, cluster string, lasts func(*trafficpb.Incident, *explain.Site, *rule) bool) {
			x := known[incidentKey{r.key, cluster, kind}]
			if x == nil {
				x = &trafficpb.Incident{Site: site.Host, Rule: r.key, Kind: kind, Cluster: cluster, Since: l.Now.UnixNano()}
			}
			if lasts(x, site, r) {
				after = append(after, x)
			}
		}
		for _, cluster := range r.clusters() {
			check(trafficpb.Incident_NO_CLUSTER, cluster, l.lacksCluster)
			check(trafficpb.Incident_NO_CONNECTION, cluster, l.cannotConnect)
		}
		check(trafficpb.Incident_NO_KEYS, "", l.lacksKeys)
		check(trafficpb.Incident_COLLAPSE, "", l.hasCollapsed)
	}
	return after
}

// hasErrors reports whether any of a site's requests in the window has had an error.
func (l *Live) hasErrors(site *explain.Site) bool {
	log := l.Log.Sites[site.Host]
	return log != nil && log.TopError.Count > 0 || l.isRecent(l.Routes.LastReports(site.Statistics).Error)
}

// hasTroubledCluster reports whether one of a site's clusters has failures, or may be missing.
func (l *Live) hasTroubledCluster(site *explain.Site) bool {
	if !l.Routes.HasClusters() {
		return false
	}
	return slices.ContainsFunc(site.Clusters, func(cluster string) bool {
		return l.clusterUse(cluster).Troubled || l.countsNoCluster(site) && !l.hasCluster(cluster)
	})
}

func (l *Live) hasCluster(name string) bool {
	_, found := l.Revision.Resource(fsm.TypeCluster, name)
	return found
}

func (l *Live) countsNoCluster(site *explain.Site) bool {
	return slices.ContainsFunc(site.ListenerStatistics, func(name string) bool { return slices.Contains(l.Routes.NoCluster, name) })
}

// clusterStatistics returns the names under which Envoy counts a cluster's traffic. With a standby, the
// cluster has the responses, and its member has the connections.
func (l *Live) clusterStatistics(cluster string) []string {
	names := slices.Compact([]string{cluster, l.servingCluster(cluster)})
	for i, name := range names {
		res, _ := l.Revision.Resource(fsm.TypeCluster, name)
		names[i] = l.StatName(name, res.GetBody())
	}
	return names
}

func (l *Live) clusterUse(cluster string) traffic.ClusterUse {
	return l.Routes.ClusterUse(l.clusterStatistics(cluster))
}

// watch makes all nodes return a cluster for the next judgement.
func (l *Live) watch(cluster string) { l.watched = append(l.watched, l.clusterStatistics(cluster)...) }

// lacksCluster lasts without further requests, because the configuration shows the repair.
func (l *Live) lacksCluster(x *trafficpb.Incident, site *explain.Site, r *rule) bool {
	hasEvidence := isConfirmed(x) || l.countsNoCluster(site)
	if !hasEvidence || l.hasCluster(x.Cluster) {
		return false
	}
	// The listener's count may be another route's, while this cluster is in the bootstrap.
	l.watch(x.Cluster)
	use := l.clusterUse(x.Cluster)
	serves := len(r.clusters()) == 1 && l.isOngoing(l.Routes.LastReports(r.statistics).Success)
	if use.Exists || serves {
		return false
	}
	if use.Complete {
		x.Cause = "cluster " + x.Cluster + " does not exist"
	}
	return isConfirmed(x)
}

func (l *Live) cannotConnect(x *trafficpb.Incident, site *explain.Site, r *rule) bool {
	use := l.clusterUse(x.Cluster)
	if use.Troubled || isConfirmed(x) {
		l.watch(x.Cluster)
	}
	x.FailedAt = max(x.FailedAt, use.FailedAt)
	failed, share := use.Unconnected()
	mostlyFails := use.Complete && failed >= minUnconnected && share >= half
	if mostlyFails && l.isOngoing(x.FailedAt) {
		x.Cause = "the proxies cannot connect to " + backendName(l.servingCluster(x.Cluster))
		detail := use.ConnectionProblem()
		if logged := l.Log.Trend(site.Host, r.names...).Recent; logged.Unreachable() {
			detail = cmp.Or(detail, l.qualifyRefusal(site, logged.Reason, logged))
		}
		if detail != "" {
			x.Cause += ": " + detail
		}
	}
	mostlyWorks := l.isOngoing(use.ConnectedAt) && share < traffic.NotableShare
	return isConfirmed(x) && !mostlyWorks && l.stillFails(x, use.ConnectedAt, l.Routes.Interval+metricsGrace)
}

func (l *Live) lacksKeys(x *trafficpb.Incident, site *explain.Site, r *rule) bool {
	names := r.names
	if slices.ContainsFunc(names, explain.IsUnnamed) {
		names = append(slices.Clip(names), "")
	}
	noKeys, invalid := l.Log.LastJWTFailures(site.Host, names)
	x.FailedAt = max(x.FailedAt, noKeys)
	if l.isOngoing(x.FailedAt) {
		x.Cause = requestlog.ReasonNoKeys
	}
	// Probes have no token, so only visitors show this outage. A quiet rule's visitors are minutes apart.
	maxPause := traffic.MaxWindow
	hidesSuccesses := len(r.statistics) == 0
	if hidesSuccesses || !slices.Contains(site.Protection, "jwt") {
		maxPause = l.Routes.Interval + metricsGrace
	}
	workedAt := max(invalid, l.Routes.LastReports(r.statistics).Success)
	return isConfirmed(x) && l.stillFails(x, workedAt, maxPause)
}

// isOngoing reports whether an event is so recent that the proxies' next reports may repeat it.
func (l *Live) isOngoing(at int64) bool { return l.age(at) < l.Routes.Interval+recoveryTime }

func (l *Live) age(at int64) time.Duration { return time.Duration(l.Now.UnixNano() - at) }

// stillFails bridges the pauses between failures, and the loss of a node's metrics, unless something has
// worked in the meantime.
func (l *Live) stillFails(x *trafficpb.Incident, workedAt int64, maxPause time.Duration) bool {
	if max(workedAt, x.RepairedAt) > x.FailedAt {
		return l.isOngoing(x.FailedAt)
	}
	return l.age(x.FailedAt) < maxPause
}

// noteRepair lets a rule's alarm and incidents end without waiting for visitors' successes.
func (j *Judge) noteRepair(s *suspect) {
	j.alarms.noteProbe(s.Site, s.Rule, true)
	for _, x := range j.incidents[s.Site] {
		// The working side of a split responds to every probe.
		if x.Rule == s.Rule && (s.Failures > 0 || x.Kind == trafficpb.Incident_COLLAPSE) {
			x.RepairedAt = s.ProbedAt
		}
	}
}

// describeIncident names the rule if the site has others.
func describeIncident(site *explain.Site, x *trafficpb.Incident) string {
	if len(rulesOf(site)) > 1 {
		return x.Rule + ": " + x.Cause
	}
	return x.Cause
}
