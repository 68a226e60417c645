package session

import (
	"time"

	"github.com/org/envoy-control-plane/xds/content"
)

// A reconnecting proxy may have seen a later state than this node's. While Host.Stale says so:
//
//   - The proxy is sent no changes for up to GateTimeout. The node normally catches up much sooner.
//   - After that, for example without a quorum, it is sent only what cannot be a downgrade judging
//     by the versions that it claims. No clusters or listeners are removed, because the resources
//     that it keeps may need them.

// stale is like Host.Stale, but is 0 for a proxy that claims no versions.
func (s *Session) stale() uint64 {
	if !s.resumed {
		return 0
	}
	return s.host.Stale()
}

// catchUpDeadline returns until when all changes wait for this node to catch up, or the zero time
// if they do not wait.
func (m Moment) catchUpDeadline() time.Time {
	if m.stale() > 0 {
		if end := m.Since.Add(m.config.GateTimeout); m.now.Before(end) {
			return end
		}
	}
	return time.Time{}
}

// claimMayBeNewer reports whether a state-of-the-world proxy claims another version than a stale
// state has. A digest does not say which one is newer, so the proxy keeps everything of the type.
// Sending only older clusters would not help: they would wait for endpoints that cannot be sent.
func (s *Session) claimMayBeNewer(t *typeState, to *content.Content) bool {
	return t.claimedVersion != "" && s.stale() > 0 && t.claimedVersion != to.Digest()
}

// keepingNewer returns a content, except for the resources of which a delta proxy claims a newer
// version than a stale state has.
func (s *Session) keepingNewer(t *typeState, to *content.Content) *content.Content {
	if index := s.stale(); index > 0 {
		return to.KeepingNewer(t.sent, index)
	}
	return to
}
