package traffic

import (
	"bytes"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

// lateness is how long after its second missed report an open stream stops being current.
const lateness = 3 * time.Second

// Stream receives the reports of one Envoy process.
type Stream struct {
	fleet  *fleet
	proxy  *proxy
	number uint64 // unique in the fleet
	series map[*row]*series
	// summed lists the series other than routes. A digest reads them all, which is slow in a map.
	summed []*series
	digest digest

	journal journal.Source
	// revision is the proxy's at the start of the latest report's interval, or 0.
	revision uint64
	// responses collects the counts for the journal during Add.
	responses []journal.Count

	reports  int           // so far
	at       time.Time     // arrival of the latest report
	stamp    int64         // its timestamp, by the proxy's clock
	interval time.Duration // the time that it covers; 0 for the first report
	delay    time.Duration // how much longer it took to arrive than the fastest report

	// formatVotes is positive if recent reports had totals, and negative if they had deltas.
	formatVotes int

	batched bool // reports consist of several messages
	deltas  bool // counters are increases rather than totals
	lossy   bool // a sample was dropped, so an unknown counter may not be new
	// lossyRoutes is the same for routes.
	lossyRoutes bool
	visible     bool // no stats_matcher hides all traffic
	closed      bool
}

// series is one stream's view of a row. It exists only if the row has counters or unhealthy hosts.
type series struct {
	row    *row
	stream uint64 // its number
	report int    // the latest one that mentioned the row
	used   usedAmounts
	hosts  hostView
	totals [counters]uint32 // an overflow looks like a reset
	known  uint32           // bit set of totals
	// grpcTotal sums the GRPCErrors samples of the latest report. totals has the previous report's sum.
	grpcTotal uint32
	panicMode panicMode
	amounts
	restarts
}

type hostView struct {
	healthy, total, excluded uint32
	hasHealthy, hasTotal     bool
}

func (v *hostView) set(x *Sample) {
	n := uint32(min(x.Value, math.MaxInt32))
	switch x.Metric {
	case HealthyHosts:
		v.healthy, v.hasHealthy = n, true
	case TotalHosts:
		v.total, v.hasTotal = n, true
	default:
		v.excluded = n
	}
}

// expected returns the number of hosts that should be healthy.
func (v *hostView) expected() uint32 { return max(v.healthy, v.total-min(v.total, v.excluded)) }

func (v *hostView) allHealthy() bool { return v.hasHealthy && v.hasTotal && v.healthy == v.expected() }

func (v *hostView) anyUnhealthy() bool { return v.hasHealthy && v.hasTotal && v.healthy < v.expected() }

// Add records one message. stamp is its timestamp in milliseconds, or 0. Consecutive messages with the
// same timestamp are parts of one report.
func (s *Stream) Add(samples []Sample, stamp int64, now time.Time) {
	s.fleet.store.sweep(now)
	s.fleet.applyMoves(s.journal.Tenant, s.journal.Fleet, now)
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	continued := s.reports > 0 && (stamp != 0 && stamp == s.stamp || stamp == 0 && !now.After(s.at))
	if continued {
		s.batched = true
	} else {
		s.beginReport(stamp, now)
	}
	s.addHosts(samples)
	for i := range samples {
		switch x := &samples[i]; x.Metric {
		case RuntimeLoads:
			s.detectFormat(x.Value, samples)
			continue
		case MultiplexedConnections:
			if r := s.row(x); r != nil {
				r.http = true
			}
		}
		s.visible = true
	}
	// The first pass shows which clusters exist, including those that have never had a host.
	for _, dependent := range []bool{false, true} {
		for i := range samples {
			if x := &samples[i]; x.Metric <= Latency && x.Metric.Dependent() == dependent {
				s.addTraffic(x)
			}
		}
	}
	for i := range samples {
		// A batched report has its histograms after all counters.
		x := &samples[i]
		if (x.Kind == Cluster || x.Kind == Route) && (x.Metric == Latency || x.Metric == Attempts && !s.batched) {
			s.recoverRestarts(s.fleet.rows[x.Kind][string(x.Name)])
		}
		if x.Kind == Route && x.Metric == Attempts {
			s.noteUnanswered(s.fleet.rows[Route][string(x.Name)])
		}
	}
	s.journal.Report(journal.Message{
		Interval: s.interval, Counts: s.responses, Continued: continued,
		Incomplete: s.lossyRoutes || s.batched && s.reports <= 2,
	}, now)
	s.responses = nil
	s.digest.valid = false
	if !s.batched { // the report is complete, and its series are still in the CPU's cache
		s.digested()
	}
}

// noteUnanswered records whether the latest report has more requests than responses. r may be nil.
func (s *Stream) noteUnanswered(r *row) {
	if x := s.find(r); x != nil && x.started() > x.responses() && !s.predates(r) {
		r.lastUnanswered = s.at.UnixNano()
	}
}

// Close ends the stream. Its latest report stays current while the proxy reconnects.
func (s *Stream) Close() {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	if s.closed = true; s.interval == 0 {
		s.remove()
	}
}

func (s *Stream) remove() {
	s.fleet.release(len(s.series) * seriesBytes)
	delete(s.fleet.streams, s)
	if s.proxy.streams--; s.proxy.streams == 0 {
		delete(s.fleet.proxies, s.proxy.id)
	}
}

// expiry returns when the latest report stops being current.
func (s *Stream) expiry() time.Time {
	if s.closed {
		// The proxy's next stream has its first rates after two intervals. They must not overlap.
		return s.at.Add(s.interval*19/10 - s.delay)
	}
	return s.at.Add(2*s.interval + lateness)
}

func (s *Stream) current(now time.Time) bool {
	return s.visible && s.interval > 0 && now.Before(s.expiry())
}

// starting reports whether the stream will be current after its next report.
func (s *Stream) starting(now time.Time) bool { return s.reports == 1 && now.Sub(s.at) < maxGap }

func (s *Stream) beginReport(stamp int64, now time.Time) {
	// The proxy's clock is better, because messages can be delayed and then arrive together.
	s.interval = max(now.Sub(s.at), time.Millisecond)
	if s.interval > maxGap {
		s.reports, s.interval = 0, 0
	} else if ms := stamp - s.stamp; s.stamp != 0 && ms > 0 && ms <= maxGap.Milliseconds() {
		sent := time.Duration(ms) * time.Millisecond
		s.interval, s.delay = sent, max(0, s.delay+s.interval-sent)
	}
	for r, x := range s.series {
		x.panicMode = x.panicModeAt(s.at)
		x.endReport(!s.lossyFor(r))
		x.amounts, x.used = amounts{}, usedAmounts{}
		x.hosts.excluded = 0
		x.totals[GRPCErrors], x.grpcTotal = x.grpcTotal, 0
		r.recent = x
		if x.report != s.reports {
			r.recent = nil
			delete(s.series, r)
			s.fleet.release(seriesBytes)
		}
	}
	s.summed = slices.DeleteFunc(s.summed, func(x *series) bool { return x.report != s.reports })
	s.reports, s.at, s.stamp = s.reports+1, now, stamp
	s.revision = s.journal.ReportedRevision()
	if f, start := s.fleet, now.Add(-s.interval); s.interval > 0 && (f.since.IsZero() || start.Before(f.since)) {
		f.since = start
	}
}

// addHosts records the host gauges.
func (s *Stream) addHosts(samples []Sample) {
	const onStack = 64 // spares small reports two allocations; more would grow every stream's stack
	rows, gauges := make([]*row, 0, onStack), make([]*Sample, 0, onStack)
	for i := range samples {
		if x := &samples[i]; x.Metric >= HealthyHosts && x.Metric <= ExcludedHosts {
			if r := s.row(x); r != nil {
				r.pending.set(x)
				rows, gauges = append(rows, r), append(gauges, x)
			}
		}
	}
	expiry := s.expiry()
	for i, r := range rows {
		view := &r.pending
		if !view.allHealthy() || s.find(r) != nil {
			x := s.seriesOf(r)
			if x == nil {
				continue
			}
			view = &x.hosts
			view.set(gauges[i])
		}
		if view.allHealthy() && s.interval > 0 {
			r.hosts, r.hostsUntil = view.healthy, latest(r.hostsUntil, expiry)
		}
	}
	for _, r := range rows {
		r.pending = hostView{}
	}
}

// row returns a sample's row, and creates it if necessary. It returns nil to ignore the sample.
func (s *Stream) row(x *Sample) *row {
	rows := s.fleet.rows[x.Kind]
	r := rows[string(x.Name)]
	if r == nil {
		if x.Metric == GRPCErrors || x.Kind == Cluster && x.Metric.Dependent() && bytes.IndexByte(x.Name, '.') >= 0 {
			return nil
		}
		if !utf8.Valid(x.Name) || !s.reserveRow(x.Name, x.Kind == Route) {
			return nil
		}
		r = &row{name: string(x.Name), route: x.Kind == Route}
		rows[r.name] = r
	}
	r.seen = s.at
	return r
}

// find returns the stream's series of a row, or nil. r may be nil.
func (s *Stream) find(r *row) *series {
	if r != nil && r.recent != nil && r.recent.stream == s.number {
		return r.recent
	}
	return s.series[r]
}

// seriesOf returns nil if the memory limit is reached.
func (s *Stream) seriesOf(r *row) *series {
	x := s.find(r)
	if x == nil {
		if !s.reserve(seriesBytes, r.route) {
			return nil
		}
		x = &series{row: r, stream: s.number}
		x.panicMode.active = r.hostsUntil.IsZero() // a new cluster has never had a healthy host
		s.series[r] = x
		if !r.route {
			s.summed = append(s.summed, x)
		}
	}
	x.report = s.reports
	return x
}

func (s *Stream) reserveRow(name []byte, route bool) bool {
	rows := s.fleet.rowCount()
	if route {
		rows = len(s.fleet.rows[Route])
	}
	if rows >= maxFleetRows {
		s.drop(route)
		return false
	}
	return s.reserve(rowBytes+len(name), route)
}

func (s *Stream) reserve(n int, route bool) bool {
	ok := s.fleet.reserve(n, route)
	if !ok {
		s.drop(route)
	}
	return ok
}

// Truncate records that the caller has left samples out of the latest message.
func (s *Stream) Truncate() {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	s.drop(false)
}

// drop records that a sample was left out. Routes reach each limit first, so they are always affected.
func (s *Stream) drop(onlyRoutes bool) {
	f := s.fleet
	f.store.dropped.Inc()
	s.lossyRoutes, f.routesTruncatedUntil = true, latest(f.routesTruncatedUntil, s.expiry())
	if !onlyRoutes {
		s.lossy, f.truncatedUntil = true, latest(f.truncatedUntil, s.expiry())
	}
}

func (s *Stream) lossyFor(r *row) bool { return s.lossy || r.route && s.lossyRoutes }

func (s *Stream) addTraffic(sample *Sample) {
	r, m := s.row(sample), sample.Metric
	switch {
	case r == nil, m == ConnectionOverflows && r.http:
		return
	case (m == Attempts || m == Cancelled) && sample.Kind == Cluster && !r.http:
		return // Envoy counts a TCP connection as a request too
	case m == HTTP1Connections:
		r.http = true
	}
	x := s.seriesOf(r)
	if x == nil {
		return
	}
	if m == Latency {
		for i, n := range &sample.Latency {
			if n != 0 {
				x.latency[i] += n
				x.used.latency |= 1 << i
			}
		}
		if !s.predates(r) {
			s.spread(r, func(a *amounts, share float64) { addScaled(a.latency[:], sample.Latency[:], share) })
		}
		return
	}
	s.count(r, x, m, float64(s.increase(r, x, m, uint32(uint64(sample.Value)&math.MaxUint32))))
}

// count adds n events to the latest report and the history.
func (s *Stream) count(r *row, x *series, m Metric, n float64) {
	if n == 0 || s.interval == 0 {
		return
	}
	x.counters[m] += float32(n)
	x.used.counters |= 1 << m
	if r.route && m <= Responses5xx {
		outcomes := [...]journal.Outcome{Responses4xx: journal.ClientError, Responses5xx: journal.ServerError}
		s.responses = append(s.responses, journal.Count{Name: r.name, Outcome: outcomes[m], N: float32(n)})
	}
	if s.predates(r) {
		return
	}
	s.spread(r, func(a *amounts, share float64) { a.counters[m] += float32(n * share) })
	if m == Responses5xx || m == ConnectFailures || m == NoHealthyUpstream || m == NoCluster || m == GRPCErrors {
		r.lastError = s.at
		s.fleet.lastError = s.at
	}
	switch m {
	case ConnectFailures, NoHealthyUpstream, NoCluster:
		r.lastUnreachable = s.at.UnixNano()
	case Attempts:
		r.lastConnected = s.at.UnixNano()
	}
	if r.route && m <= Responses3xx {
		r.lastSuccess = s.at.UnixNano()
	}
}

// increase returns how much a counter has grown since the previous report.
func (s *Stream) increase(r *row, x *series, m Metric, value uint32) uint32 {
	before, known := x.totals[m], x.known&(1<<m) != 0
	x.known |= 1 << m
	x.reported |= 1 << m
	if s.deltas {
		x.totals[m] = value
		return value
	}
	if m == GRPCErrors {
		before, x.grpcTotal = max(before, x.grpcTotal), x.grpcTotal+value
		value = max(before, x.grpcTotal)
	} else {
		x.totals[m] = value
	}
	switch {
	case known && value < before: // it was reset
		x.decreased = true
		return value
	case known:
		if m <= Responses5xx {
			x.subtracted[m] = before
		}
		return value - before
	case s.lossyFor(r) || s.batched && s.reports <= 2: // it may have been ignored before
		return 0
	}
	return value // Envoy omits a counter until its first increment
}

// spread calls add for each history slot that the latest report covers, with the slot's share of it.
func (s *Stream) spread(r *row, add func(a *amounts, share float64)) {
	if s.interval == 0 {
		return
	}
	if r.history == nil {
		if !s.reserve(historyBytes, r.route) {
			return
		}
		r.history = new([slots]slot)
	}
	const width = int64(MinWindow)
	end := s.at.UnixNano()
	start := end - int64(s.interval)
	for n := start / width; n*width < end; n++ {
		to := &r.history[n%slots]
		if to.number < n {
			*to = slot{number: n}
		}
		if to.number == n {
			add(&to.amounts, float64(min(end, (n+1)*width)-max(start, n*width))/float64(s.interval))
		}
	}
}
