package session

import (
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/xds/content"
)

// typeState is a session's record of one resource type that the stream subscribes to.
//
// The field order matters. The fan-out checks every type of every affected stream, and finding that
// a type is up to date reads only the first two 64-byte cache lines: everything up to and including
// progress.inFlight.frame. TestTypeStateLayout pins this, and the size.
type typeState struct {
	kind *content.Kind // never changes

	interest
	progress

	last       activity
	heartbeats heartbeatState
}

// interest is the proxy's subscription to a type, and the content that the subscription selects.
type interest struct {
	// sub is interned, and is not nil once the first request has been handled.
	sub *content.Subscription
	// live points to the current content of sub. It is set if and only if the type is live.
	live *atomic.Pointer[content.Content]
	// wanted caches the content that sub selects from set, the most recently used set. Both are
	// reset when sub changes.
	set    *content.Set
	wanted *content.Content
	// listHash is the hash of the names in the last state-of-the-world request.
	listHash uint64
	// claimedVersion is the version_info of the first state-of-the-world request. checkClaim clears
	// it after comparing it with the current content.
	claimedVersion string
	// implicitWildcard is true as long as no request has named a resource. Until then, an empty
	// list of names subscribes to everything.
	implicitWildcard bool
	// resumed is true if the first request claimed resources from an earlier stream.
	resumed bool
}

// activity records the last response that was sent and the last one that was ACKed, not counting
// heartbeats and probes. The fields are zero until the first such response.
type activity struct {
	sentVersion  string
	sentAt       int64 // nanoseconds since the Unix epoch
	ackedVersion string
	ackedAt      time.Time
}

// current returns the content that the proxy should have now, or nil if it is not known yet.
func (t *typeState) current(v *content.View) *content.Content {
	if t.live != nil {
		return t.live.Load()
	}
	if v == nil {
		return nil
	}
	if s := v.Set(t.kind); s != t.set {
		t.set, t.wanted = s, s.Content(t.sub)
	}
	return t.wanted
}
