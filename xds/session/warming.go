package session

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy sends no CDS request while a cluster warms, not even the first one of a new stream, and warming
// may never end. It still applies the responses that it gets. So a reconnecting Envoy that uses CDS, but
// does not subscribe to it, is sent the clusters unasked. It is then in the same position as one whose
// stream never broke: it owes an ACK, so it is pending, and routes follow their clusters. They wait only
// for GateTimeout, because the change may be a rollback or a protection.
//
// The stream alone cannot tell such an Envoy from one with static clusters, which ignores the response.
// The host knows which types the proxy used before.

// Warming says that the proxy is sent clusters that it has not asked for.
type Warming struct{}

// IsWarming reports whether the proxy has yet to subscribe to clusters, although it uses CDS.
func (s *Session) IsWarming() bool {
	if s.warmingKnown {
		return s.unasked != nil
	}
	if !s.Aggregated() || !s.resumed {
		return false
	}
	return s.host.UsesCDS(s.role(content.RoleListener) != nil)
}

// unaskedClusters returns the state of the clusters that a stream without a subscription is sent, or nil.
// It decides when the stream has had time to subscribe to all of its types, and again after a late one.
func (g *gates) unaskedClusters() *typeState {
	if g.warmingKnown || !g.Aggregated() || !g.resumed || g.view == nil {
		return g.unasked
	}
	if due := g.Since.Add(g.config.WarmingGrace); g.now.Before(due) {
		g.wakeBy(due)
		return nil
	}
	if g.stale() > 0 {
		return nil // the proxy claims no versions, so nothing would prevent a downgrade
	}
	isWarming := g.IsWarming()
	g.warmingKnown = true
	if !isWarming {
		return nil
	}
	// The proxy's routes may still need the clusters of earlier revisions, as after an unknown claim.
	kind := content.KindOf(fsm.TypeCluster)
	older := func() []*fsm.Revision { return g.host.RevisionsBelow(g.view.Revision) }
	guess := g.histories.Of(kind).Find(kind, "", g.view, older)
	if g.view.Source.Len(fsm.TypeCluster) == 0 && (guess == nil || guess.Empty()) {
		return nil // no cluster of this fleet can be warming
	}
	g.unasked = &typeState{kind: kind}
	g.subscribe(g.unasked, g.config.Subscriptions.Intern(true, nil))
	g.unasked.assume(guess)
	g.learn(Warming{})
	return g.unasked
}

// endWarming is called when the stream subscribes to clusters, or ends. The subscription says what the
// proxy has, so nothing of the unasked responses is kept, and their late ACKs are ignored.
func (s *Session) endWarming() {
	t := s.unasked
	s.warmingKnown, s.unasked = true, nil
	if t == nil {
		return
	}
	if t.awaitsAnswer() {
		_, size := t.finish(false)
		s.unanswered -= size
	} else {
		s.unanswered -= t.abandonedBytes
	}
	delete(s.backlogs, t)
	s.nameBytes -= t.sub.Size()
	s.config.Subscriptions.Release(t.sub)
}

// owingTypes returns the types for which the proxy can owe an ACK or NACK.
func (s *Session) owingTypes() []*typeState {
	if s.unasked == nil {
		return s.types
	}
	return append(slices.Clip(s.types), s.unasked)
}
