package ads

import (
	"slices"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// Envoy asks for each extension of a listener in a request of its own, and then ACKs the listener. The
// responses wait for that ACK, so that discovered managers can precede all other extensions;
// [xdscluster.IsManager] has the reason.

// holdExtensions records the names that a request adds to the subscription.
func (s *stream) holdExtensions(r *request, previous []string) {
	for _, name := range slices.Concat(r.names, r.initial) {
		if _, repeated := slices.BinarySearch(previous, name); s.delta || !repeated {
			s.extensions = append(s.extensions, name)
		}
	}
}

// releaseExtensions returns the responses for the held extensions, if they are due.
func (s *stream) releaseExtensions() (responses [][]byte) {
	if s.loadingListeners {
		return nil
	}
	slices.Sort(s.extensions)
	var managers, others []string
	for _, name := range slices.Compact(s.extensions) {
		_, stored := s.resources[envoyfile.TypeExtension][name]
		switch {
		case !xdscluster.IsManager(name):
			others = append(others, name)
		case stored: // the others must not be removed
			managers = append(managers, name)
		}
	}
	s.extensions = nil
	for _, names := range [][]string{managers, others} {
		if names != nil {
			responses = append(responses, s.encode(envoyfile.TypeExtension, names))
		}
	}
	return responses
}
