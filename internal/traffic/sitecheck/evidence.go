package sitecheck

import (
	"cmp"
	"math"
	"slices"

	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// tally sums a rule's requests over some time.
//
// The statistics give the quantities, and the log only says how they divide. So it does not matter
// that the log arrives earlier, or that only some proxies send one.
type tally struct {
	counts                [journal.Outcomes]float64
	seconds, proxySeconds float64
}

// sum adds up the reports that began at most maxAgeMs ago, and the log entries of the same time.
func sum(periods []*trafficpb.Period, maxAgeMs int64) (t tally) {
	add := func(p *trafficpb.Period, weight float64) {
		for i, n := range p.Counts[:min(len(p.Counts), len(t.counts))] {
			t.counts[i] += weight * float64(n)
		}
	}
	start, end := int64(0), maxAgeMs
	for _, p := range periods {
		if p.ProxySeconds > 0 && p.StartAgeMs <= maxAgeMs {
			add(p, 1)
			t.proxySeconds += float64(p.ProxySeconds)
			start, end = max(start, p.StartAgeMs), min(end, p.EndAgeMs)
		}
	}
	for _, p := range periods {
		if overlap := min(start, p.StartAgeMs) - max(end, p.EndAgeMs); p.ProxySeconds == 0 && overlap > 0 {
			add(p, float64(overlap)/float64(p.StartAgeMs-p.EndAgeMs))
		}
	}
	t.seconds = float64(max(0, start-end)) / 1000
	return t
}

// total adds up all periods.
func total(e *trafficpb.Evidence) tally {
	t := sum(e.Periods, math.MaxInt64)
	if logged := float64(e.Proxies) * t.seconds; logged > t.proxySeconds {
		// The reports are staggered, so they cover less time than the log.
		t.counts[journal.Hidden] *= t.proxySeconds / logged
	}
	return t
}

func (t *tally) requests() float64 {
	return t.counts[journal.Success] + t.counts[journal.ClientError] + t.counts[journal.ServerError]
}

func (t *tally) hidden() float64    { return min(t.counts[journal.Hidden], t.counts[journal.Success]) }
func (t *tally) successes() float64 { return t.counts[journal.Success] - t.hidden() }
func (t *tally) errors() float64    { return t.counts[journal.ServerError] + t.hidden() }

// strays returns the 4xx responses that are not known to be refusals.
func (t *tally) strays() float64 {
	return t.counts[journal.ClientError] - t.part(journal.ClientError, journal.Refused, journal.Misdirected)
}

// ownShare returns the share of the failures that began after the change.
func (t *tally) ownShare() float64 {
	own := t.counts[journal.Unreachable] + t.counts[journal.Failed] + t.counts[journal.Misdirected] + t.counts[journal.Hidden]
	return 1 - t.counts[journal.Inherited]/max(1, own+t.counts[journal.Inherited])
}

// part estimates how many requests of a status class had one logged outcome rather than the other.
func (t *tally) part(class, one, other journal.Outcome) float64 {
	if t.counts[one] == 0 {
		return 0
	}
	return t.counts[class] * t.counts[one] / (t.counts[one] + t.counts[other])
}

// baseline is a rule's traffic before a change.
type baseline struct {
	tally

	// patience is the number of seconds without a success that may be normal.
	patience float64
	// errorRate and strayRate are the errors and the 4xx responses other than refusals, per second. Each
	// is the highest average between any earlier report and the change, since the stretch may be a lucky one.
	errorRate, strayRate float64
	// logged has the outcomes that occurred at any time.
	logged [journal.Outcomes]bool
	// rising has the outcomes that were unusually frequent in the log just before the change.
	rising [journal.Outcomes]bool
}

// hadFewStrays reports whether 4xx responses were rare enough to mean something after the change.
func (b *baseline) hadFewStrays() bool {
	return b.successes() >= steadyShare*(b.successes()+b.strays())
}

// wasFailing reports whether a rule's failures had begun before the change. If its new backend is
// unreachable, no visitor is the cause, so only the old backend's errors count.
func (b *baseline) wasFailing(unreachable bool) bool {
	if b.rising[journal.Unreachable] || b.rising[journal.Failed] {
		return true
	}
	return !unreachable && (b.rising[journal.Misdirected] || b.rising[journal.Hidden])
}

// baselineOf returns the latest stretch of steady successes, or nil if there is none or the rule was
// already failing. It prefers a minute, because rates change.
func baselineOf(periods []*trafficpb.Period) *baseline {
	b := &baseline{patience: patience(periods), rising: risingOutcomes(periods)}
	settled := false
	slices.SortFunc(periods, func(a, b *trafficpb.Period) int { return cmp.Compare(a.StartAgeMs, b.StartAgeMs) })
	for _, p := range periods {
		for i, n := range p.Counts[:min(len(p.Counts), len(b.logged))] {
			b.logged[i] = b.logged[i] || n > 0
		}
		if p.ProxySeconds == 0 || len(p.Counts) == 0 {
			continue
		}
		t := sum(periods, p.StartAgeMs)
		b.errorRate = max(b.errorRate, t.errors()/t.seconds)
		b.strayRate = max(b.strayRate, t.strays()/t.seconds)
		steady := t.successes() >= minRequests && t.successes() >= steadyShare*(t.successes()+t.errors())
		if steady && !settled {
			b.tally = t
		}
		longEnough := b.seconds > 0 && t.seconds >= baselineSeconds
		failing := t.errors() >= minRequests && t.errors() > t.successes()
		settled = settled || longEnough || failing
	}
	if b.seconds == 0 {
		return nil
	}
	return b
}

// risingOutcomes compares the log since the latest report with a success against the log before it.
// Reports lag by many seconds, so only the log shows a backend that was stopped just before a change.
func risingOutcomes(periods []*trafficpb.Period) (rising [journal.Outcomes]bool) {
	recentMs, oldestMs := int64(math.MaxInt64), int64(0)
	for _, p := range periods {
		oldestMs = max(oldestMs, p.StartAgeMs)
		if p.ProxySeconds > 0 && len(p.Counts) > 0 && p.Counts[journal.Success] > 0 {
			recentMs = min(recentMs, p.StartAgeMs)
		}
	}
	var recent, earlier [journal.Outcomes]float64
	for _, p := range periods {
		counts := &earlier
		if p.EndAgeMs <= recentMs {
			counts = &recent
		}
		for i, n := range p.Counts[:min(len(p.Counts), len(counts))] {
			counts[i] += float64(n)
		}
	}
	for i := range rising {
		usual := earlier[i] * float64(recentMs) / float64(max(oldestMs-recentMs, 1))
		rising[i] = recent[i] > 2*usual
	}
	// No visitor can make a backend unreachable, so that is never usual.
	rising[journal.Unreachable] = recent[journal.Unreachable] > 0
	return rising
}

// patience derives baseline.patience from the times for which proxies reported no success. A gap
// between two bursts is longer than it looks, by up to the reports on both sides.
func patience(periods []*trafficpb.Period) (longest float64) {
	var seconds [journal.Retention / 1e9]struct{ reported, succeeded bool }
	const rounding, report = 2, 10
	for _, p := range periods {
		// A period of several staggered reports vouches only for the time of one.
		first := p.StartAgeMs / 1000
		staggered := float64(p.ProxySeconds) > float64(first-p.EndAgeMs/1000+rounding)
		succeeded := len(p.Counts) > 0 && p.Counts[journal.Success] > 0
		for age := max(0, p.EndAgeMs/1000); p.ProxySeconds > 0 && age < min(first, int64(len(seconds))); age++ {
			s := &seconds[age]
			s.reported, s.succeeded = true, s.succeeded || succeeded && (!staggered || age >= first-report)
		}
	}
	gap, between := 0., false
	for _, s := range seconds {
		switch {
		case s.succeeded && (between && gap > rounding || gap > report+rounding):
			longest, gap, between = max(longest, 1.5*(gap+2*report)), 0, true
		case s.succeeded:
			longest, gap, between = max(longest, 1.5*gap), 0, true
		case s.reported:
			gap++
		}
	}
	return longest
}
