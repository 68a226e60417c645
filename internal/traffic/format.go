package traffic

import "math"

// maxFormatVotes is the number of consecutive reports that it takes to change a settled format.
const maxFormatVotes = 3

// detectFormat decides whether a report's counters are totals or deltas.
//
// RuntimeLoads is positive in totals and zero in deltas. But it is also zero in totals after a POST to
// Envoy's /reset_counters, and positive in a delta after a runtime update. The histograms can tell the
// cases apart, except that they may lag behind the counters. So no single report is reliable. A
// process never changes its format, and the reports therefore vote.
func (s *Stream) detectFormat(runtimeLoads float64, samples []Sample) {
	responses := s.listenerResponses(samples)
	switch {
	case s.reports == 1: // a process's first deltas are also its totals
	case runtimeLoads > 0:
		s.formatVotes++
	case s.batched || !responses.reported: // there are no histograms to compare with
		s.formatVotes = -maxFormatVotes
	case responses.before == 0 && s.formatVotes > 0: // totals fit as well as deltas
	case responses.fitTotals():
		s.formatVotes++
	default:
		s.formatVotes--
	}
	s.formatVotes = max(-maxFormatVotes, min(s.formatVotes, maxFormatVotes))
	s.deltas = s.formatVotes < 0 || s.formatVotes == 0 && runtimeLoads == 0
}

// responseSums has the responses of all HTTP listeners.
type responseSums struct {
	// now and before are the counters in this report and the previous one. timed is from the
	// histograms, which are always deltas.
	now, before, timed float64
	reported           bool
}

func (r responseSums) fitTotals() bool {
	return math.Abs(r.now-r.before-r.timed) < math.Abs(r.now-r.timed)
}

func (s *Stream) listenerResponses(samples []Sample) (sums responseSums) {
	for i := range samples {
		x := &samples[i]
		if x.Kind != HTTPListener || string(x.Name) == "admin" { // that listener has no histogram of its own
			continue
		}
		sums.reported = true
		switch {
		case x.Metric == Latency:
			sums.timed += x.Latency.count()
		case x.Metric >= Responses2xx && x.Metric <= Responses5xx:
			sums.now += x.Value
			if known := s.series[s.fleet.rows[x.Kind][string(x.Name)]]; known != nil {
				sums.before += float64(known.totals[x.Metric])
			}
		}
	}
	return sums
}
