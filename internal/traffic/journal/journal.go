// Package journal counts each route's recent requests by the revision that served them. It is a
// node's evidence for package sitecheck.
//
// Neither statistics nor log entries carry a revision, and a route's name can denote another rule in
// the next revision. So the journal notes which revision the state assigns to a proxy whenever data
// arrives. The proxy may not have ACKed that revision yet; a query's maximum age excludes that time.
// A held proxy keeps restarting, so its requests are no evidence about any revision.
//
// The goroutines of metrics and log streams write, and those of queries read.
package journal

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// Retention is the time for which requests are kept.
	Retention = 5 * time.Minute
	// MaxQuerySpans keeps a node's response below the size limit of gRPC.
	MaxQuerySpans = 250
	// resolution is the time within which the reports of one period begin.
	resolution = 5 * time.Second
	// flushInterval is how long Envoy buffers a log entry.
	flushInterval = time.Second

	// maxEntries is the number of counts that a node keeps for the site check, at about 150 bytes each.
	// A busy route needs up to 60. Above it, a large fleet's new counts replace its oldest ones.
	maxEntries = 250_000
	// A fleet keeps reservedEntries whatever the other fleets use.
	reservedEntries = 128
)

// Outcome says how a request ended. Nodes exchange these numbers, so only append.
type Outcome uint8

// The first three outcomes come from route statistics, and the others from the request log.
const (
	Success Outcome = iota
	ClientError
	ServerError
	// Unreachable is a ServerError because the proxy could not use the backend, and Failed is any other.
	Unreachable
	Failed
	// Refused is a ClientError with which the backend denies access, and Misdirected is any other.
	Refused
	Misdirected
	// Hidden is an error that the statistics count as a Success, such as a gRPC status.
	Hidden
	// Invalid is the response of a rule without a valid backend, and Denied that of a filter. The
	// statistics count neither.
	Invalid
	Denied
	// Abandoned is a request whose client left.
	Abandoned
	// Inherited is the failure of a slow request that began with an earlier revision, and so may have
	// gone to the old backend.
	Inherited
	// Outcomes is the number of outcomes.
	Outcomes
)

// Count is a number of a route's requests.
type Count struct {
	Name    string
	Outcome Outcome
	N       float32
	// Reason and Duration are those of a logged failure.
	Reason   string
	Duration time.Duration
}

// LogName returns the name under which a route's log entries are counted.
func LogName(site, route string) string { return site + " " + route }

// Journal is safe for concurrent use. A nil Journal records nothing.
type Journal struct {
	// Vacated, if set before the first use, returns the names that lose their rule between two revisions.
	Vacated func(before, after *fsm.Revision) []string

	state        func() *fsm.State
	limit        int
	moveSequence atomic.Uint64

	mu       sync.Mutex // also guards the fleets
	fleets   map[fleetKey]*fleet
	trackers map[fleetKey]*tracker
	entries  int
	swept    time.Time
}

// fleetKey includes the index at which the fleet was created, because its revisions start again.
type fleetKey struct {
	tenant, fleet string
	created       uint64
}

// fleet exists only while it has recent requests.
type fleet struct {
	periods []*period // in order of creation
	proxies map[string]latestReport
	entries int // including one for each period
	active  time.Time
}

type latestReport struct {
	period  *period // nil for a stream's first report
	expires time.Time
	// succeeded is when the proxy last reported a success of any route.
	succeeded time.Time
}

type periodKey struct {
	slot int64
	// first and last enclose the revisions that the proxies ran.
	first, last uint64
	logged      bool
}

type period struct {
	periodKey

	start, end   time.Time
	proxySeconds float64
	// routes is nil once the period is discarded. Dropping single counts could hide successes.
	routes map[string]entry
}

type entry struct {
	counts [Outcomes]float32
	reason string
}

// New returns an empty journal and registers its metric. state returns this node's newest state.
func New(state func() *fsm.State, registry prometheus.Registerer) *Journal {
	j := &Journal{state: state, limit: maxEntries, fleets: map[fleetKey]*fleet{}, trackers: map[fleetKey]*tracker{}}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ecp_site_check_entries",
		Help: "Request counts kept for the site check. Above 250,000, large fleets keep less than five minutes.",
	}, func() float64 {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.sweep(time.Now())
		return float64(j.entries)
	}))
	return j
}

// Source is a metrics or log stream of one proxy. Only one goroutine may use it.
type Source struct {
	Journal              *Journal
	Tenant, Fleet, Proxy string

	revision  uint64 // when the latest report arrived
	held      bool   // likewise
	period    *period
	succeeded time.Time
}

// Message is a report of route statistics, or a part of one.
type Message struct {
	// Interval is the time that the report covers. It is 0 for a stream's first report.
	Interval time.Duration
	Counts   []Count
	// Continued marks a further part of a report, and Incomplete a report that has lost samples.
	Continued, Incomplete bool
}

// Report records a message, and keeps no reference to its slice.
func (s *Source) Report(m Message, now time.Time) {
	s.write(len(m.Counts) > 0, now, func(f *fleet, revision uint64, held bool) {
		before, wasHeld := s.revision, s.held
		if !m.Continued {
			s.revision, s.period = revision, nil
			s.held = held
		}
		if f == nil {
			return
		}
		isEvidence := min(before, revision) > 0 && !wasHeld && !held
		if !m.Continued && m.Interval > 0 && isEvidence {
			s.period = f.extend(periodKey{first: min(before, revision), last: max(before, revision)}, now.Add(-m.Interval), now)
			s.period.proxySeconds += m.Interval.Seconds()
		}
		if slices.ContainsFunc(m.Counts, func(c Count) bool { return c.Outcome == Success }) {
			s.succeeded = now
		}
		f.proxies[s.Proxy] = latestReport{s.period, now.Add(2*cmp.Or(m.Interval, resolution) + resolution), s.succeeded}
		if m.Incomplete && s.period != nil {
			f.discard(s.period)
		}
		f.add(s.period, m.Counts)
	})
}

// Log records log entries. It may modify the slice, but keeps no reference to it.
func (s *Source) Log(counts []Count, now time.Time) {
	s.write(len(counts) > 0, now, func(f *fleet, revision uint64, held bool) {
		if len(counts) > 0 && revision > 0 && !held {
			s.markInherited(counts, revision, now)
			f.add(f.extend(periodKey{first: revision, last: revision, logged: true}, now.Add(-flushInterval), now), counts)
		}
	})
}

func (s *Source) markInherited(counts []Count, revision uint64, now time.Time) {
	st, delivered := s.Journal.state(), int64(0)
	if r, ok := st.Rollout(s.Tenant, s.Fleet, revision); ok {
		delivered = max(r.StartedAt, r.Steps[r.Step].GetSince(), r.SpreadAt)
	}
	for i, c := range counts {
		if c.Duration >= flushInterval && now.Add(-flushInterval-c.Duration).UnixNano() < delivered {
			counts[i].Outcome = Inherited
		}
	}
}

// write calls do with the proxy's fleet, which is nil if it has no requests, with the proxy's revision,
// and with whether the proxy is held.
func (s *Source) write(hasRequests bool, now time.Time, do func(f *fleet, revision uint64, held bool)) {
	j := s.Journal
	if j == nil {
		return
	}
	st := j.state()
	key := keyOf(st, s.Tenant, s.Fleet)
	revision, held := revisionOf(st, st.Delivery(s.Tenant, s.Fleet), key, s.Proxy)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sweep(now)
	f := j.fleets[key]
	switch {
	case f == nil && !hasRequests:
		do(nil, revision, held)
		return
	case f == nil:
		f = &fleet{proxies: map[string]latestReport{}, active: now}
		j.fleets[key] = f
	case hasRequests:
		f.active = now
	}
	before, others := f.entries, j.entries-f.entries
	do(f, revision, held)
	for f.entries > max(j.limit-others, before, reservedEntries) {
		f.dropOldest()
	}
	j.entries = others + f.entries
}

func keyOf(st *fsm.State, tenant, name string) fleetKey {
	f, _ := st.Fleet(tenant, name)
	return fleetKey{tenant, name, f.GetCreatedIndex()}
}

// revisionOf returns a proxy's assigned revision, or 0 if the proxy cannot be running it, and
// whether the proxy is held on that revision.
func revisionOf(st *fsm.State, d fsm.Delivery, key fleetKey, proxy string) (revision uint64, held bool) {
	p, ok := st.Proxy(key.tenant, proxy)
	if !ok || p.Fleet != key.fleet || len(p.Streams) == 0 {
		return 0, false
	}
	place := fsm.Place(key.tenant, key.fleet, proxy)
	assigned := d.RevisionFor(proxy, place, p)
	// Rollouts continue beside rejected secrets and endpoints, and beside an earlier revision's rejection.
	ofRevision := func(r *fsmpb.Rejection) bool {
		isLive := r.TypeUrl == fsm.TypeSecret || r.TypeUrl == fsm.TypeEndpoints
		return !isLive && (r.Revision == 0 || r.Revision >= assigned)
	}
	if slices.ContainsFunc(p.Rejections, ofRevision) {
		return 0, false
	}
	return assigned, d.IsHeld(proxy, place, p)
}

// extend returns the period for some data, and makes it cover their time.
func (f *fleet) extend(key periodKey, start, end time.Time) *period {
	key.slot = start.UnixNano() / int64(resolution)
	for _, p := range slices.Backward(f.periods) {
		if p.periodKey == key {
			if start.Before(p.start) {
				p.start = start
			}
			p.end = end
			return p
		}
	}
	p := &period{periodKey: key, start: start, end: end, routes: map[string]entry{}}
	f.periods = append(f.periods, p)
	f.entries++
	return p
}

func (f *fleet) add(p *period, counts []Count) {
	if p == nil || p.routes == nil {
		return
	}
	f.entries -= len(p.routes)
	for _, c := range counts {
		e := p.routes[c.Name]
		e.counts[c.Outcome] += c.N
		if e.counts[c.Outcome] == slices.Max(e.counts[:]) {
			e.reason = c.Reason
		}
		p.routes[c.Name] = e
	}
	f.entries += len(p.routes)
}

func (f *fleet) discard(p *period) {
	f.entries -= len(p.routes)
	p.routes = nil
}

func (f *fleet) dropOldest() {
	f.discard(f.periods[0])
	f.periods = f.periods[1:]
	f.entries--
}

// sweep frees expired data. j.mu is held.
func (j *Journal) sweep(now time.Time) {
	if now.Sub(j.swept) < resolution {
		return
	}
	j.swept, j.entries = now, 0
	maps.DeleteFunc(j.trackers, func(_ fleetKey, t *tracker) bool { return now.Sub(t.used) > 2*Retention })
	for key, f := range j.fleets {
		idle := now.Sub(f.active) > Retention
		for len(f.periods) > 0 && (idle || now.Sub(f.periods[0].end) > Retention) {
			f.dropOldest()
		}
		maps.DeleteFunc(f.proxies, func(_ string, r latestReport) bool { return now.After(r.expires) })
		j.entries += f.entries
		if idle {
			delete(j.fleets, key)
		}
	}
}
