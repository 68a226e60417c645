package sitelist

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// metricsGrace is how long proxies may take to report to another node after theirs has stopped.
const metricsGrace = time.Minute

// Judge decides which of a fleet's sites are down. It does no I/O, and is not safe for concurrent use.
type Judge struct {
	alarms       Alarms
	suspects     map[string][]*suspect               // by site
	incidents    map[string][]*trafficpb.Incident    // by site
	deadBackends map[string]*trafficpb.ProbedBackend // by cluster
	// last is nil at first, unless it is inherited.
	last *trafficpb.Judgement
	// silentSince is zero while a proxy sends metrics, or the fleet has no sites.
	silentSince time.Time

	// batch has the suspects whose probe is running. It began at probedAt.
	batch    []*suspect
	probedAt time.Time
	// yieldingSince is when probes began to wait for the current delivery.
	yieldingSince time.Time
}

// NewJudge returns a Judge that continues from another one's judgement, which may be nil.
func NewJudge(inherited *trafficpb.Judgement) *Judge {
	j := &Judge{last: inherited, suspects: map[string][]*suspect{}, probedAt: time.Unix(0, inherited.GetProbedAt())}
	if since := inherited.GetSilentSince(); since != 0 {
		j.silentSince = time.Unix(0, since)
	}
	j.alarms.inherit(inherited.GetOutages())
	for _, s := range inherited.GetSuspects() {
		j.suspects[s.Site] = append(j.suspects[s.Site], &suspect{Suspect: proto.CloneOf(s)})
	}
	j.incidents = map[string][]*trafficpb.Incident{}
	for _, x := range inherited.GetIncidents() {
		j.incidents[x.Site] = append(j.incidents[x.Site], proto.CloneOf(x))
	}
	j.deadBackends = map[string]*trafficpb.ProbedBackend{}
	j.RecordBackends(inherited.GetDeadBackends())
	return j
}

// Update takes in the current traffic of a fleet.
func (j *Judge) Update(l *Live, f *fsmpb.Fleet, list *explain.SiteList) {
	j.silentSince = cmp.Or(j.silentSince, l.Now)
	if l.Routes.Reporting > 0 || len(list.Sites) == 0 {
		j.silentSince = time.Time{}
	}
	if !l.RollingOut {
		j.yieldingSince = time.Time{}
	}
	next := &trafficpb.Judgement{
		Fleet: f.GetName(), CreatedIndex: f.GetCreatedIndex(), Sites: uint32(len(list.Sites)), Streams: uint32(len(list.Streams)),
		Unchecked: j.whyUnchecked(l, list), DeadBackends: j.updateDeadBackends(l),
	}
	alarmed := j.alarms.Update(l, list.Sites)
	suspects, incidents := j.suspects, j.incidents
	j.suspects = map[string][]*suspect{}
	j.incidents = map[string][]*trafficpb.Incident{}
	// Most fleets have nothing but their sites' own requests to judge, so an idle site needs no work.
	findings := len(alarmed) + len(suspects) + len(incidents) + len(j.alarms.excused) + len(j.deadBackends) + len(j.last.GetOutages())
	calm := findings == 0 && len(l.Listeners.byName) == 0 && !l.Routes.HasClusters()
	for _, site := range list.Sites {
		down := false
		if !calm || !l.isIdle(site) || j.alarms.degraded[site.Host] != "" {
			if f.GetSettings().GetProbe() != fsmpb.FleetSettings_PROBE_OFF {
				if own := l.updateSuspects(site, suspects[site.Host]); own != nil {
					j.suspects[site.Host] = own
				}
			}
			_, isAlarmed := slices.BinarySearch(alarmed, site.Host)
			down = j.addSite(next, l, site, incidents[site.Host], isAlarmed)
		}
		if !down && !l.isMeasured(site) {
			next.Unmeasured++
		}
	}
	slices.Sort(l.watched)
	next.Watch = &trafficpb.Watch{Clusters: slices.Compact(l.watched)}
	j.last = next
}

// addSite adds a site's incidents to a judgement, and its outage or note.
func (j *Judge) addSite(next *trafficpb.Judgement, l *Live, site *explain.Site, earlier []*trafficpb.Incident, isAlarmed bool) (down bool) {
	hasFailures := len(earlier) > 0 || l.hasErrors(site) || l.hasTroubledCluster(site)
	troubled := hasFailures && !site.Maintenance
	if troubled {
		j.incidents[site.Host] = l.updateIncidents(site, earlier)
		next.Incidents = append(next.Incidents, j.incidents[site.Host]...)
	}
	if o := j.outage(l, site, isAlarmed); o != nil {
		next.Outages = append(next.Outages, o)
		return true
	}
	if note := j.note(l, site, troubled); note != nil {
		next.Notes = append(next.Notes, note)
	}
	return false
}

func (j *Judge) awaitsMetrics(now time.Time) bool {
	return !j.silentSince.IsZero() && now.Sub(j.silentSince) < metricsGrace
}

func (j *Judge) whyUnchecked(l *Live, list *explain.SiteList) string {
	switch {
	case list.Truncated:
		return "the configuration is too large to find all sites"
	case len(list.Sites) == 0:
	case l.Routes.Truncated:
		return truncated
	case l.Missing > 0 && l.Routes.Reporting == 0 && !j.awaitsMetrics(l.Now):
		return "no proxy sends metrics to the nodes that responded"
	}
	return ""
}

// outage returns the most specific cause for which a site is down, or nil.
func (j *Judge) outage(l *Live, site *explain.Site, isAlarmed bool) *trafficpb.Outage {
	f := l.listenerFault(site)
	if isAlarmed && f.health != wire.TrafficFailing {
		f = l.fault(site)
	}
	suspects := j.suspects[site.Host]
	down := slices.IndexFunc(suspects, func(s *suspect) bool { return isDown(s.Suspect) })
	incident := slices.IndexFunc(j.incidents[site.Host], isConfirmed)
	previous := outageOf(j.last, site.Host)
	since := l.Now.UnixNano()
	switch {
	case f.health == wire.TrafficFailing:
	case down >= 0:
		s := suspects[down]
		f, since = fault{reason: s.Cause}, s.Since
		if len(s.routes) < len(site.Rules) {
			f.reason = s.Rule + ": " + s.Cause
		}
	case incident >= 0:
		x := j.incidents[site.Host][incident]
		f, since = fault{reason: describeIncident(site, x)}, x.Since
	case isAlarmed:
		f = fault{reason: j.alarms.raised(site.Host).GetReason()}
	case previous != nil && Origin(previous.Origin) == FromRequests && !site.Maintenance && j.awaitsMetrics(l.Now):
		return previous // only metrics show unhealthy endpoints
	default:
		return nil
	}
	return &trafficpb.Outage{
		Site: site.Host, Cause: f.reason, Origin: uint32(f.origin), Since: cmp.Or(previous.GetSince(), since),
		Alarm: j.alarms.raised(site.Host),
	}
}

// Judgement returns the result of the last Update, and what another Judge needs to continue.
func (j *Judge) Judgement() *trafficpb.Judgement {
	out := proto.CloneOf(j.last)
	out.ProbedAt = j.probedAt.UnixNano()
	if !j.silentSince.IsZero() {
		out.SilentSince = j.silentSince.UnixNano()
	}
	for _, host := range slices.Sorted(maps.Keys(j.suspects)) {
		for _, s := range j.suspects[host] {
			out.Suspects = append(out.Suspects, proto.CloneOf(s.Suspect))
		}
	}
	return out
}
