package sitelist

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// This file shows the leader's judgement in the rows of sites and rules.

// outageOf returns nil if a site is not down in a judgement, which may be nil.
func outageOf(j *trafficpb.Judgement, host string) *trafficpb.Outage {
	compare := func(o *trafficpb.Outage, host string) int { return cmp.Compare(o.Site, host) }
	if i, found := slices.BinarySearchFunc(j.GetOutages(), host, compare); found {
		return j.Outages[i]
	}
	return nil
}

// ofSite returns a site's part of a list that is sorted by site.
func ofSite[T interface{ GetSite() string }](all []T, host string) []T {
	start, _ := slices.BinarySearchFunc(all, host, func(x T, host string) int { return cmp.Compare(x.GetSite(), host) })
	end := start
	for end < len(all) && all[end].GetSite() == host {
		end++
	}
	return all[start:end]
}

// amend adds the fault's reason to a row, and corrects a health that shows no trouble. Any other health
// describes the window's requests, and stays.
func (f fault) amend(x *wire.SiteTraffic) {
	switch x.Health {
	case wire.TrafficHealthy, wire.TrafficIdle:
		x.Health = f.worsen(x.Health)
	case wire.TrafficNoData:
		if f.health != "" && x.LoggedFailures == 0 {
			x.Reason = "" // advice about metrics would distract
		}
	}
	AddReason(x, f.reason)
}

// amendProven is like amend, for an incident. That is data, even if the row has no figures.
func (f fault) amendProven(x *wire.SiteTraffic) {
	if x.Health == wire.TrafficNoData {
		f.addTo(x)
	} else {
		f.amend(x)
	}
}

// AddReason appends a text, which may be empty, to the reason of a row that lacks it.
func AddReason(x *wire.SiteTraffic, text string) {
	if !strings.Contains(x.Reason, text) {
		x.Reason = strings.TrimPrefix(x.Reason+"; "+text, "; ")
	}
}

// amendSite adds the problems that neither a site's figures nor its configuration show.
func (l *Live) amendSite(site *explain.Site, x *wire.SiteTraffic) {
	cmp.Or(l.listenerFault(site), l.redirectFault(site)).amend(x)
	if !site.Maintenance {
		f := l.judgedFault(site)
		if slices.ContainsFunc(ofSite(l.Judgement.GetIncidents(), site.Host), isConfirmed) {
			f.amendProven(x)
		} else {
			f.amend(x)
		}
	}
	AddReason(x, l.ProxiesGone)
}

func (l *Live) judgedFault(site *explain.Site) fault {
	o := outageOf(l.Judgement, site.Host)
	switch {
	case o == nil && slices.ContainsFunc(ofSite(l.Judgement.GetSuspects(), site.Host), isUnverifiable):
		return fault{reason: unverifiable}
	case o == nil, Origin(o.Origin) != FromRequests: // the state shows the other origins without a delay
		return fault{}
	case l.Routes.LastReports(site.Statistics).Success > o.Since: // another rule works
		return fault{health: wire.TrafficDegraded, reason: o.Cause}
	}
	return fault{health: wire.TrafficFailing, reason: o.Cause}
}

// amendRule adds the incidents and failed probes of a rule.
func (l *Live) amendRule(site *explain.Site, r *wire.SiteRule) {
	for _, x := range ofSite(l.Judgement.GetIncidents(), site.Host) {
		if isConfirmed(x) && x.Rule == ruleKey(r) {
			fault{health: wire.TrafficFailing, reason: x.Cause}.amendProven(&r.Traffic)
			break
		}
	}
	for _, s := range ofSite(l.Judgement.GetSuspects(), site.Host) {
		if isDown(s) && s.Rule == ruleKey(r) {
			fault{health: wire.TrafficFailing, reason: s.Cause}.amend(&r.Traffic)
		}
	}
}
