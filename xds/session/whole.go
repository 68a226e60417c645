package session

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy tries every cluster or listener of a response, applies the valid ones and the removals, and names
// the others in its error. That is the only way to tell them apart if a response cannot be split.

// sendsWhole reports whether each response of a type must repeat the rejected resources.
func (s *Session) sendsWhole(t *typeState) bool {
	awaitsCompleteACK := s.CompleteFirstACK && t.last.ackedAt.IsZero()
	return t.kind.SentWhole && (s.Protocol == content.StateOfTheWorld || awaitsCompleteACK)
}

// maxEnvoyError is the size at which Envoy truncates the text of a NACK.
const maxEnvoyError = 4096

// blamedIn returns the sorted names of the clusters or listeners that Envoy's error lists. It returns nil
// unless the proxy is certain to have applied the rest of the response. A NACK has no structured cause.
func blamedIn(f *content.Frame, detail string) []string {
	k := f.To.Kind
	list, ok := strings.CutPrefix(detail, "Error adding/updating "+k.Name()+"(s) ")
	if !ok || !k.SentWhole || len(detail) >= maxEnvoyError {
		return nil
	}
	separator := ", "
	if k.Role == content.RoleListener {
		separator = "\n"
	}
	isAmbiguous := func(name string) bool { return strings.Contains(name, separator) || strings.Contains(name, ": ") }
	if slices.ContainsFunc(f.SentNames(), isAmbiguous) {
		return nil
	}
	var names []string
	for entry := range strings.SplitSeq(list, separator) {
		name, _, _ := strings.Cut(entry, ": ")
		wasSent := f.To.Find(name) != nil && (f.Protocol == content.StateOfTheWorld || f.Mentions(name))
		switch {
		case wasSent && f.To.Base.Find(name) != nil:
			names = append(names, name)
		case wasSent || names == nil:
			return nil // a resource that awaits its removal, or an unknown one
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addressHolders returns the listeners that must be removed first, because their old versions may hold
// the addresses of rejected ones. That happens to a proxy that has missed the steps in which listeners
// exchanged their ports. A change that is still on trial fails instead, which closes no port. The
// exception is the first response after a reconnect, which may evict the rejected listeners themselves.
func (s *Session) addressHolders(t *typeState, done flight, blamed []string, detail string) []string {
	if t.kind.Role != content.RoleListener || s.stale() > 0 {
		return nil
	}
	blocked := slices.DeleteFunc(slices.Clone(blamed), func(name string) bool {
		return !strings.Contains(detail, "'"+name+"' has duplicate address")
	})
	to := done.frame.To
	iso := s.isolationOf(t)
	if len(blocked) == 0 || iso.evictedFor == to.Base {
		return nil
	}
	var removed []string
	switch wasOffline := s.resumed && !t.answeredOnce; {
	case s.isProven(t.sentRevision):
		iso.evictedFor = to.Base
		_, removed = to.Base.Changes(to)
	case !wasOffline:
		return nil
	}
	var holders []string
	for _, name := range slices.Concat(blocked, removed) {
		blocks := func(other string) bool { return other != name && done.before.Find(name).MayOccupy(to.Find(other)) }
		if slices.ContainsFunc(blocked, blocks) {
			holders = append(holders, name)
		}
	}
	return holders
}

// completeIsolated returns the content of the next response of a type with an isolation. to is the
// part of all that may be sent.
func (s *Session) completeIsolated(t *typeState, iso *isolation, to, all *content.Content, keepRemoved bool) *content.Content {
	if s.sendsWhole(t) && t.isDue(to) {
		to = s.keepingNewer(t, all)
		if keepRemoved {
			to = to.KeepingRemoved(t.sent)
		}
	}
	if iso.evicted != nil {
		return to.Omitting(iso.evicted)
	}
	return to
}

// isDue reports whether the proxy needs a response to have a content.
func (t *typeState) isDue(to *content.Content) bool {
	if t.forced != nil || t.refresh || t.mustAnswer {
		return true
	}
	if to == t.sent {
		return false
	}
	changed, removed := to.Changes(t.sent)
	return len(changed)+len(removed) > 0
}
