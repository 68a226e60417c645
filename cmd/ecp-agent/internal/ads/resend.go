package ads

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// The cause of a rejection, such as a busy port, can go away, but Envoy never asks again. The delay
// before a type is resent doubles from minResend to maxResend.
const (
	minResend = 2 * time.Second
	maxResend = time.Minute
)

// sent is what a stream has sent of one type.
type sent struct {
	// names cover all responses that can be in flight, so it does not matter which one is rejected.
	names []string
	delay time.Duration
	// due is when to resend, or zero.
	due time.Time
	// rejected has the sorted names that Envoy has rejected alone. Only they are resent, unless resendsAll
	// is set.
	rejected   []string
	resendsAll bool

	// queued has the names of the next responses (isolate.go).
	queued     [][]string
	unanswered []unanswered
	// hasSplit means that responses may repeat a resource that Envoy has rejected.
	hasSplit bool
}

// sentOf returns the record of a type, and creates it if necessary.
func (s *stream) sentOf(typeURL string) *sent {
	if s.sent[typeURL] == nil {
		s.sent[typeURL] = &sent{}
	}
	return s.sent[typeURL]
}

// remember records the names in a response.
func (s *stream) remember(typeURL string, names []string) {
	t := s.sentOf(typeURL)
	if s.delta {
		names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.names, names))))
	}
	t.names = names
}

// rejected schedules a type for resending. Secrets and extensions are exceptions, because Envoy
// accepts a rejected one the second time but does not use it.
func (s *stream) rejected(typeURL string) {
	resent := typeURL != envoyfile.TypeSecret && typeURL != envoyfile.TypeExtension
	if t := s.sent[typeURL]; t != nil && t.due.IsZero() && resent {
		t.delay = min(max(2*t.delay, minResend), maxResend)
		t.due = time.Now().Add(t.delay)
	}
}

// nextResend returns the type that is due first, and a channel that fires then. The channel is nil
// if there is no such type.
func (s *stream) nextResend() (typeURL string, due <-chan time.Time) {
	var first time.Time
	for url, t := range s.sent {
		if !t.due.IsZero() && (first.IsZero() || t.due.Before(first)) {
			typeURL, first = url, t.due
		}
	}
	if first.IsZero() {
		return "", nil
	}
	return typeURL, time.After(time.Until(first))
}

// resend returns the encoded response for a type that is due, or queues its responses and returns nil.
func (s *stream) resend(typeURL string) []byte {
	t := s.sent[typeURL]
	t.due = time.Time{}
	if t.resendsAll {
		t.resendsAll = false
		return s.encode(typeURL, t.names)
	}
	t.queueSingly(t.rejected)
	t.rejected = nil
	return nil
}
