package traffic

import (
	"iter"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Answer returns this node's share of the fleets that a query names.
func (s *Store) Answer(q *trafficpb.Query, now time.Time) (out []*trafficpb.Fleet) {
	if q.GetRows() == nil {
		return nil
	}
	for _, name := range q.GetFleets() {
		if f := s.find(q.GetTenant(), name); f != nil {
			answer := f.answerQuery(q, name, now)
			answer.Name = name
			out = append(out, answer)
		}
	}
	return out
}

func (f *fleet) answerQuery(q *trafficpb.Query, name string, now time.Time) (answer *trafficpb.Fleet) {
	slot := q.GetTimelineSlot()
	switch {
	case q.GetRows().GetRoutes():
		f.applyMoves(q.GetTenant(), name, now)
		answer = f.answerRoutes(q.GetRows(), now)
		if slot != 0 {
			f.addTrends(answer, slot, now)
		}
	case slot != 0:
		answer = f.answerTotals(slot, now)
	default:
		answer = f.answer(q.GetRows(), now)
	}
	if watch, wanted := q.GetWatches()[name]; wanted {
		f.addClusterUse(answer, watch.GetClusters(), now)
	}
	return answer
}

// total is the sum of a row over streams or nodes.
type total struct {
	amounts
	hosts     *trafficpb.Hosts
	lastError int64
	// failingProxies counts the proxies on which most requests fail. failingProxy is the first by name.
	failingProxies uint32
	failingProxy   string
	seconds        float64 // the time that the rates cover; set by Merge
}

func (t *total) addFailingProxies(n uint32, first string) {
	if n > 0 && (t.failingProxies == 0 || first < t.failingProxy) {
		t.failingProxy = first
	}
	t.failingProxies += n
}

// addHosts keeps the view with the smaller share of healthy hosts.
func (t *total) addHosts(h *trafficpb.Hosts) {
	share := func(h *trafficpb.Hosts) float64 { return float64(h.Healthy) / float64(max(h.Total, 1)) }
	if h != nil && (t.hosts == nil || share(h) < share(t.hosts)) {
		t.hosts = h
	}
}

func (f *fleet) answer(q *trafficpb.Selection, now time.Time) *trafficpb.Fleet {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := &trafficpb.Fleet{Seconds: 1, Truncated: now.Before(f.truncatedUntil)}
	var w *window
	if ms := q.GetWindowMs(); ms > 0 {
		w = f.window(time.Duration(min(ms, MaxWindow.Milliseconds()))*time.Millisecond, now)
		out.Seconds = w.seconds
	}
	totals := f.sumStreams(out, w, now)
	add := func(kind Kind, name string, r *row) {
		t := totals[r]
		if t == nil {
			t = &total{}
		}
		if w != nil && r.history != nil {
			for x, weight := range w.slots(r.history) {
				t.add(x, weight)
			}
		}
		if !q.GetBrief() && t.hosts == nil && now.Before(r.hostsUntil) {
			t.hosts = &trafficpb.Hosts{Healthy: r.hosts, Total: r.hosts}
		}
		if now.Sub(r.lastError) < MaxWindow {
			t.lastError = r.lastError.UnixNano()
		}
		if t.hosts != nil || t.amounts != (amounts{}) || totals[r] != nil && (!q.GetBrief() || t.lastError != 0) {
			out.Rows = append(out.Rows, t.encode(kind, name, q.GetBrief()))
		}
	}
	for _, name := range q.GetClusters() {
		if r := f.rows[Cluster][name]; r != nil {
			add(Cluster, name, r)
		}
	}
	if len(q.GetClusters()) == 0 {
		for _, kind := range fleetKinds() {
			for name, r := range f.rows[kind] {
				add(kind, name, r)
			}
		}
	}
	return out
}

// sumStreams sums the current reports and counts their proxies in out. Without a window, the sums are
// rates. With one, they extend each report to now, because the history lacks that time.
func (f *fleet) sumStreams(out *trafficpb.Fleet, w *window, now time.Time) map[*row]*total {
	totals := map[*row]*total{}
	f.queries++
	for s := range f.streams {
		if s.starting(now) {
			out.Starting++
		}
		if !s.current(now) {
			continue
		}
		s.countProxy(out)
		out.IntervalSeconds = max(out.IntervalSeconds, s.interval.Seconds())
		weight := 1 / s.interval.Seconds()
		if w != nil {
			weight *= w.secondsAfter(s.at)
		}
		d := s.digested()
		values := d.values
		for _, e := range d.entries {
			t := e.row.total
			if t == nil {
				t = &total{}
				e.row.total = t
				totals[e.row] = t
			}
			values = addUsed(t.counters[:], values, e.used.counters, float32(weight))
			values = addUsed(t.latency[:], values, e.used.latency, float32(weight))
		}
		for _, x := range d.troubled {
			if x.hosts.anyUnhealthy() {
				x.row.total.addHosts(&trafficpb.Hosts{Healthy: x.hosts.healthy, Total: x.hosts.expected()})
			}
			if x.mostlyFails() {
				x.row.total.addFailingProxies(1, s.proxy.id)
			}
		}
	}
	for r := range totals {
		r.total = nil
	}
	return totals
}

// countProxy counts the stream's proxy in out, unless the fleet's present query already has.
func (s *Stream) countProxy(out *trafficpb.Fleet) {
	if s.proxy.lastQuery != s.fleet.queries {
		s.proxy.lastQuery = s.fleet.queries
		out.Reporting++
	}
}

// window is a range of history slots that ends now. The first slot may begin before the window, so it
// counts in proportion.
type window struct {
	now, firstFrom, firstTo time.Time
	firstWeight, seconds    float64
}

// window shortens length to the time for which the fleet has a history.
func (f *fleet) window(length time.Duration, now time.Time) *window {
	if f.since.IsZero() {
		return &window{now: now, firstFrom: now, firstTo: now}
	}
	start := latest(now.Add(-length), f.since)
	n := slotAt(start)
	from, to := latest(slotStart(n), f.since), slotStart(n+1)
	return &window{
		now: now, firstFrom: from, firstTo: to,
		firstWeight: float64(to.Sub(start)) / float64(to.Sub(from)), seconds: max(0, now.Sub(start).Seconds()),
	}
}

// secondsAfter returns how much of the window lies after t, weighted as the slots are.
func (w *window) secondsAfter(t time.Time) float64 {
	all := max(0, w.now.Sub(latest(t, w.firstFrom)).Seconds())
	later := max(0, w.now.Sub(latest(t, w.firstTo)).Seconds())
	return later + w.firstWeight*(all-later)
}

// slots yields the slots of a history that are in the window, with their weights.
func (w *window) slots(history *[slots]slot) iter.Seq2[*amounts, float64] {
	return func(yield func(*amounts, float64) bool) {
		weight := w.firstWeight
		for n, last := slotAt(w.firstFrom), slotAt(w.now); n <= last; n, weight = n+1, 1 {
			if x := &history[n%slots]; x.number == n && !yield(&x.amounts, weight) {
				return
			}
		}
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (t *total) encode(kind Kind, name string, brief bool) *trafficpb.Row {
	out := &trafficpb.Row{
		Kind: uint32(kind), Name: name, Hosts: t.hosts, LastError: t.lastError,
		FailingProxies: t.failingProxies, FailingProxy: t.failingProxy,
	}
	if slices.Max(t.counters[:]) > 0 {
		out.Counters = t.counters[:]
	}
	if !brief && t.latency.count() > 0 {
		out.Latency = t.latency[:]
	}
	return out
}
