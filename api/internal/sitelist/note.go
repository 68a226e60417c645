package sitelist

import (
	"cmp"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// note returns the most specific failure of a site that is not down, or nil. Its text has no figures,
// because the leader sends each change of a judgement to all nodes.
func (j *Judge) note(l *Live, site *explain.Site, troubled bool) *trafficpb.Note {
	note := func(kind ProblemKind, cause string) *trafficpb.Note {
		return &trafficpb.Note{Site: site.Host, Kind: uint32(kind), Cause: cause}
	}
	if b := j.deadBackendOf(l, site); b != nil {
		return note(BackendUnreachable, describeDeadBackend(b.Failure))
	}
	if reason := j.alarms.excused[site.Host]; reason != "" {
		return note(SiteErrors, reason)
	}
	for _, s := range j.suspects[site.Host] {
		if mayBeSlow(s.Suspect) {
			return note(SiteSlow, describeSlow(s.Suspect))
		}
	}
	if troubled {
		if kind, cause := l.notableErrors(site); cause != "" {
			return note(kind, cause)
		}
	}
	if reason := j.whyDegraded(l, site); reason != "" {
		return note(SiteDegraded, "the site is degraded: "+reason)
	}
	return nil
}

// whyDegraded returns the reason for which a site's health is degraded, or "".
func (j *Judge) whyDegraded(l *Live, site *explain.Site) string {
	if reason := j.alarms.degraded[site.Host]; reason != "" {
		return reason
	}
	if f := cmp.Or(l.listenerFault(site), l.redirectFault(site)); f.health == wire.TrafficDegraded {
		return f.reason
	}
	if site.Maintenance || l.isIdle(site) {
		return ""
	}
	if row := l.figures(site, site.Statistics, l.Log.Sites[site.Host]); row.Health == wire.TrafficDegraded {
		return row.Reason
	}
	return ""
}

// notableErrors describes the errors of a site or of its first rule with many. The cause may be empty.
func (l *Live) notableErrors(site *explain.Site) (ProblemKind, string) {
	if cause := describeErrors(l.figures(site, site.Statistics, l.Log.Sites[site.Host])); cause != "" {
		return SiteErrors, cause
	}
	for _, r := range site.Rules {
		row := l.Rule(site, r.Name, r.Metrics)
		if cause := describeErrors(row); cause != "" {
			return SiteErrors, ruleKey(r) + ": " + cause
		}
		if row.Health != wire.TrafficNoData && len(r.Clusters) == 1 {
			continue // any errors of the cluster are those of other rules
		}
		for _, cluster := range r.Clusters {
			use := l.clusterUse(cluster)
			if cause := use.NotableErrors(); cause != "" && use.Complete {
				return BackendErrors, "many recent requests to " + backendName(cluster) + " got errors: " + cause
			}
		}
	}
	return 0, ""
}

func describeErrors(row wire.SiteTraffic) string {
	notable := row.ErrorPercent != nil && *row.ErrorPercent >= 100*traffic.NotableShare
	if !notable && row.Health != wire.TrafficFailing {
		return ""
	}
	return "many recent requests failed: " + cmp.Or(row.Reason, "5xx responses")
}

// isMeasured reports whether a site's row would show its failed requests.
func (l *Live) isMeasured(site *explain.Site) bool {
	return site.Maintenance || l.Routes.Reporting > 0 && len(site.Statistics) > 0
}
