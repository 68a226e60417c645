package session

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// countResponse accounts for a response that is about to be sent, and returns its nonce number.
func (s *Session) countResponse(f *content.Frame) uint64 {
	s.nonces++
	s.unanswered += len(f.Body)
	return s.nonces
}

// startResponse puts a response in flight that changes the proxy's content.
func (s *Session) startResponse(t *typeState, f *content.Frame, now time.Time) *content.Frame {
	t.send(f, s.countResponse(f), now)
	s.afterSend(t, f, now)
	return f
}

// startMissed reports names that do not exist, ahead of changes that wait at a gate. Requests in
// the proxy are blocked on this response, and nothing else depends on it.
func (s *Session) startMissed(t *typeState, gated *content.Frame, now time.Time) *content.Frame {
	to, names := gated.MissedOnly(t.sent)
	f := s.config.Encoder.Frame(to, content.FrameKey{Protocol: s.Protocol, From: t.sent, Forced: names, TTL: s.TTL})
	t.sendMissed(f, names.Names, s.countResponse(f), now)
	s.afterSend(t, f, now)
	return f
}

// afterSend records a response that was put in flight, and applies its effects on other types.
func (s *Session) afterSend(t *typeState, f *content.Frame, now time.Time) {
	if !f.OnlyProbes {
		t.last.sentVersion, t.last.sentAt = f.Version, unixNano(now)
	}
	if h := s.histories.Of(t.kind); h != nil && s.Protocol == content.StateOfTheWorld && t.sub.Wildcard {
		h.Remember(f.To)
	}
	if f.Services != nil && s.Aggregated() {
		s.forceEndpoints(f.Services)
	}
	s.unparkNeeded(f)
}

// forceEndpoints makes sure that the endpoints of clusters that were just sent are sent again.
// Envoy warms a changed cluster again, and waits for its endpoints even if they have not changed. In
// the delta protocol it does not ask for them a second time. If the stream has not asked for endpoints
// yet, their names are remembered.
func (s *Session) forceEndpoints(services *content.Subscription) {
	if t := s.find(fsm.TypeEndpoints); t == nil || t.sent == nil {
		s.forcedEndpoints = services.With(s.forcedEndpoints)
	} else {
		t.force(services)
	}
}

// unparkNeeded unparks rejected resources that other resources, which were just sent, need. The
// proxy may have rejected them because of the way those resources used them before.
func (s *Session) unparkNeeded(f *content.Frame) {
	if !slices.ContainsFunc(s.types, func(t *typeState) bool { return t.isParked() && t.kind != f.To.Kind }) {
		return
	}
	for url, names := range f.Needs() {
		switch t := s.find(url); {
		case t == nil || !t.isParked():
		case hidesRejection(t.kind): // see dropFaultsOfReplacedUses
		case s.isolationOf(t) != nil:
			s.dropFaults(t, func(x *fault) bool { return x.hasAny(names) })
		case slices.ContainsFunc(names, t.parked.Mentions):
			t.unparkAndTrust()
		}
	}
}

// nextFrame returns the frame that brings a type up to date, nil if it is up to date. If there is
// nothing to send, it records that the proxy has the new content.
func (s *Session) nextFrame(t *typeState, v *content.View, keepRemoved bool) *content.Frame {
	to := t.current(v)
	if to == nil {
		return nil
	}
	if s.claimMayBeNewer(t, to) {
		t.release()
		return nil
	}
	s.checkClaim(t, v, to)
	all, iso := to, s.isolationOf(t)
	if iso != nil {
		to = s.withoutFaults(t, iso, to)
	} else if t.isParked() {
		to = s.withoutParked(t, to)
	}
	if to == nil {
		t.release()
		return nil
	}
	if kept := s.keepingNewer(t, to); kept != to {
		to = kept
	} else {
		t.dropForcedClaims()
	}
	if keepRemoved {
		to = to.KeepingRemoved(t.sent)
	}
	if iso != nil {
		to = s.completeIsolated(t, iso, to, all, keepRemoved)
	}
	if t.kind.IsExtension() {
		to = s.withReplacedManagers(t, to).ManagersFirst(t.sent, t.forced)
	}
	if t.sent == to && t.forced == nil && !t.refresh && !t.mustAnswer {
		t.release()
		return nil
	}
	from := t.sent
	if t.refresh {
		from = nil
	}
	key := content.FrameKey{
		Protocol: s.Protocol, From: from, Forced: t.forced, EvenEmpty: t.mustAnswer || t.refresh && t.kind.SentWhole, TTL: s.TTL,
		Revalidate: s.mustRevalidate(t),
	}
	if !t.waiting.Is(to, key) {
		t.hold(s.config.Encoder.Frame(to, key))
	}
	if t.waiting.Body == nil {
		s.acceptUnsent(t, to)
		return nil
	}
	return t.waiting
}

// withoutParked returns the part of a content that may be sent beside a response that is parked as a
// whole, or nil.
func (s *Session) withoutParked(t *typeState, to *content.Content) *content.Content {
	if s.sendsWhole(t) && to.Base.Digest() != t.parked.To.Base.Digest() {
		t.unpark()
	}
	return t.withoutRejected(t.kind, to)
}

// checkClaim compares the version that a state-of-the-world proxy claimed with the current one.
func (s *Session) checkClaim(t *typeState, v *content.View, to *content.Content) {
	if t.claimedVersion == "" {
		return
	}
	// The proxy may have removed listeners since its last ACK, and they must not open again.
	outdated := t.earlierRejection != nil && t.kind.Role == content.RoleListener
	if t.claimedVersion == to.Digest() && t.earlierRejection == nil {
		s.acceptUnsent(t, to)
		if t.kind.IsEndpoints() {
			t.force(s.forcedEndpoints)
		}
	} else if h := s.histories.Of(t.kind); h != nil && s.Aggregated() && !outdated {
		older := func() []*fsm.Revision { return s.host.RevisionsBelow(v.Revision) }
		t.assume(h.Find(t.kind, t.claimedVersion, v, older))
	}
	if t.claimedVersion = ""; t.earlierRejection != nil {
		s.distrust(t, t.earlierRejection) // the names are known only now
	}
}

// acceptUnsent records that the proxy has a content that did not have to be sent.
func (s *Session) acceptUnsent(t *typeState, to *content.Content) {
	t.skip(to)
	s.recordAccepted(t, to)
}
