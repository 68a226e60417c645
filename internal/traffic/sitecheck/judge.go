package sitecheck

import (
	"fmt"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// TestSimulation and TestDetection show the effect of these numbers.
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

// breakingAspects are the changes that can break a rule by accident. Any other may be meant to turn
// visitors away.
const breakingAspects = impact.Backend | impact.Protocol | impact.Rewrite

// observation is a rule's traffic since a change, beside its baseline.
type observation struct {
	tally

	before  *baseline
	aspects impact.Aspect
	// measured is false for a rule that no longer has statistics.
	measured bool
	// smallestShare is that of the rule's weighted backends if the change is about those, or else 0.
	smallestShare float64
	// current is set if nearly all proxies with the change have reported since. The missing reports may
	// be those of the only proxies with visitors.
	current bool
	// wholeFleet is set if all proxies have the change, and all nodes have responded.
	wholeFleet bool
	// reason is the most frequent one among the logged failures.
	reason string
}

func observe(r *rule, e *trafficpb.Evidence, wholeFleet bool) *observation {
	o := &observation{
		tally: total(e), before: r.baseline, aspects: r.aspects, measured: r.measured, wholeFleet: wholeFleet, reason: e.Reason,
	}
	if r.aspects&impact.Backend != 0 {
		o.smallestShare = r.smallestShare
	}
	o.current = o.proxySeconds > 0 && float64(e.Waiting) <= leftoverShare*float64(e.Proxies)
	return o
}

// judge returns what the traffic says about a rule. Clear evidence decides as soon as it exists.
// Anything less waits for the final call.
func (o *observation) judge(final bool) fsmpb.SiteCheck_Result {
	if o.current {
		switch {
		case o.backendIsUnreachable(), o.failuresReplacedSuccesses():
			return fsmpb.SiteCheck_BROKEN
		case o.oneBackendFails():
			return fsmpb.SiteCheck_SUSPECT
		case o.worksAsBefore() && o.everyBackendWasTried():
			return fsmpb.SiteCheck_PASSED
		case o.newProtectionDeniesAll():
			return fsmpb.SiteCheck_SUSPECT
		}
	}
	switch {
	case !final:
		return fsmpb.SiteCheck_PENDING
	case o.successesCollapsed(), o.mostlyFails():
		return fsmpb.SiteCheck_SUSPECT
	case o.successes() >= minRequests:
		return fsmpb.SiteCheck_PASSED
	}
	return fsmpb.SiteCheck_UNKNOWN
}

// describe returns the figures behind a result.
func (o *observation) describe(result fsmpb.SiteCheck_Result) string {
	if result == fsmpb.SiteCheck_UNKNOWN {
		return "too few requests or reports since the change"
	}
	requests := o.requests() + o.counts[journal.Invalid] + o.counts[journal.Denied] + o.counts[journal.Abandoned]
	detail := fmt.Sprintf("%.0f of %.0f requests succeeded in %.0f s, compared with %.0f of %.0f in %.0f s before the change",
		o.successes(), requests, o.seconds, o.before.successes(), o.before.requests(), o.before.seconds)
	if o.reason != "" {
		detail += ": " + o.reason
	}
	return detail
}

// backendIsUnreachable reports whether the proxies cannot use the rule's new backend.
func (o *observation) backendIsUnreachable() bool {
	if o.aspects&(impact.Backend|impact.Protocol) == 0 || !o.hasNoSuccesses() {
		return false
	}
	// If some proxy could not use the old backend either, it may be the canary.
	someProxyFailedBefore := o.before.logged[journal.Unreachable] && o.before.errorRate > 0
	if someProxyFailedBefore && !o.wholeFleet {
		return false
	}
	unreachable := o.part(journal.ServerError, journal.Unreachable, journal.Failed)
	if !o.measured {
		unreachable = o.counts[journal.Invalid]
	}
	requests := o.requests()
	if o.isFlooded() {
		// A stranger may have found one sick proxy, while a filter turns them away on all others.
		requests += o.counts[journal.Denied]
	}
	often := unreachable*o.ownShare() >= minUnreachable+o.noise(o.before.errorRate)
	nearlyAlways := unreachable >= steadyShare*requests
	return often && nearlyAlways
}

// isFlooded reports whether there are far more requests than usual, including those that filters deny.
func (o *observation) isFlooded() bool {
	usual := o.expected(o.before.requests() + o.before.counts[journal.Denied])
	return o.requests()+o.counts[journal.Denied] > minRequests+noiseFactor*usual
}

// failuresReplacedSuccesses reports whether the visitors who used to succeed now get errors. Strangers
// can add failures at will, so the successes must be missing, and the failures must arrive at their rate.
func (o *observation) failuresReplacedSuccesses() bool {
	if o.aspects&breakingAspects == 0 || !o.hasNoSuccesses() || !o.successesAreOverdue() {
		return false
	}
	failures, earlierRate := o.errors(), o.before.errorRate
	if o.before.hadFewStrays() {
		failures += o.part(journal.ClientError, journal.Misdirected, journal.Refused)
		earlierRate += o.before.strayRate
	}
	failures *= o.ownShare()
	usual := o.expected(o.before.successes() + o.before.errors() + o.before.strays())
	often := failures >= minRequests+o.noise(earlierRate)
	atUsualRate := failures >= usual/2 && failures <= 2*usual
	return often && atUsualRate
}

// oneBackendFails reports whether the new errors are as many as half of the requests to one of the rule's
// weighted backends, such as a canary. Strangers could cause that, so it is no reason for a rollback.
func (o *observation) oneBackendFails() bool {
	if o.smallestShare == 0 || o.hasNoSuccesses() {
		return false
	}
	failures := o.errors()*o.ownShare() - o.noise(o.before.errorRate)
	return failures >= max(minUnreachable, o.smallestShare*o.requests()/2)
}

// everyBackendWasTried is false while the successes may hide the failure of a backend with a small weight.
func (o *observation) everyBackendWasTried() bool {
	return o.smallestShare == 0 || o.smallestShare*o.requests() >= minRequests
}

func (o *observation) worksAsBefore() bool {
	needed := max(minUnreachable, o.expectedSuccesses()/2, o.hidden())
	return o.successes() >= needed && !o.hasNewHiddenErrors()
}

func (o *observation) newProtectionDeniesAll() bool {
	denies := o.aspects&impact.Protection != 0 && o.counts[journal.Denied] >= minRequests
	return denies && o.successesCollapsed()
}

func (o *observation) successesCollapsed() bool {
	visible := o.measured || o.counts[journal.Invalid]+o.counts[journal.Denied] > 0
	few := o.successes() < collapsedShare*o.expectedSuccesses()
	return visible && few && o.successesAreOverdue()
}

func (o *observation) mostlyFails() bool {
	if o.hasNewHiddenErrors() && o.hidden() >= minRequests {
		return true
	}
	return o.errors() >= minRequests && o.errors() > 3*o.successes()
}

func (o *observation) hasNoSuccesses() bool {
	if o.counts[journal.Success] <= leftoverShare*min(o.requests(), o.expectedSuccesses()) {
		return true
	}
	onlyHiddenErrors := o.hidden() >= minHidden && o.successes() <= collapsedShare*o.hidden()
	return onlyHiddenErrors && o.hasNewHiddenErrors()
}

// successesAreOverdue reports whether the rule would have had successes by now, even if they come in bursts.
func (o *observation) successesAreOverdue() bool {
	return o.expectedSuccesses() >= minRequests && o.seconds > o.before.patience
}

// hasNewHiddenErrors reports whether errors that only the log shows have taken the place of successes,
// rather than added to them. If only some proxies send a log, they may be all of the requests.
func (o *observation) hasNewHiddenErrors() bool {
	isNew := !o.before.logged[journal.Hidden] && o.hidden() > leftoverShare*o.requests()
	addedRequests := o.counts[journal.Success] > 1.25*o.expectedSuccesses()
	return isNew && !addedRequests
}

// expected scales a count of the baseline to the proxies and the time since the change.
func (o *observation) expected(n float64) float64 { return n * o.proxySeconds / o.before.proxySeconds }

func (o *observation) expectedSuccesses() float64 { return o.expected(o.before.successes()) }

// noise returns how many failures a rate from before the change can explain.
func (o *observation) noise(rate float64) float64 { return noiseFactor * rate * o.seconds }
