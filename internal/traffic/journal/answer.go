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
	j.mu.Lock()
	defer j.mu.Unlock()
	f := j.fleets[key]
	if f == nil {
		return nil
	}
	counted := map[selection]*trafficpb.Evidence{}
	for _, span := range q.GetSpans() {
		s := selection{span.GetFirst(), span.GetLast(), now.Add(-time.Duration(span.GetMaxAgeMs()) * time.Millisecond)}
		e := f.evidence(s, span.GetNames(), now)
		if same := counted[s]; same != nil {
			e.Proxies, e.Waiting = same.Proxies, same.Waiting
		} else {
			e.Proxies, e.Waiting = f.countProxies(st, key, s, now)
			counted[s] = e
		}
		out = append(out, e)
	}
	return out
}

func (f *fleet) evidence(s selection, names []string, now time.Time) *trafficpb.Evidence {
	out, most := &trafficpb.Evidence{}, float32(0)
	for _, p := range f.periods {
		if !s.includes(p) {
			continue
		}
		var counts []float32
		for _, name := range names {
			e, ok := p.routes[name]
			if !ok {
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

// countProxies counts the reporting proxies that run a selected revision, and those of them whose
// latest report is not selected.
func (f *fleet) countProxies(st *fsm.State, key fleetKey, s selection, now time.Time) (proxies, waiting uint32) {
	d := st.Delivery(key.tenant, key.fleet)
	selected := func(revision uint64) bool { return revision >= s.first && revision <= s.last }
	if !slices.ContainsFunc(d.Revisions(), selected) {
		return 0, 0
	}
	// Canaries without visitors, such as standby machines, say nothing about the other proxies.
	representative := d.Since() == 0
	for proxy, report := range f.proxies {
		if now.Before(report.expires) && selected(revisionOf(st, d, key, proxy)) {
			proxies++
			representative = representative || now.Sub(report.succeeded) < Retention
			if !s.includes(report.period) {
				waiting++
			}
		}
	}
	if !representative {
		return proxies, proxies
	}
	return proxies, waiting
}
