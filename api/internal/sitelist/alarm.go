package sitelist

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// alarmErrors must arrive in at least alarmReports before traffic raises an alarm.
	alarmErrors, alarmReports = 10 - half, 2
	// missedSuccesses is the number of a site's usual successes that must be overdue.
	missedSuccesses = 10
)

// Alarms decides which of a fleet's sites somebody must be told about. That needs more evidence than
// their health, because strangers can add errors at will. The zero value is ready for use.
type Alarms struct {
	slot  int64             // of the timelines; 0 before the first update
	sites map[string]*alarm // only those that have had requests
	// excused has the reasons of the sites that are failing without being down.
	excused map[string]string
	// degraded has the reasons of the sites that are degraded whatever their traffic.
	degraded map[string]string
}

// alarm outlasts the nodes' history, so that only a success ends an outage.
type alarm struct {
	// seen never decreases, so that the requests of a node that was missing do not count again.
	seen      traffic.Timeline
	succeeded bool
	// overdue is when the lack of further successes stops being chance. It is zero if they were too rare.
	overdue time.Time
	// errors and reports count from the last success.
	errors  float64
	reports int
	raised  bool
	// cause is nil unless the alarm is raised.
	cause *alarmCause
}

type alarmCause struct {
	// reason is that of the latest errors.
	reason string
	// repaired has the keys of the rules with errors. A value is true once a probe has shown that
	// the rule's backend is back.
	repaired map[string]bool
}

func (c *alarmCause) isBroken(rule string) bool {
	repaired, hadErrors := c.repaired[rule]
	return hadErrors && !repaired
}

// inherit takes over the raised alarms of another leader.
func (a *Alarms) inherit(outages []*trafficpb.Outage) {
	a.sites = map[string]*alarm{}
	for _, o := range outages {
		if o.Alarm == nil {
			continue
		}
		cause := &alarmCause{reason: o.Alarm.Reason, repaired: map[string]bool{}}
		if o.Alarm.Rule != "" {
			cause.repaired[o.Alarm.Rule] = false
		}
		for _, key := range o.Alarm.MoreRules {
			cause.repaired[key] = false
		}
		a.sites[o.Site] = &alarm{raised: true, succeeded: true, cause: cause}
	}
}

// raised returns the alarm that a site's errors have raised, or nil.
func (a *Alarms) raised(host string) *trafficpb.Alarm {
	x := a.sites[host]
	if x == nil || !x.raised {
		return nil
	}
	out := &trafficpb.Alarm{Reason: x.cause.reason}
	keys := slices.Sorted(maps.Keys(x.cause.repaired))
	if broken := slices.DeleteFunc(keys, func(key string) bool { return x.cause.repaired[key] }); len(broken) > 0 {
		out.Rule, out.MoreRules = broken[0], broken[1:]
	}
	return out
}

// noteProbe lets a site's alarm end without waiting for a visitor's success.
func (a *Alarms) noteProbe(host, rule string, repaired bool) {
	if x := a.sites[host]; x != nil && x.raised {
		if _, hadErrors := x.cause.repaired[rule]; hadErrors {
			x.cause.repaired[rule] = repaired
		}
	}
}

// Update takes in the current traffic, and returns the hosts of the sites that are down.
func (a *Alarms) Update(l *Live, sites []*explain.Site) (down []string) {
	slot, next := traffic.TimelineSlot(l.Now), make(map[string]*alarm, len(a.sites))
	a.excused = map[string]string{}
	a.degraded = map[string]string{}
	for _, site := range sites {
		f := l.fault(site)
		if f.health == wire.TrafficDegraded {
			a.degraded[site.Host] = f.reason
		}
		if a.sites[site.Host] == nil && l.isIdle(site) {
			if f.pending {
				a.excused[site.Host] = f.reason
			} else if f.health == wire.TrafficFailing {
				down = append(down, site.Host)
			}
			continue
		}
		shift := int(slot - a.slot)
		var x alarm
		if old := a.sites[site.Host]; old != nil {
			x = *old
		}
		t := l.trend(site, site.Statistics)
		if a.slot == 0 && x.raised { // the successes before an inherited alarm must not end it
			last := l.Routes.LastReports(site.Statistics)
			x.raised = last.Success <= last.Error
			x.seen = t.Timeline
			shift = 0
		}
		if a.slot == 0 && t.Succeeded && t.failing { // a new leader inherits the outage
			x.overdue = l.Now
		}
		x.update(&t, shift, l.Now)
		x.updateCause(l, site, &t)
		if len(site.Statistics) == 0 && !t.failing { // such as a maintenance page, which has no successes
			x.raised, x.cause = false, nil
		}
		if site.Maintenance { // the earlier errors must not count when it ends
			x = alarm{seen: x.seen, succeeded: x.succeeded}
		}
		if x != (alarm{}) {
			next[site.Host] = new(x)
		}
		// In panic mode, Envoy uses unhealthy endpoints. A new site waits for its certificate.
		excused := f.backend && t.Latest.Successes > 0 || f.pending && !x.succeeded
		if x.raised || f.health == wire.TrafficFailing && !excused {
			down = append(down, site.Host)
		} else if f.health == wire.TrafficFailing {
			a.excused[site.Host] = f.reason
		}
	}
	a.slot, a.sites = slot, next
	return down
}

// update takes in a trend that is some slots newer than the last.
func (x *alarm) update(t *trend, shift int, now time.Time) {
	var added traffic.Outcomes
	before, successes, busy := x.seen, 0., time.Duration(0)
	for i, o := range t.Timeline {
		var old traffic.Outcomes
		if j := i - shift; j >= 0 && j < len(before) {
			old = before[j]
		}
		x.seen[i] = traffic.Outcomes{Successes: max(o.Successes, old.Successes), Errors: max(o.Errors, old.Errors)}
		added.Add(traffic.Outcomes{Successes: x.seen[i].Successes - old.Successes, Errors: x.seen[i].Errors - old.Errors})
		if o.Successes > 0 {
			successes, busy = successes+o.Successes, busy+traffic.MinWindow
		}
	}
	unreachable := t.failing && t.log.Recent.Unreachable()
	if added.Successes >= half {
		x.succeeded, x.overdue = true, time.Time{}
		if successes >= missedSuccesses-half {
			x.overdue = now.Add(time.Duration(float64(busy) * missedSuccesses / successes))
		}
		if !unreachable || added.Errors < added.Successes {
			x.errors, x.reports, x.raised = 0, 0, false
			return
		}
	}
	if added.Errors < half {
		return
	}
	x.errors, x.reports = x.errors+added.Errors, x.reports+1
	// Strangers can neither take a backend off the network nor stop other visitors' successes.
	stopped := !now.Before(x.overdue) && now.Sub(x.overdue) < traffic.MaxWindow
	proven := stopped || unreachable && (t.Succeeded || x.succeeded)
	x.raised = x.raised || proven && t.failing && x.errors >= alarmErrors && x.reports >= alarmReports
}

// updateCause describes a raised alarm, and ends it once all rules with errors are repaired or removed.
func (x *alarm) updateCause(l *Live, site *explain.Site, t *trend) {
	if !x.raised {
		x.cause = nil
		return
	}
	if x.cause == nil {
		x.cause = &alarmCause{repaired: map[string]bool{}}
	}
	c := x.cause
	c.reason = cmp.Or(l.qualifyRefusal(site, t.log.Recent.Reason, t.log.Recent), c.reason, "5xx responses")
	c.addRules(l, site)
	anyBroken := slices.ContainsFunc(site.Rules, func(r *wire.SiteRule) bool { return c.isBroken(ruleKey(r)) })
	stillFails := t.Latest.Errors > 0 || t.log.Timeline[0].Errors+t.log.Timeline[1].Errors > 0
	if len(c.repaired) > 0 && !anyBroken && !stillFails {
		x.errors, x.reports = 0, 0
		x.raised, x.cause = false, nil
	}
}

// addRules adds the rules with recent errors. At first, it looks back to the site's last success.
func (c *alarmCause) addRules(l *Live, site *explain.Site) {
	isNew := len(c.repaired) == 0
	lastSuccess := l.Routes.LastReports(site.Statistics).Success
	for _, r := range rulesOf(site) {
		if _, known := c.repaired[r.key]; known {
			continue
		}
		t := l.trend(site, r.statistics, r.names...)
		failedEarlier := isNew && l.Routes.LastReports(r.statistics).Error > lastSuccess
		if failedEarlier || t.Timeline[0].Errors+t.Timeline[1].Errors > 0 {
			c.repaired[r.key] = false
		}
	}
}
