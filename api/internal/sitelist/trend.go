package sitelist

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// minRecent is the number of recent errors or successes that outweighs the rest of the window.
const minRecent = 5 - half

// minLoopRedirects is the number of redirects in quick succession that suggests a loop. Clients give
// up after ten or more, whereas a monitor that is sent to a login page gets only a few in half a minute.
const minLoopRedirects = 10 - half

// trend is the course of the requests to a site or rule, from both sources.
type trend struct {
	traffic.Trend

	log requestlog.Trend
	// failing is set if half of the most recent requests got errors, and recovered if none did.
	failing, recovered bool
	// hanging and rejected are set if the latest requests had no success, but no response or a 4xx.
	hanging, rejected bool
	// looping is set if the site's latest successes are many redirects, and nothing else.
	looping bool
}

// trend reads some statistics, and the log of the named routes or else of the whole site.
func (l *Live) trend(site *explain.Site, statistics []string, routes ...string) trend {
	t := trend{Trend: l.Routes.Trend(statistics), log: l.Log.Trend(site.Host, routes...)}
	// The log is up to one report ahead of the statistics, so they are compared over a longer time.
	minSlots := 2 + 2*int(l.Routes.Interval/traffic.MinWindow)
	var recent, logged traffic.Outcomes
	for i, o := range t.log.Timeline {
		t.Timeline[i].Add(o)
		if i < minSlots || max(recent.Successes, recent.Errors) < minRecent {
			recent.Add(t.Timeline[i])
			logged.Add(o)
		}
	}
	successes, errors := recent.Net()
	if t.Latest.Errors >= max(minRecent, t.Latest.Successes) || t.Latest.Successes >= minRecent && logged == (traffic.Outcomes{}) {
		successes, errors = t.Latest.Net()
	}
	// If requests are forwarded without statistics, the log's errors may be a tiny share.
	counted := len(site.Rules) == 0 || len(statistics) > 0 && l.Routes.Reporting > 0 && (!l.Routes.Truncated || t.Succeeded)
	t.failing, t.recovered = counted && errors >= max(minRecent, successes), errors == 0 && successes >= minRecent
	if t.Latest.Successes == 0 {
		t.hanging = t.Unanswered-t.log.JustInterrupted >= minRecent
		t.rejected = t.log.Rejected >= max(minRefused, t.Timeline[0].Successes+t.Timeline[1].Successes)
	}
	t.looping = onlyRedirects(&t.Trend)
	if t.looping && len(statistics) < len(site.Statistics) { // it is normal for one rule, such as /login
		whole := l.Routes.Trend(site.Statistics)
		t.looping = onlyRedirects(&whole)
	}
	return t
}

// onlyRedirects reports whether a burst of redirects is more recent than any other success.
func onlyRedirects(t *traffic.Trend) bool {
	for i := -1; i < len(t.Timeline); i++ {
		o := t.Latest
		if i >= 0 {
			o = t.Timeline[i]
		}
		if o.Successes-o.Redirects >= half {
			return false
		}
		if o.Redirects >= minLoopRedirects {
			return true
		}
	}
	return false
}

// slotStart returns when an element of a timeline begins.
func (l *Live) slotStart(i int) time.Time {
	return l.Now.Truncate(traffic.MinWindow).Add(-time.Duration(i) * traffic.MinWindow).UTC()
}

// Timeline returns a site's successes and errors, oldest first. It omits the time that the nodes know
// nothing about, or that the proxies have not reported yet.
func (l *Live) Timeline(site *explain.Site) (out []wire.SiteInterval) {
	t := l.trend(site, site.Statistics)
	known := l.Now.Add(-time.Duration(l.Routes.Seconds*float64(time.Second)) - l.Routes.Interval)
	for i, o := range slices.Backward(t.Timeline[:]) {
		if end := l.slotStart(i - 1); end.After(known) && l.Now.Sub(end) > l.Routes.Interval {
			successes, errors := o.Net()
			out = append(out, wire.SiteInterval{From: l.slotStart(i), Successes: round(successes), Errors: round(errors)})
		}
	}
	return out
}

// isIdle reports whether the window has no request of a site. It costs far less than a trend.
func (l *Live) isIdle(site *explain.Site) bool {
	return l.Log.Sites[site.Host] == nil && !slices.ContainsFunc(site.Statistics, l.Routes.Has)
}
