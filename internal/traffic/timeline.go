package traffic

import (
	"time"

	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Outcomes counts the requests that show whether a site works. A 4xx shows neither.
type Outcomes struct {
	// Successes are responses below 400.
	Successes, Errors float64
	// Masked are those of the Successes that the request log knows to be errors, as with gRPC.
	Masked float64
	// Redirects are those of the Successes that send the client elsewhere.
	Redirects float64
}

// Add adds other to o.
func (o *Outcomes) Add(other Outcomes) {
	o.Successes, o.Errors, o.Masked = o.Successes+other.Successes, o.Errors+other.Errors, o.Masked+other.Masked
	o.Redirects += other.Redirects
}

// Net returns the successes and errors, with the masked errors among the latter.
func (o *Outcomes) Net() (successes, errors float64) {
	return max(0, o.Successes-o.Masked), o.Errors + o.Masked
}

// Timeline has the outcomes in each slot of the history, newest first.
type Timeline [slots]Outcomes

// Between estimates the outcomes in a period, from a timeline that was read at now and has the
// requests up to known. Slots that overlap the period count in proportion.
func (t *Timeline) Between(from, to, known, now time.Time) (out Outcomes) {
	for i, o := range t {
		start := slotStart(slotAt(now) - int64(i))
		covered := min(MinWindow, known.Sub(start))
		overlap := min(covered, to.Sub(start)) - max(0, from.Sub(start))
		if overlap > 0 {
			share := float64(overlap) / float64(covered)
			out.Add(Outcomes{share * o.Successes, share * o.Errors, share * o.Masked, share * o.Redirects})
		}
	}
	return out
}

// TimelineSlot returns the Query.timeline_slot of timelines that end now.
func TimelineSlot(now time.Time) int64 { return slotAt(now) }

// Trend is the course of some routes' responses.
type Trend struct {
	Timeline
	// Latest sums each proxy's latest report.
	Latest Outcomes
	// Succeeded is set if a proxy has counted a success, however long ago.
	Succeeded bool
	// Unanswered counts the requests in the latest reports that have had no response.
	Unanswered float64
}

// LastReports has the arrival of the last report with each kind of request, in nanoseconds since the
// Unix epoch, or 0.
type LastReports struct{ Success, Error, Unanswered int64 }

// LastReports covers the named routes.
func (r *Routes) LastReports(names []string) (out LastReports) {
	for _, name := range names {
		for _, t := range r.trends[name] {
			out.Success = max(out.Success, t.GetLastSuccess())
			out.Error = max(out.Error, t.GetLastError())
			out.Unanswered = max(out.Unanswered, t.GetLastUnanswered())
		}
	}
	return out
}

func (a *amounts) successes() float32 {
	return float32(a.sum(Responses1xx, Responses2xx, Responses3xx))
}

func (a *amounts) redirects() float32 {
	return max(0, a.counters[Responses3xx]-a.counters[NotModified])
}

// addTrends adds what the health of sites needs to an answer about routes.
func (f *fleet) addTrends(out *trafficpb.Fleet, slot int64, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	trends, unhealthy := make(map[*row]*trafficpb.Trend, len(out.Rows)), map[*row]*trafficpb.Hosts{}
	for _, encoded := range out.Rows {
		r := f.rows[Route][encoded.Name]
		if r == nil || r.history == nil { // swept in the meantime
			continue
		}
		values := make([]float32, 2*slots)
		encoded.Trend = &trafficpb.Trend{Successes: values[:slots], Errors: values[slots:]}
		encoded.Trend.LastSuccess = r.lastSuccess
		encoded.Trend.LastUnanswered = r.lastUnanswered
		if !r.lastError.IsZero() {
			encoded.Trend.LastError = r.lastError.UnixNano()
		}
		trends[r] = encoded.Trend
		for i := range r.history {
			x := &r.history[i]
			age := slot - x.number
			if age < 0 || age >= slots {
				continue
			}
			encoded.Trend.Successes[age] = x.successes()
			encoded.Trend.Errors[age] = x.counters[Responses5xx]
			if n := x.redirects(); n > 0 {
				if encoded.Trend.Redirects == nil {
					encoded.Trend.Redirects = make([]float32, slots)
				}
				encoded.Trend.Redirects[age] = n
			}
		}
	}
	for s := range f.streams {
		if !s.current(now) {
			continue
		}
		out.IntervalSeconds = max(out.IntervalSeconds, s.interval.Seconds())
		for r, x := range s.series {
			if t := trends[r]; t != nil && !s.predates(r) {
				t.LatestSuccesses, t.LatestErrors = t.LatestSuccesses+x.successes(), t.LatestErrors+x.counters[Responses5xx]
				t.LatestRedirects += x.redirects()
				t.LatestUnanswered += float32(max(0, x.started()-x.responses()))
				t.Succeeded = t.Succeeded || x.totals[Responses2xx] > 0 || x.totals[Responses3xx] > 0
				if r.reused {
					t.Succeeded = r.lastSuccess != 0
				}
			} else if x.report == s.reports && x.hosts.anyUnhealthy() {
				view := &trafficpb.Hosts{Healthy: x.hosts.healthy, Total: x.hosts.expected(), ProxiesWithNone: 1 - min(x.hosts.healthy, 1)}
				if tried := x.panicModeAt(s.at); now.UnixNano()-tried.at < int64(MaxWindow) {
					view.TriedAt, view.Succeeded = tried.at, tried.succeeded
				}
				unhealthy[r] = worseHosts(unhealthy[r], view)
			}
		}
	}
	out.Unhealthy = map[string]*trafficpb.Hosts{}
	for name, r := range f.rows[Cluster] {
		if h := unhealthy[r]; h != nil {
			out.Unhealthy[name] = h
		}
	}
}

// worseHosts merges a, which may be nil, into b.
func worseHosts(a, b *trafficpb.Hosts) *trafficpb.Hosts {
	if a != nil && a.Healthy < b.Healthy {
		b.Healthy, b.Total = a.Healthy, a.Total
	}
	b.ProxiesWithNone += a.GetProxiesWithNone()
	if a.GetTriedAt() > b.TriedAt {
		b.TriedAt, b.Succeeded = a.TriedAt, a.Succeeded
	}
	return b
}

// Trend sums the named routes.
func (r *Routes) Trend(names []string) (out Trend) {
	for _, name := range names {
		for _, t := range r.trends[name] {
			for i := range min(len(out.Timeline), len(t.GetSuccesses()), len(t.GetErrors())) {
				out.Timeline[i].Add(Outcomes{Successes: float64(t.Successes[i]), Errors: float64(t.Errors[i])})
			}
			for i := range min(len(out.Timeline), len(t.GetRedirects())) {
				out.Timeline[i].Redirects += float64(t.Redirects[i])
			}
			out.Latest.Add(Outcomes{Successes: float64(t.GetLatestSuccesses()), Errors: float64(t.GetLatestErrors())})
			out.Latest.Redirects += float64(t.GetLatestRedirects())
			out.Unanswered += float64(t.GetLatestUnanswered())
			out.Succeeded = out.Succeeded || t.GetSucceeded()
		}
	}
	return out
}
