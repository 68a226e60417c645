package session

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy subscribes to each discovered manager, and to its routes, in a request of its own, and
// unsubscribes in the same way. Changing a subscription takes time in proportion to its size, so
// thousands of such requests would take quadratic time. On a delta stream, the first one is therefore
// handled immediately, and those that follow it are handled together. Any other request ends the burst
// first, so the effect is that of a slower network.
const (
	// minBurstNames is the size of the smallest subscription that is worth the delay.
	minBurstNames = 64
	// A burst lasts longer if the subscription is larger, which keeps the share of CPU time constant.
	burstTimePerName = 20 * time.Microsecond
	maxBurstTime     = 200 * time.Millisecond
)

// burst is a run of delta requests for one type that all only subscribe, or all only unsubscribe.
type burst struct {
	t          *typeState
	subscribes bool
	ends       time.Time
	// names are those of the delayed requests, and size is the memory that they take.
	names []string
	size  int
}

// burstNames returns the names of a request that may be part of a burst, and otherwise nil.
func burstNames(r *Request) (names []string, subscribes bool) {
	isACKOrNACK := r.Nonce != Nonce{} || r.Rejected
	subscribes = len(r.Subscribe) > 0
	if isACKOrNACK || subscribes && len(r.Unsubscribe) > 0 {
		return nil, false
	}
	names = r.Unsubscribe
	if subscribes {
		names = r.Subscribe
	}
	if slices.Contains(names, "*") {
		return nil, false
	}
	return names, subscribes
}

// startBurst lets later requests join a delta request that is about to be handled.
func (s *Session) startBurst(t *typeState, r *Request, now time.Time) {
	oneByOne := t.kind.IsExtension() || t.kind.URL == fsm.TypeRoute
	if !oneByOne || len(t.sub.Names) < minBurstNames {
		return
	}
	if names, subscribes := burstNames(r); len(names) > 0 {
		length := min(time.Duration(len(t.sub.Names))*burstTimePerName, maxBurstTime)
		s.burst = &burst{t: t, subscribes: subscribes, ends: now.Add(length)}
	}
}

// joinBurst delays a request if it continues the burst, and reports whether it did.
func (s *Session) joinBurst(r *Request) bool {
	b := s.burst
	if b == nil || r.TypeURL != b.t.kind.URL {
		return false
	}
	names, subscribes := burstNames(r)
	if len(names) == 0 || subscribes != b.subscribes {
		return false
	}
	// Only Handle can end the stream, so a request that may exceed a limit is not delayed.
	size := b.size + (&content.Subscription{Names: names}).Size()
	tooMany := subscribes && len(b.t.sub.Names)+len(b.names)+len(names) > s.config.MaxNames
	if tooMany || s.nameBytes+size > s.config.MaxNameBytes {
		return false
	}
	b.names, b.size = append(b.names, names...), size
	return true
}

// DelaysRequests reports whether some requests await the end of a burst. Next handles them no later
// than Due.Wake.
func (s *Session) DelaysRequests() bool { return s.burst != nil && len(s.burst.names) > 0 }

// endBurst handles the delayed requests, if there are any.
func (s *Session) endBurst() {
	b := s.burst
	if b == nil {
		return
	}
	s.burst = nil
	r := &Request{Unsubscribe: b.names}
	if b.subscribes {
		r = &Request{Subscribe: b.names}
	}
	_ = s.handleDelta(b.t, r) // joinBurst has checked the limits
}

// endBurstIfDue ends the burst if it has expired, and otherwise schedules its end.
func (g *gates) endBurstIfDue() {
	switch b := g.burst; {
	case b == nil:
	case !g.now.Before(b.ends):
		g.endBurst()
	case g.DelaysRequests():
		g.wakeBy(b.ends)
	}
}
