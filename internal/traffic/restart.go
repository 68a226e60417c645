package traffic

import (
	"math"
	"math/bits"
)

// restarts is what a series needs to notice that Envoy has recreated a counter.
//
// Envoy creates the counter of a status class on first use, and drops it with the last filter chain
// or version of a cluster that has used it. So any subset of a row's counters can restart, and one
// may have passed its old total by the next report.
type restarts struct {
	// reported is the bit set of the counters in the latest report.
	reported uint32
	// subtracted has the old total of each status class that seems to have continued from it.
	subtracted [Responses5xx + 1]uint32
	// decreased is set if a counter in the latest report is below its old total.
	decreased bool
	// untimed counts the responses of earlier reports whose bodies may not have ended.
	untimed float32
}

// timed returns the number of requests in the latest report's histogram.
func (x *series) timed() (n float64) {
	for used := x.used.latency; used != 0; used &= used - 1 {
		n += float64(x.latency[bits.TrailingZeros32(used)])
	}
	return n
}

// endReport prepares for the next report. If the latest one was complete, the counters that it lacked
// will restart from zero.
func (x *series) endReport(complete bool) {
	if missing := x.known &^ x.reported; complete && missing != 0 {
		for m := range x.totals {
			if missing&(1<<m) != 0 {
				x.totals[m] = 0
			}
		}
		x.known = x.reported
	}
	// Envoy never times the 5xx responses that it generates itself.
	begun := x.sum(Responses1xx, Responses2xx, Responses3xx, Responses4xx)
	x.restarts = restarts{untimed: max(0, x.untimed+float32(begun-x.timed()))}
}

// recoverRestarts finds the status classes that have restarted without decreasing. If the row has had
// more responses than were counted, it adds back the old totals that explain the difference best.
func (s *Stream) recoverRestarts(r *row) {
	x := s.find(r)
	if x == nil {
		return
	}
	// Histograms are deltas, so a restart does not affect them.
	expected := x.timed() - float64(x.untimed)
	if float64(x.totals[Attempts]) > 2*expected { // too many to have restarted unnoticed
		expected = min(expected, x.started())
	}
	// Without a sign of a restart, more attempts than responses only mean that requests are waiting.
	if x.decreased || x.known != x.reported && !s.lossyFor(r) {
		expected = max(expected, x.started())
	}
	lacking := expected - x.responses()
	best, distance := 0, lacking
	for classes := 1; classes < 1<<len(x.subtracted) && distance > 0; classes++ {
		rest := lacking
		for m, n := range x.subtracted {
			rest -= float64(n) * float64(classes>>m&1)
		}
		if math.Abs(rest) < distance {
			best, distance = classes, math.Abs(rest)
		}
	}
	for m, n := range x.subtracted {
		if best>>m&1 != 0 {
			x.subtracted[m] = 0
			s.count(r, x, Metric(m), float64(n))
		}
	}
}
