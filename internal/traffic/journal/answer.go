package journal

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// selection is a span without its names.
type selection struct {
	first, last uint64
	since       time.Time
}

func (s selection) has(revision uint64) bool { return revision >= s.first && revision <= s.last }

func (s selection) includes(p *period) bool {
	if p == nil || p.routes == nil || p.first < s.first || p.last > s.last {
		return false
	}
	return !p.start.Before(s.since) || p.logged && p.end.After(s.since)
}

// Answer returns the evidence for each span of a query, or nil if the fleet has no recent requests.
func (j *Journal) Answer(q *trafficpb.Query, now time.Time) (out []*trafficpb.Evidence) {
	if len(q.GetSpans()) == 0 || len(q.GetFleets()) == 0 {
		return nil
	}
	st := j.state()
	key := keyOf(st, q.GetTenant(), q.GetFleets()[0])
	d, counted := st.Delivery(key.tenant, key.fleet), map[selection]*trafficpb.Evidence{}
	j.mu.Lock()
	f := j.fleets[key]
	j.mu.Unlock()
	if f == nil {
		return nil
	}
	for _, span := range q.GetSpans() {
		s := selection{span.GetFirst(), span.GetLast(), now.Add(-time.Duration(span.GetMaxAgeMs()) * time.Millisecond)}
		// Count the proxies first, so that the evidence has the reports of all that are not waiting.
		if counted[s] == nil && slices.ContainsFunc(d.Revisions(), s.has) {
			counted[s] = countProxies(st, key, s, j.reporters(f, s, now))
		}
		var moves Moves
		if s.first == 0 && len(span.GetNames()) > 0 { // the span means today's rules, however old they are
			moves = j.Moves(key.tenant, key.fleet, now)
		}
		e := j.evidence(f, s, span.GetNames(), moves, now)
		e.Proxies, e.Waiting = counted[s].GetProxies(), counted[s].GetWaiting()
		out = append(out, e)
	}
	return out
}

func (j *Journal) evidence(f *fleet, s selection, names []string, moves Moves, now time.Time) *trafficpb.Evidence {
	j.mu.Lock()
	defer j.mu.Unlock()
	out, most := &trafficpb.Evidence{}, float32(0)
	for _, p := range f.periods {
		if !s.includes(p) {
			continue
		}
		var counts []float32
		for _, name := range names {
			e, ok := p.routes[name]
			if !ok || moves.Of(name).Follows(p.first) {
				continue
			}
			if counts == nil {
				counts = make([]float32, Outcomes)
			}
			for i, n := range e.counts {
				counts[i] += n
			}
			if n := slices.Max(e.counts[:]); p.logged && n > most {
				out.Reason, most = e.reason, n
			}
		}
		if counts != nil || !p.logged {
			out.Periods = append(out.Periods, &trafficpb.Period{
				StartAgeMs: now.Sub(p.start).Milliseconds(), EndAgeMs: now.Sub(p.end).Milliseconds(),
				ProxySeconds: float32(p.proxySeconds), Counts: counts,
			})
		}
	}
	return out
}

// reporter is a proxy with current metrics. It is waiting if its latest report is not selected.
type reporter struct {
	proxy              string
	waiting, succeeded bool
}

func (j *Journal) reporters(f *fleet, s selection, now time.Time) (out []reporter) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for proxy, report := range f.proxies {
		if now.Before(report.expires) {
			out = append(out, reporter{proxy, !s.includes(report.period), now.Sub(report.succeeded) < Retention})
		}
	}
	return out
}

// countProxies counts the reporters that run a selected revision.
func countProxies(st *fsm.State, key fleetKey, s selection, reporters []reporter) *trafficpb.Evidence {
	out, d := &trafficpb.Evidence{}, st.Delivery(key.tenant, key.fleet)
	// Canaries without visitors, such as standby machines, say nothing about the other proxies.
	representative := d.Since() == 0
	for _, r := range reporters {
		if revision, held := revisionOf(st, d, key, r.proxy); s.has(revision) && !held {
			out.Proxies++
			representative = representative || r.succeeded
			if r.waiting {
				out.Waiting++
			}
		}
	}
	if !representative {
		out.Waiting = out.Proxies
	}
	return out
}
