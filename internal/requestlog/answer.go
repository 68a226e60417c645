package requestlog

import (
	"net/netip"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Answer returns this node's share of the fleets that a query names, or nil if the query is not about
// the request log.
func (s *Store) Answer(q *trafficpb.Query, now time.Time) *trafficpb.RequestAnswer {
	if q.GetRequests() == nil {
		return nil
	}
	st, out := s.deps.State(), &trafficpb.RequestAnswer{Node: s.deps.Node, Started: s.started.UnixNano()}
	for _, name := range q.GetFleets() {
		key, _ := keyOf(st, q.GetTenant(), name)
		s.applyMoves(key, now)
		reporting, connected := s.deps.Proxies(q.GetTenant(), name)
		out.Fleets = append(out.Fleets, &trafficpb.FleetRequests{
			Name: name, Reporting: uint32(reporting), Connected: uint32(connected),
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Position = s.advance(now)
	for _, share := range out.Fleets {
		key, _ := keyOf(st, q.GetTenant(), share.Name)
		f := s.fleets[key]
		if f == nil {
			continue
		}
		share.Active = true
		if ms := q.GetRequests().GetWindowMs(); ms > 0 {
			start := now.Add(-time.Duration(min(ms, traffic.MaxWindow.Milliseconds())) * time.Millisecond)
			share.Counts, share.Incomplete = f.countsSince(start, q.GetTimelineSlot()), max(f.lostAt, f.uncountedAt) > start.UnixNano()
		}
		if wanted := q.GetRequests().GetEntries(); wanted != nil {
			f.addEntries(share, newFilter(wanted, s.deps.Node, now))
		}
	}
	return out
}

type filter struct {
	*trafficpb.RequestFilter
	host    string
	clients netip.Prefix
	// after is the position that entries must have arrived after.
	after int64
}

func newFilter(f *trafficpb.RequestFilter, node string, now time.Time) *filter {
	age := maxAge
	if f.SinceMs > 0 && f.SinceMs < maxAge.Milliseconds() {
		age = time.Duration(f.SinceMs) * time.Millisecond
	}
	out := &filter{RequestFilter: f, host: hostKey(f.Host), after: max(now.Add(-age).UnixNano(), position(f.After, node))}
	out.clients, _ = netip.ParsePrefix(f.Clients) // an invalid range contains nothing
	return out
}

// hostKey is equal for the spellings of a hostname that a client may send.
func hostKey(host string) string { return strings.TrimSuffix(names.Site(host), ".") }

func (f *filter) matchesStatus(status uint32) bool {
	return f.EndStatus == 0 || status >= f.MinStatus && status < f.EndStatus
}

func (f *filter) matches(e *trafficpb.Request) bool {
	switch {
	case !f.matchesStatus(e.Status), !strings.HasPrefix(e.Path, f.PathPrefix), f.RequestId != "" && e.RequestId != f.RequestId:
		return false
	case f.Host != "" && (f.host == "" || e.Site != f.host && hostKey(e.Host) != f.host):
		return false
	case f.Clients == "":
		return true
	}
	client, _ := netip.ParseAddr(e.Client)
	return f.clients.Contains(client.Unmap().WithZone(""))
}

// addEntries adds the newest matching entries or, with a cursor, the oldest.
func (f *fleet) addEntries(out *trafficpb.FleetRequests, wanted *filter) {
	take := func(e *entry) {
		if wanted.matches(e.Request) {
			out.Entries = append(out.Entries, e.Request)
		}
	}
	full := func() bool { return len(out.Entries) >= int(wanted.Limit) }
	if wanted.After == nil {
		from := wanted.after // of the time that the answer covers
		for e := f.newest; e != nil && e.Arrival > from; e = e.older {
			if take(e); full() {
				// A stream falls behind again and again, each time for at least maxLag.
				from = max(from, e.Arrival-int64(2*maxLag))
				break
			}
		}
		out.Incomplete = out.Incomplete || f.lostAt > from
		return
	}
	var first *entry
	for e := f.newest; e != nil && e.Arrival > wanted.after; e = e.older {
		first = e
	}
	for e := first; e != nil && !full(); e = e.newer {
		take(e)
	}
	out.Incomplete = out.Incomplete || f.lostAt > wanted.after || f.evictedUnread(wanted)
}

// evictedUnread reports whether entries that a cursor has not reached, and that may have matched, had to
// make room.
func (f *fleet) evictedUnread(wanted *filter) bool {
	site := wanted.host
	if known := f.sites.Load(); known != nil {
		site = known.match(wanted.host)
	}
	for _, q := range f.queues {
		if q.evicted > wanted.after && wanted.matchesStatus(q.status) && (wanted.host == "" || q.site == site) {
			return true
		}
	}
	return f.evicted > wanted.after
}
