package sitecheck

import (
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// TestSimulation shows the effect of these numbers.
const (
	// A baseline needs minRequests successes, which must be steadyShare of its requests.
	minRequests     = 10
	steadyShare     = 0.9
	baselineSeconds = 60
	// minUnreachable is lower than minRequests, because no visitor can make a backend unreachable.
	minUnreachable = 5
	// minHidden is higher, because the successes are then the difference of two inexact counts.
	minHidden = 50
	// leftoverShare of the requests may succeed in a broken rule, such as slow ones to the old backend.
	// As many proxies may be late.
	leftoverShare = 0.02
	// collapsedShare of the expected successes make a rule suspect.
	collapsedShare = 0.1
	// Failures count only beyond noiseFactor times the earlier failures of the whole fleet, since
	// those may all have been on the canary.
	noiseFactor = 3
)

// comparison is a rule's traffic after a change, beside its baseline.
type comparison struct {
	tally

	before  *baseline
	aspects impact.Aspect
	// measured is false for a rule that no longer has statistics.
	measured bool
	// whole is set if the evidence is that of all proxies.
	whole bool
}

// judge returns a rule's result, and the figures for a bad one. It waits for more evidence unless
// this is the final call.
func judge(r *rule, e *trafficpb.Evidence, whole, final bool) (result fsmpb.SiteCheck_Result, detail string) {
	c := comparison{tally: total(e), before: r.baseline, aspects: r.aspects, measured: r.measured, whole: whole}
	// The missing reports may be those of the only proxies with visitors.
	reported := c.proxySeconds > 0 && float64(e.Waiting) <= leftoverShare*float64(e.Proxies)
	switch {
	case reported && (c.unreachable() || c.replacedByFailures()) && !c.flooded(e),
		reported && c.unreachable() && c.retrying():
		result = fsmpb.SiteCheck_BROKEN
	case reported && c.works() && !c.hasNewHiddenErrors():
		return fsmpb.SiteCheck_PASSED, ""
	case c.collapsed() && (final || reported && c.aspects&impact.Protection != 0 && c.counts[journal.Denied] >= minRequests):
		result = fsmpb.SiteCheck_SUSPECT
	case !final:
		return fsmpb.SiteCheck_PENDING, ""
	case c.errors() >= minRequests && c.errors() > 3*c.successes(), c.hasNewHiddenErrors() && c.hidden() >= minRequests:
		result = fsmpb.SiteCheck_SUSPECT
	case c.successes() >= minRequests:
		return fsmpb.SiteCheck_PASSED, ""
	default:
		return fsmpb.SiteCheck_UNKNOWN, "too few requests or reports since the change"
	}
	requests := c.requests() + c.counts[journal.Invalid] + c.counts[journal.Denied] + c.counts[journal.Abandoned]
	detail = fmt.Sprintf("%.0f of %.0f requests succeeded in %.0f s, compared with %.0f of %.0f in %.0f s before the change",
		c.successes(), requests, c.seconds, c.before.successes(), c.before.requests(), c.before.seconds)
	if e.Reason != "" {
		detail += ": " + e.Reason
	}
	return result, detail
}

// expected scales a count of the baseline to the proxies and the time since the change.
func (c *comparison) expected(n float64) float64 { return n * c.proxySeconds / c.before.proxySeconds }

func (c *comparison) noise(rate float64) float64 { return noiseFactor * rate * c.seconds }

func (c *comparison) works() bool {
	return c.successes() >= max(minUnreachable, c.expected(c.before.successes())/2, c.hidden())
}

// overdue reports whether the rule would have had successes by now, even if they come in bursts.
func (c *comparison) overdue() bool {
	return c.expected(c.before.successes()) >= minRequests && c.seconds > c.before.patience
}

func (c *comparison) collapsed() bool {
	visible := c.measured || c.counts[journal.Invalid]+c.counts[journal.Denied] > 0
	return visible && c.overdue() && c.successes() < collapsedShare*c.expected(c.before.successes())
}

func (c *comparison) noSuccesses() bool {
	expected := c.expected(c.before.successes())
	if c.counts[journal.Success] <= leftoverShare*min(c.requests(), expected) {
		return true
	}
	return c.hasNewHiddenErrors() && c.hidden() >= minHidden && c.successes() <= collapsedShare*c.hidden()
}

// hasNewHiddenErrors reports whether errors that only the log shows have taken the place of successes,
// rather than added to them. If only some proxies send a log, they may be all of the requests.
func (c *comparison) hasNewHiddenErrors() bool {
	return !c.before.logged[journal.Hidden] && c.hidden() > leftoverShare*c.requests() &&
		c.counts[journal.Success] <= 1.25*c.expected(c.before.successes())
}

// unreachable reports whether the proxies cannot use the rule's new backend. If some proxy could
// not use the old backend either, only the whole fleet can show that.
func (c *comparison) unreachable() bool {
	n := c.part(journal.ServerError, journal.Unreachable, journal.Failed)
	sick := c.before.logged[journal.Unreachable] && c.before.errorRate > 0
	if !c.measured {
		n = c.counts[journal.Invalid]
	}
	return c.aspects&(impact.Backend|impact.Protocol) != 0 && c.noSuccesses() && (c.whole || !sick) &&
		n*c.ownShare() >= minUnreachable+c.noise(c.before.errorRate) && n >= steadyShare*c.requests()
}

// replacedByFailures reports whether the visitors who used to succeed now fail. Strangers can add
// failures at will, so the successes must be missing, and the failures must arrive at their rate.
func (c *comparison) replacedByFailures() bool {
	b := c.before
	failures, earlier := c.errors(), b.errorRate
	if b.successes() >= steadyShare*(b.successes()+b.strays()) {
		failures += c.part(journal.ClientError, journal.Misdirected, journal.Refused)
		earlier += b.strayRate
	}
	failures *= c.ownShare()
	usual := c.expected(b.successes() + b.errors() + b.strays())
	return c.aspects&(impact.Backend|impact.Protocol|impact.Rewrite) != 0 && c.noSuccesses() && c.overdue() &&
		failures >= minRequests+c.noise(earlier) && failures >= usual/2 && failures <= 2*usual
}

// retrying reports whether a flood is probably the usual clients repeating their requests, rather than
// a stranger who has found one sick proxy: the log must show that most of it was unreachable.
func (c *comparison) retrying() bool {
	return c.overdue() && (c.whole || c.before.errorRate == 0) &&
		c.counts[journal.Unreachable] >= steadyShare*(c.requests()+c.counts[journal.Denied])
}

// flooded reports whether there are far more requests than usual, if only in a burst that the log shows.
func (c *comparison) flooded(e *trafficpb.Evidence) bool {
	perProxy := max(c.before.requests()/c.before.proxySeconds, c.before.latestRate)
	usual := perProxy * float64(e.Proxies)
	if c.requests() > minRequests+noiseFactor*perProxy*c.proxySeconds {
		return true
	}
	return slices.ContainsFunc(e.Periods, func(p *trafficpb.Period) bool {
		seconds := float64(p.StartAgeMs-p.EndAgeMs) / 1000
		return p.ProxySeconds == 0 && len(p.Counts) > 0 && float64(slices.Max(p.Counts)) > minUnreachable+noiseFactor*usual*seconds
	})
}
