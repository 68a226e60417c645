package traffic

import (
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// minCovered is the part of a slot that a history must cover. Less gives an erratic rate.
const minCovered = 5 * time.Second

// TotalsQuery asks for the responses of all HTTP listeners of some fleets, over time. It differs from
// other queries in that it has a timeline slot, but does not select routes.
func TotalsQuery(tenant string, fleets []string, now time.Time) *trafficpb.Query {
	return &trafficpb.Query{
		Tenant: tenant, Fleets: fleets, Rows: &trafficpb.Selection{Brief: true}, TimelineSlot: slotAt(now),
	}
}

// answerTotals answers a TotalsQuery with a single row, whatever the size of the fleet. The successes
// of its trend include 4xx responses, and the answer's seconds are the age of the history.
func (f *fleet) answerTotals(slot int64, now time.Time) *trafficpb.Fleet {
	f.mu.Lock()
	defer f.mu.Unlock()
	trend := &trafficpb.Trend{Successes: make([]float32, slots), Errors: make([]float32, slots)}
	out := &trafficpb.Fleet{
		Rows: []*trafficpb.Row{{Kind: uint32(HTTPListener), Trend: trend}}, Truncated: now.Before(f.truncatedUntil),
	}
	if !f.since.IsZero() {
		out.Seconds = now.Sub(f.since).Seconds()
	}
	for s := range f.streams {
		if s.current(now) {
			out.IntervalSeconds = max(out.IntervalSeconds, s.interval.Seconds())
		}
	}
	for _, r := range f.rows[HTTPListener] {
		if r.history == nil {
			continue
		}
		for i := range r.history {
			x := &r.history[i]
			if age := slot - x.number; age >= 0 && age < slots {
				trend.Errors[age] += x.counters[Responses5xx]
				trend.Successes[age] += float32(x.responses()) - x.counters[Responses5xx]
			}
		}
	}
	return out
}

// MergeTotals sums the answers to the TotalsQuery of a moment. It omits the intervals before the first
// report, and those that proxies have yet to report, because both would look like a drop in traffic.
func MergeTotals(answers []*trafficpb.Answer, now time.Time) wire.TrafficTimeline {
	out := wire.TrafficTimeline{Intervals: []wire.TrafficInterval{}}
	var sum Timeline
	var historySeconds, reportSeconds float64
	for _, a := range answers {
		for _, f := range a.GetFleets() {
			trend := totalsOf(f)
			out.Partial = out.Partial || f.GetTruncated() || trend == nil
			if trend == nil {
				continue
			}
			historySeconds = max(historySeconds, f.GetSeconds())
			reportSeconds = max(reportSeconds, f.GetIntervalSeconds())
			for i := range min(len(sum), len(trend.GetSuccesses()), len(trend.GetErrors())) {
				sum[i].Add(Outcomes{Successes: float64(trend.Successes[i]), Errors: float64(trend.Errors[i])})
			}
		}
	}
	if reportSeconds == 0 { // no proxy sends metrics now
		return out
	}
	first := now.Add(-time.Duration(historySeconds * float64(time.Second)))
	reported := now.Add(-time.Duration(reportSeconds * float64(time.Second)))
	for age := len(sum) - 1; age >= 0; age-- {
		n := slotAt(now) - int64(age)
		from, to := latest(slotStart(n), first), slotStart(n+1)
		covered := to.Sub(from)
		if covered < minCovered || to.After(reported) {
			continue
		}
		out.Intervals = append(out.Intervals, wire.TrafficInterval{
			From: from.UTC(), To: to.UTC(),
			RequestsPerSecond: (sum[age].Successes + sum[age].Errors) / covered.Seconds(),
			ErrorsPerSecond:   sum[age].Errors / covered.Seconds(),
		})
	}
	return out
}

// totalsOf returns the trend of answerTotals, or nil if the answer has none.
func totalsOf(f *trafficpb.Fleet) *trafficpb.Trend {
	if len(f.GetRows()) != 1 {
		return nil
	}
	return f.GetRows()[0].GetTrend()
}
