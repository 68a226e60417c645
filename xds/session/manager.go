package session

import (
	"math"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// withReplacedManagers returns the extensions in to, and the managers from other revisions that the
// proxy waits for. It may be warming a listener whose managers the next change has replaced already.
// The NACK of any extension would activate that listener without them.
func (s *Session) withReplacedManagers(t *typeState, to *content.Content) *content.Content {
	if to == t.sent && t.forced == nil {
		return to
	}
	// After a rollback, the listener is from a newer revision than the view's.
	recent := func() []*fsm.Revision { return s.host.RevisionsBelow(math.MaxUint64) }
	return to.WithManagersFrom(recent, t.mayLack)
}

// mayLack reports whether the proxy may be waiting for a resource that it subscribes to.
func (t *typeState) mayLack(name string) bool {
	had := t.sent.Find(name)
	if had == nil || t.forced.Has(name) {
		return true
	}
	// A NACK makes a resource doubtful too, and sending it again would loop.
	return had.State == content.Doubtful && !had.Accepted() && t.rejected == nil
}
