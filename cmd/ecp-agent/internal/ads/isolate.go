package ads

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Envoy stops at the first resource of a response that it cannot load, and drops the rest. So a rejected
// response is sent again in halves, until each resource is accepted or is rejected alone.

// unanswered is a response that awaits an ACK or NACK.
type unanswered struct {
	nonce string
	names []string
}

// answered processes the ACK or NACK in a request, if it has one.
func (s *stream) answered(r *request) {
	t := s.sent[r.typeURL]
	if t == nil {
		return
	}
	var names []string
	if i := slices.IndexFunc(t.unanswered, func(u unanswered) bool { return u.nonce == r.nonce }); i >= 0 {
		names = t.unanswered[i].names
		t.unanswered = t.unanswered[i+1:]
	}
	switch {
	case r.rejection == "":
	case len(names) == 0 || !s.splits(r):
		t.resendsAll = true
		s.rejected(r.typeURL)
	case len(names) == 1:
		if i, known := slices.BinarySearch(t.rejected, names[0]); !known {
			t.rejected = slices.Insert(t.rejected, i, names[0])
		}
		s.rejected(r.typeURL)
	default:
		t.hasSplit = true
		t.queued = append(t.queued, names[:len(names)/2], names[len(names)/2:])
	}
}

// splits reports whether the response that a request rejects can and must be split.
func (s *stream) splits(r *request) bool {
	switch r.typeURL {
	case envoyfile.TypeCluster, envoyfile.TypeListener:
		// With this error, Envoy has applied the others. Without delta, it would delete the omitted ones.
		return s.delta && !strings.HasPrefix(r.rejection, "Error adding/updating ")
	case envoyfile.TypeEndpoints, envoyfile.TypeRoute, envoyfile.TypeSecret, envoyfile.TypeExtension:
		return true
	}
	return false
}

// queueSingly queues a response for each name.
func (t *sent) queueSingly(names []string) {
	t.queued = slices.AppendSeq(t.queued, slices.Chunk(names, 1))
}

// releaseQueued returns the queued responses that are due. Without delta, they go one at a time, because
// Envoy may answer only the last of several.
func (s *stream) releaseQueued() (responses [][]byte) {
	for typeURL, t := range s.sent {
		for len(t.queued) > 0 && (s.delta || len(t.unanswered) == 0) {
			responses = append(responses, s.encode(typeURL, t.queued[0]))
			t.queued = t.queued[1:]
		}
	}
	return responses
}
