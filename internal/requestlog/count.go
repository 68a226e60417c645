package requestlog

import (
	"time"

	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	// countSize is the approximate size of a count with its map entry and reason.
	countSize = 320
	slots     = int64(traffic.MaxWindow/traffic.MinWindow) + 1
)

// countKey identifies a count. Clients choose none of its texts.
type countKey struct {
	site, route string
	outcome
}

func (k countKey) size() int { return countSize + len(k.route) }

// count is the number of entries in each of the last time slots, which are those of live traffic. It is
// separate from the queues, so that it stays exact during a flood.
type count struct {
	newest int64 // slot number
	lastAt int64 // nanoseconds since the Unix epoch
	slots  [slots]uint32
}

func slotAt(t time.Time) int64 { return t.UnixNano() / int64(traffic.MinWindow) }

// count counts an entry. Counts cannot be evicted, so they get at most a quarter of the memory, and half
// of that for one tenant. s.mu is held.
func (s *Store) count(f *fleet, key countKey, now time.Time) {
	c, slot := f.counts[key], slotAt(now)
	if c == nil {
		if s.countBytes+key.size() > s.limit/4 || f.tenant.countBytes+key.size() > s.limit/8 {
			f.uncountedAt = s.advance(now)
			s.metrics.uncounted.Inc()
			return
		}
		c = &count{newest: slot}
		f.counts[key] = c
		f.tenant.countBytes += key.size()
		s.countBytes += key.size()
	}
	for n := max(c.newest, slot-slots) + 1; n <= slot; n++ {
		c.slots[n%slots] = 0
	}
	c.newest = max(c.newest, slot)
	c.slots[slot%slots]++
	c.lastAt = now.UnixNano()
}

func (s *Store) sweepCounts(f *fleet, now time.Time) {
	for key, c := range f.counts {
		if c.newest <= slotAt(now)-slots {
			s.dropCount(f, key)
		}
	}
}

func (s *Store) dropCount(f *fleet, key countKey) {
	delete(f.counts, key)
	f.tenant.countBytes -= key.size()
	s.countBytes -= key.size()
}

// applyMoves drops the counts of the routes whose names have lost their rule. Their entries stay.
func (s *Store) applyMoves(key fleetKey, now time.Time) {
	s.mu.Lock()
	f := s.fleets[key]
	s.mu.Unlock()
	if f == nil {
		return
	}
	moves := s.deps.Journal.Moves(key.tenant, key.fleet, now)
	s.mu.Lock()
	defer s.mu.Unlock()
	vacated := f.moves.Advance(moves)
	if len(vacated) == 0 {
		return
	}
	for key := range f.counts {
		if vacated[journal.LogName(key.site, key.route)] {
			s.dropCount(f, key)
		}
	}
}

// predates reports whether a request began while its route's name denoted another rule. revision is
// the proxy's. s.mu is held.
func (f *fleet) predates(e *trafficpb.Request, revision uint64) bool {
	move := f.moves.Of(journal.LogName(e.Site, e.Route))
	return move.Revision > 0 && (move.Follows(revision) || e.Time < move.At)
}

// countsSince sums the slots from start on. The slot of start counts in proportion.
func (f *fleet) countsSince(start time.Time, timelineSlot int64) (out []*trafficpb.RequestCount) {
	first := slotAt(start)
	firstWeight := float64(first+1) - float64(start.UnixNano())/float64(traffic.MinWindow)
	for key, c := range f.counts {
		sum := 0.
		for n := max(first, c.newest-slots+1); n <= c.newest; n++ {
			if n == first {
				sum += firstWeight * float64(c.slots[n%slots])
			} else {
				sum += float64(c.slots[n%slots])
			}
		}
		if sum > 0 {
			out = append(out, &trafficpb.RequestCount{
				Site: key.site, Route: key.route, Cause: key.cause, Reason: key.reason, Effect: uint32(key.effect), Count: sum,
				Timeline: c.timeline(timelineSlot), LastAt: c.lastAt,
			})
		}
	}
	return out
}
