package session

import (
	"time"

	"github.com/org/envoy-control-plane/xds/content"
)

// backlog describes a type's unanswered responses where the one in flight is not enough: because earlier
// ones were abandoned, or because the proxy unsubscribed in the meantime. The next ACK or NACK of the
// response in flight ends it.
type backlog struct {
	// first is the lowest nonce number for which the proxy owes an ACK or NACK. last is the number of the
	// newest abandoned response.
	first, last uint64
	// since is when the proxy began to owe one for an abandoned response, or when it last sent one. It
	// is zero if no abandoned response counts.
	since time.Time
}

func (s *Session) setBacklog(t *typeState, b backlog) {
	if s.backlogs == nil {
		s.backlogs = map[*typeState]backlog{}
	}
	s.backlogs[t] = b
}

// addToBacklog is called before the response in flight is abandoned.
func (s *Session) addToBacklog(t *typeState) {
	b := s.backlogs[t]
	if t.inFlight.number < b.first {
		return
	}
	if b.since.IsZero() {
		b.first = t.inFlight.number
		b.since = t.inFlight.since
	}
	b.last = t.inFlight.number
	s.setBacklog(t, b)
}

// shortenBacklog processes a request that may be a late ACK or NACK. A proxy that is slower than the
// changes sends only those, and is not stuck.
func (s *Session) shortenBacklog(t *typeState, nonce Nonce, now time.Time) {
	b := s.backlogs[t]
	isOwed := nonce.stream == s.Number && b.first <= nonce.Number && nonce.Number <= b.last
	if b.since.IsZero() || !isOwed {
		return
	}
	if nonce.Number == b.last {
		delete(s.backlogs, t)
		return
	}
	b.first = nonce.Number + 1
	b.since = now
	s.setBacklog(t, b)
}

// excuseBacklog is called when a stream subscribes to a type again. Envoy never acknowledges the
// responses that it has read without a subscription.
func (s *Session) excuseBacklog(t *typeState) {
	if _, exists := s.backlogs[t]; exists || t.awaitsAnswer() {
		s.setBacklog(t, backlog{first: s.nonces + 1})
	}
}

// owedSince returns since when the proxy has owed an ACK or NACK of a type, or the zero time.
func (s *Session) owedSince(t *typeState) time.Time {
	switch b := s.backlogs[t]; {
	case !selectsAny(t.sub):
	case !b.since.IsZero():
		return b.since
	case t.awaitsAnswer() && t.inFlight.number >= b.first:
		return t.inFlight.since
	}
	return time.Time{}
}

// LongestOwed returns the type for which the proxy has owed an ACK or NACK the longest without sending
// any, and for how long. Newer content does not restart that time. The URL is empty if nothing is owed.
func (m Moment) LongestOwed() (url string, longest time.Duration) {
	for _, t := range m.owingTypes() {
		since := m.owedSince(t)
		if !since.IsZero() && m.now.Sub(since) > longest {
			url = t.kind.URL
			longest = m.now.Sub(since)
		}
	}
	return url, longest
}

// selectsAny reports whether a subscription is not empty. Envoy does not acknowledge a type after it has
// unsubscribed from all of its resources.
func selectsAny(sub *content.Subscription) bool { return sub.Wildcard || len(sub.Names) > 0 }
