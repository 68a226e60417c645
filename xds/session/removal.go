package session

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// rejectsChange reports whether the proxy may have rejected clusters, listeners or routes of the current
// change. All removals wait then, because the rejected resources may be the replacements.
func (g *gates) rejectsChange() bool {
	for _, t := range g.types {
		if t.kind.Role == content.RoleFree {
			continue
		}
		if g.isSearching(t) || g.isRejected(t) && !g.WithBaseline(g.baselineOf(g.view)).ignoresRejection(t) {
			return true
		}
	}
	return false
}

// retainsOlder reports whether the proxy may still use an older version of a resource that it rejects.
// Any cluster or extension may be in use then: references do not cover scripts or request headers.
func (s *Session) retainsOlder() bool {
	for t, iso := range s.isolations {
		retained := func(name string) bool { return s.resumed || t.sent.VersionOf(name) != "" }
		if !t.kind.Live && slices.ContainsFunc(iso.rejectedNames(), retained) {
			return true
		}
	}
	return false
}

// mayRejectExtension reports whether a new version of an extension has no verdict yet. After a NACK, the
// proxy would keep the old version, which may use any cluster.
func (g *gates) mayRejectExtension() bool {
	t := g.find(fsm.TypeExtension)
	// Envoy does not acknowledge a type after it has unsubscribed from all of its resources.
	if t == nil || !t.sub.Wildcard && len(t.sub.Names) == 0 {
		return false
	}
	sendsVersions := t.state() == stateInFlight && t.inFlight.frame.NewestVersion() != ""
	return g.isSearching(t) || sendsVersions && g.awaitsAck(t)
}

// recordDelivered updates Session.delivered when no response is due.
func (g *gates) recordDelivered() {
	for _, t := range g.types {
		to := t.current(g.view)
		if t.sent == to && t.acked == to {
			delete(g.delivered, t)
		}
		if t.kind.Live || to == nil || t.sent == nil || g.delivered[t] == to {
			continue
		}
		if t.sent == to || t.awaitsAnswer() || g.isSearching(t) {
			continue
		}
		changed, removed := to.Changes(t.sent)
		if iso := g.isolationOf(t); iso != nil {
			changed = content.Without(changed, iso.rejectedNames())
		}
		mayStay := (t.kind.Role == content.RoleCluster || t.kind.IsExtension()) && g.retainsOlder()
		if len(changed) == 0 && (len(removed) == 0 || mayStay) {
			g.delivered[t] = to
		}
	}
}

// deliveredRevision is like progress.revision, but disregards faults and the resources that they retain.
func (s *Session) deliveredRevision(t *typeState) uint64 {
	if s.delivered == nil {
		return t.revision()
	}
	return max(t.revision(), s.delivered[t].Revision())
}
