package session

import (
	"slices"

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

// recordDelivered updates Session.delivered when no response is due.
func (g *gates) recordDelivered() {
	for _, t := range g.types {
		to := t.current(g.view)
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
