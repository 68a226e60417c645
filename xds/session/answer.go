package session

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Outcome describes the effect of a request.
type Outcome struct {
	// FirstOfType is true if this is the stream's first request for the type.
	FirstOfType bool
	// Answered is the type of the response that the request ACKs or NACKs. It is nil unless the
	// request carries the nonce of the response in flight. After is the time since that response
	// was sent.
	Answered            *content.Kind
	Rejected, Heartbeat bool
	After               time.Duration
}

// withheldText replaces the text of a NACK that may quote a credential, as Envoy's errors do.
const withheldText = "the proxy's message is withheld because it may contain passwords or API keys; see the proxy's own log"

// handleAnswer processes the ACK or NACK in a request.
func (s *Session) handleAnswer(t *typeState, r *Request, now time.Time) Outcome {
	current := t.awaitsAnswer() && s.answers(r, t.inFlight.number)
	// The response that a late NACK refers to is no longer known.
	if r.Rejected && s.Secrets && t.kind.URL == fsm.TypeExtension && (!current || t.inFlight.frame.HasCredentials()) {
		r.RejectText = withheldText
	}
	if !current {
		s.shortenBacklog(t, r.Nonce, now)
		if r.Rejected && r.Nonce.stream == s.Number && t.abandonedBytes > 0 {
			if s.lateNacks == nil {
				s.lateNacks = map[*typeState]string{}
			}
			s.lateNacks[t] = r.RejectText
		}
		return Outcome{}
	}
	delete(s.lateNacks, t)
	delete(s.unsubscribed, t)
	delete(s.backlogs, t)
	if r.Rejected && t.inFlight.frame.AddsProbe() {
		s.rejectProbe(t, r)
		return Outcome{}
	}
	done, size := t.finish(r.Rejected)
	s.unanswered -= size
	f := done.frame
	switch {
	case f.Heartbeat && r.Rejected:
		s.rejectHeartbeat(t, f, r)
	case f.Heartbeat:
	case r.Rejected:
		s.nack(t, done, r, now)
	default:
		s.ack(t, done, now)
	}
	return Outcome{Answered: t.kind, Rejected: r.Rejected, Heartbeat: f.Heartbeat, After: now.Sub(done.since)}
}

// ack processes the ACK of a response.
func (s *Session) ack(t *typeState, done flight, now time.Time) {
	f := done.frame
	if !f.OnlyProbes {
		t.last.ackedVersion, t.last.ackedAt = f.Version, now
	}
	// This response renewed the TTLs. However, the remaining TTLs of resources from an earlier
	// stream are unknown. In that case renewedAt stays 0, and a heartbeat is due immediately.
	if !t.resumed && (t.acked == nil || t.acked.TTL == 0) {
		t.heartbeats.renewedAt = done.since.UnixNano()
	}
	if s.isolations != nil {
		if iso := s.isolationOf(t); iso != nil {
			s.isolateACK(t, iso, f)
		}
		s.dropFaultsOfReplacedUses(done)
	}
	s.recordAccepted(t, f.To)
}

// recordAccepted records that the proxy has a content, and reports a recovery from a rejection.
func (s *Session) recordAccepted(t *typeState, c *content.Content) {
	switch recovered, first := t.accept(c); {
	case recovered:
		s.learn(Recovered{t.kind, c.Revision()})
	case first:
		if x := s.host.Rejection(t.kind.URL); x != nil {
			s.distrust(t, x) // the rejection became known only after the stream began
			s.again = true
		}
	}
}

// nack processes the NACK of a response.
func (s *Session) nack(t *typeState, done flight, r *Request, now time.Time) {
	if s.isolateNACK(t, done, r.RejectText, now) {
		return
	}
	s.endIsolation(t)
	f := done.frame
	x := &rejection{version: f.Version, detail: r.RejectText, at: now, revision: t.sentRevision, backoff: minResend}
	repeated := t.rejected != nil && t.rejected.resent && t.rejected.version == f.Version
	if repeated {
		x.backoff = min(2*t.rejected.backoff, maxResend)
	}
	t.reject(done, x)
	if repeated {
		return
	}
	s.learn(Rejected{Kind: t.kind, Known: t.earlierRejection != nil, ProxyReport_Rejected: &fsmpb.ProxyReport_Rejected{
		TypeUrl: t.kind.URL, Version: f.Version, Detail: r.RejectText, Revision: t.sentRevision, Resources: f.Unsure(t.sent),
	}})
}

// Envoy applies the valid part of a response that it NACKs. On its next stream it still claims the
// older versions, and omits the resources that it has applied since. After a NACK, therefore, no
// node trusts the versions that the proxy claims for that type until the proxy has accepted a
// complete response. A stream learns about earlier NACKs from the replicated state, or from this
// node's own reports if they are not replicated yet. This may happen after the stream has begun.
//
// A NACK is lost if the node crashes before reporting it, or if the stream breaks before the proxy
// sends it. In that case the proxy's claims are trusted.

// distrust stops trusting the versions that the proxy claims for a type, so that all resources are
// sent again. Resources from the rejected response are removed if the proxy should not have them.
func (s *Session) distrust(t *typeState, r *fsmpb.Rejection) {
	// A lagging node may learn of an older rejection last. If the stream ends before the proxy responds,
	// only one is reported again, so it must have the names of both.
	if known := t.earlierRejection; known != nil && known != r && !t.answeredOnce {
		r = proto.CloneOf(r)
		r.Resources = content.SubscriptionTo(slices.Concat(r.Resources, known.Resources)).Names
	}
	// The state stores only the first few names of a large response; the revision has all of them.
	names := slices.Concat(r.Resources, s.host.NamesOf(r.Revision, t.kind.URL))
	t.distrust(t.kind, t.sub, r, names)
	if isIndependent(t.kind) && !t.kind.SentWhole && t.rejected == nil {
		iso := s.isolate(t)
		iso.inherited = r
		iso.suspect(t.kind, r.Resources)
	}
	if iso := s.isolationOf(t); iso != nil {
		iso.against = nil
	}
}

// Distrust processes a rejection on an earlier stream that became known after this stream began. It
// reports whether the session changed. A lagging node may learn of several rejections in turn, each
// of which names different resources.
func (s *Session) Distrust(r *fsmpb.Rejection) bool {
	t := s.find(r.TypeUrl)
	// After a NACK on this stream, an earlier one matters only if it names resources that the stream has not sent.
	unknown := func(name string) bool { return t.sub.Wildcard && t.sent.Find(name) == nil }
	if t == nil || t.rejected != nil && !slices.ContainsFunc(r.Resources, unknown) {
		return false
	}
	if x := t.earlierRejection; x != nil && x.Version == r.Version && slices.Equal(x.Resources, r.Resources) {
		return false
	}
	s.distrust(t, r)
	return true
}

// Retry unparks the rejected responses of a type, or of all types if url is empty, and returns
// their number. The rejections stay on record until the proxy responds. Secrets and extensions stay
// parked (hidesRejection). They are sent again when they, or the resources that depend on them,
// change. Certificates are also resent after their backoff.
func (s *Session) Retry(url string) int {
	n := 0
	for _, t := range s.types {
		if t.isParked() && !hidesRejection(t.kind) && (url == "" || url == t.kind.URL) {
			s.retry(t, func(*fault) bool { return true })
			n++
		}
	}
	return n
}

// retry unparks a type's rejected response or, if its rejected resources are isolated, some of them.
func (s *Session) retry(t *typeState, selects func(*fault) bool) {
	if s.isolationOf(t) == nil {
		t.unpark()
		return
	}
	s.dropFaults(t, selects)
}
