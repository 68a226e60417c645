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
	// latestRate is the successes per proxy and second in the shortest stretch that would do as a
	// baseline. After an idle time, it is far above the average.
	latestRate float64
	// logged has the outcomes that occurred at any time.
	logged [journal.Outcomes]bool
}

// baselineOf returns the latest stretch of steady successes, or nil if there is none or the rule was
// already failing. It prefers a minute, because rates change.
func baselineOf(periods []*trafficpb.Period) *baseline {
	b, settled := &baseline{patience: patience(periods)}, false
	slices.SortFunc(periods, func(a, b *trafficpb.Period) int { return cmp.Compare(a.StartAgeMs, b.StartAgeMs) })
	for _, p := range periods {
		for i, n := range p.Counts[:min(len(p.Counts), len(b.logged))] {
			b.logged[i] = b.logged[i] || n > 0
		}
		if p.ProxySeconds == 0 || len(p.Counts) == 0 {
			continue
		}
		t := sum(periods, p.StartAgeMs)
		b.errorRate, b.strayRate = max(b.errorRate, t.errors()/t.seconds), max(b.strayRate, t.strays()/t.seconds)
		if !settled && t.successes() >= minRequests && t.successes() >= steadyShare*(t.successes()+t.errors()) {
			b.tally, b.latestRate = t, cmp.Or(b.latestRate, t.successes()/t.proxySeconds)
		}
		settled = settled || b.seconds > 0 && t.seconds >= baselineSeconds || t.errors() >= minRequests && t.errors() > t.successes()
	}
	if b.seconds == 0 {
		return nil
	}
	return b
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
