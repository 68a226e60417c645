package session

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// state is the delivery state of one resource type on one stream. The transitions are:
//
//	from                 method            to         when
//	idle, parked, gated  hold              gated      a response is due
//	gated                send, sendMissed  in flight  its gate is open, or it reports missing names
//	gated                release, skip     at rest    it is no longer due, or it is empty
//	idle, parked, gated  sendHeartbeat     heartbeat  TTLs must be renewed
//	in flight            finish, accept    at rest    ACK
//	in flight            finish, reject    parked     NACK (but see reject)
//	heartbeat            finish            as before  ACK or NACK
//	in flight            abandon           at rest    newer content is due after GateTimeout
//	heartbeat            abandon           as before  newer content is due after GateTimeout
//	parked               unpark, resend    idle       the rejected content deserves another attempt
//
// "At rest" means parked if a rejected response is still parked, and idle otherwise. A response
// stays parked while the valid remainder of a change is gated or in flight, so use isParked to test
// for one in any state.
type state uint8

const (
	// stateIdle means that no response is in flight, gated or parked.
	stateIdle state = iota
	// stateParked means that the proxy NACKed a response, and that no other is gated or in flight.
	stateParked
	// stateGated means that the next response is encoded and waits for an earlier type (gates.go).
	stateGated
	// stateInFlight means that a response was sent and the proxy has not ACKed or NACKed it yet.
	stateInFlight
	// stateHeartbeat is like stateInFlight, but the response only renews TTLs.
	stateHeartbeat
)

// progress tracks which resources of one type a proxy has, and which it is being sent. Any file may
// read the fields, but only the methods in this file assign them (TestOnlyTransitionsAssign).
type progress struct {
	// sent is the content that the next response is computed against: the proxy's content once it
	// ACKs the response in flight, or nil if that is unknown. In stateInFlight it equals
	// inFlight.frame.To, unless distrust has intervened. After a NACK, the rejected names are
	// marked as doubtful.
	sent *content.Content
	// acked is the last content that the proxy ACKed or was found to have already, or nil. A heartbeat
	// never changes it, and a NACK only through acceptOthers.
	acked *content.Content
	// waiting is the next response, held at a closed gate. It is always nil in stateInFlight, but
	// a heartbeat may be sent ahead of it.
	waiting *content.Frame
	// parked is a rejected response whose content must not be sent again. If it is set, so is
	// rejected.
	parked *content.Frame

	// forced, mustAnswer and refresh make a response due even if the content has not changed: for
	// the forced names, even if it is empty, and with all resources, respectively. Only send and
	// skip reset them.
	forced              *content.Subscription
	mustAnswer, refresh bool
	// answeredOnce is true once the proxy has NACKed a response or has caught up completely.
	// distrust resets it.
	answeredOnce bool

	// inFlight is the one response that awaits an ACK or NACK. It is the zero value except in
	// stateInFlight and stateHeartbeat.
	inFlight flight
	// abandonedBytes is the total size of the responses abandoned since the last ACK or NACK. They
	// may still be buffered, so they count towards Session.unanswered.
	abandonedBytes int
	// ackedNumber is the nonce number of the last ACK. A NACK resets it to 0.
	ackedNumber uint64
	// sentRevision is the revision of the last response that was sent or skipped. ackedRevision is
	// the newest revision known to be accepted, and only grows within an epoch, unless the proxy
	// returns to an earlier revision. It is needed because a derived content has no revision.
	sentRevision, ackedRevision uint64

	// rejected describes the last rejection on this stream. It outlives parked, and is cleared
	// only when the proxy has caught up completely.
	rejected *rejection
	// earlierRejection is a rejection on an earlier stream, or nil. The versions that the proxy
	// claims are ignored until it accepts a complete response.
	earlierRejection *fsmpb.Rejection
	// parkedAgainst is the content that parked was last compared with, and parkedRest is the part
	// of that content that may be sent. Both are meaningful only while parked is set.
	parkedAgainst, parkedRest *content.Content
}

// flight is a response that awaits an ACK or NACK.
type flight struct {
	frame  *content.Frame
	number uint64 // the number in its nonce, never 0
	since  time.Time
	// before is the value of progress.sent before the response, unless distrust has replaced it. It is
	// nil for a heartbeat.
	before *content.Content
}

// rejection describes a NACK for status reports.
type rejection struct {
	version, detail string
	at              time.Time
	// revision is that of the rejected response, or 0 if it is unknown.
	revision uint64
	// backoff is the time from at until the response is sent again. resent means that it has been.
	backoff time.Duration
	resent  bool
}

// state derives the state from the fields, so that the two cannot disagree.
func (p *progress) state() state {
	switch f := p.inFlight.frame; {
	case f != nil && f.Heartbeat:
		return stateHeartbeat
	case f != nil:
		return stateInFlight
	case p.waiting != nil:
		return stateGated
	case p.parked != nil:
		return stateParked
	}
	return stateIdle
}

// awaitsAnswer reports whether the state is stateInFlight or stateHeartbeat.
func (p *progress) awaitsAnswer() bool { return p.inFlight.frame != nil }

// isParked reports whether a rejected response is parked, whatever the state.
func (p *progress) isParked() bool { return p.parked != nil }

// revision returns the newest revision that the proxy has accepted for this type.
func (p *progress) revision() uint64 { return max(p.ackedRevision, p.acked.Revision()) }

// Requests from the proxy. None of these methods changes the state.

// assume records the content that the proxy may have, as when it reconnects, or nil if it is unknown.
func (p *progress) assume(c *content.Content) { p.sent = c }

// force makes a response with these names due, even if they have not changed.
func (p *progress) force(names *content.Subscription) { p.forced = names.With(p.forced) }

// dropForcedClaims stops relying on the versions that the proxy claimed for the forced names.
func (p *progress) dropForcedClaims() { p.sent = p.sent.WithoutClaims(p.forced) }

// requireResponse makes a response due, even if it is empty.
func (p *progress) requireResponse() { p.mustAnswer = true }

// requireRefresh makes a response with all resources due.
func (p *progress) requireRefresh() { p.refresh = true }

// Sending. The caller ensures that no response is in flight.

// hold enters stateGated with f as the next response.
func (p *progress) hold(f *content.Frame) { p.waiting = f }

// release leaves stateGated without sending the response.
func (p *progress) release() { p.waiting = nil }

// skip leaves stateGated because the proxy needs no response to reach a content. The caller must
// call accept next.
func (p *progress) skip(to *content.Content) {
	p.sent, p.sentRevision = to, max(p.sentRevision, to.Revision())
	p.waiting = nil
	p.forced, p.mustAnswer, p.refresh = nil, false, false
}

// send enters stateInFlight with a response that includes everything that is due.
func (p *progress) send(f *content.Frame, number uint64, now time.Time) {
	p.becomeInFlight(f, number, now)
	p.forced, p.mustAnswer, p.refresh = nil, false, false
}

// sendMissed enters stateInFlight with a response that only reports that some names do not exist.
// Everything else remains due.
func (p *progress) sendMissed(f *content.Frame, missed []string, number uint64, now time.Time) {
	p.becomeInFlight(f, number, now)
	if p.forced != nil {
		p.forced = content.SubscriptionTo(content.Without(p.forced.Names, missed))
	}
}

func (p *progress) becomeInFlight(f *content.Frame, number uint64, now time.Time) {
	p.inFlight = flight{frame: f, number: number, since: now, before: p.sent}
	p.sent, p.sentRevision = f.To, f.Revision()
	p.waiting = nil
}

// sendHeartbeat enters stateHeartbeat. A heartbeat does not change the proxy's content.
func (p *progress) sendHeartbeat(f *content.Frame, number uint64, now time.Time) {
	p.inFlight = flight{frame: f, number: number, since: now}
}

// ACKs, NACKs and timeouts.

// finish leaves stateInFlight or stateHeartbeat on an ACK or NACK. It returns the response, and the
// number of bytes that are no longer unanswered. Unless the response is a heartbeat, the caller
// must call accept or reject next.
func (p *progress) finish(nack bool) (done flight, size int) {
	done, size = p.inFlight, len(p.inFlight.frame.Body)+p.abandonedBytes
	p.inFlight, p.abandonedBytes, p.ackedNumber = flight{}, 0, done.number
	if nack {
		p.ackedNumber = 0
	}
	return done, size
}

// accept records that the proxy has a content. If the proxy has now caught up completely, recovered
// reports whether that ends a rejection, and first whether answeredOnce was false until now.
func (p *progress) accept(c *content.Content) (recovered, first bool) {
	p.ackedRevision = max(p.ackedRevision, p.acked.Revision(), c.Revision())
	if newest := c.Base.Revision(); newest > 0 {
		p.ackedRevision = min(p.ackedRevision, newest) // a held proxy no longer has the later revisions
	}
	p.acked = c
	if p.isParked() || p.sent != c || c.Partial {
		return false, false // the proxy still lacks the rejected or withheld part
	}
	first = !p.answeredOnce
	recovered = p.rejected != nil || first && p.earlierRejection != nil // possibly on another node
	p.answeredOnce, p.rejected = true, nil
	return recovered, first
}

// reject records a NACK and enters stateParked.
//
// There is one exception. An intermediate step of a change can repeat old resources that the proxy
// may never have accepted, and those may have caused the NACK. In that case reject enters stateIdle
// with the proxy's content unknown, so that the response is sent again without them.
func (p *progress) reject(done flight, r *rejection) {
	f := done.frame
	guessed := f.To.Guessed ||
		f.Protocol == content.StateOfTheWorld && p.earlierRejection != nil && !p.answeredOnce && f.To != f.To.Base
	p.answeredOnce = true
	if p.sent == f.To {
		p.sent = f.AfterRejection(done.before)
	}
	p.park(f, r)
	if guessed {
		p.sent, p.parked = nil, nil
	}
}

// rejectSome is like reject for a response whose rejected resources are isolated.
func (p *progress) rejectSome(done flight, r *rejection) {
	p.answeredOnce = true
	if p.sent == done.frame.To {
		p.sent = done.frame.AfterRejection(done.before)
	}
	p.park(done.frame, r)
}

// acceptOthers records that the proxy has applied all but some resources of a response that it NACKed.
func (p *progress) acceptOthers(done flight, rejected []string) {
	p.sent = done.frame.To.Withholding(done.before, rejected, false)
	p.accept(p.sent)
}

// abandon leaves stateInFlight or stateHeartbeat without an ACK or NACK. The proxy may have applied
// any part of the response, as after a NACK, but nothing is parked.
func (p *progress) abandon() {
	p.doubtInFlight()
	p.abandonedBytes += len(p.inFlight.frame.Body)
	p.inFlight = flight{}
}

// doubtInFlight marks the names in the response in flight, if there is one, as doubtful.
func (p *progress) doubtInFlight() {
	if p.state() == stateInFlight {
		p.sent = p.inFlight.frame.AfterRejection(p.inFlight.before)
	}
}

// Rejections.

// park keeps the content of a response from being sent again.
func (p *progress) park(f *content.Frame, r *rejection) {
	p.parked, p.rejected = f, r
	p.parkedAgainst, p.parkedRest = nil, nil
}

// unpark allows the parked content to be sent again. The rejection stays on record.
func (p *progress) unpark() { p.parked = nil }

// resend is like unpark, but another NACK of the same content will not be reported.
func (p *progress) resend() { p.parked, p.rejected.resent = nil, true }

// backOff doubles the time until rejected resources are sent again, and restarts it.
func (p *progress) backOff(now time.Time) {
	p.rejected.backoff = min(2*p.rejected.backoff, maxResend)
	p.rejected.at = now
}

// unparkAndTrust is like unpark, but also forgets a rejection on an earlier stream.
func (p *progress) unparkAndTrust() { p.parked, p.earlierRejection = nil, nil }

// withoutRejected returns the part of a content that may be sent despite the parked response, or
// nil if no part may. If the rejected resources have changed, it unparks the response and returns
// the whole content. Otherwise only the names in that response are held back, except that a
// state-of-the-world response of a SentWhole type cannot omit resources and is held back entirely.
func (p *progress) withoutRejected(k *content.Kind, to *content.Content) *content.Content {
	f := p.parked
	if f == nil {
		return to
	}
	if p.parkedAgainst == to {
		return p.parkedRest
	}
	switch whole := f.Protocol == content.StateOfTheWorld && k.SentWhole; {
	case whole && to.Digest() == f.To.Base.Digest():
		p.parkedAgainst, p.parkedRest = to, nil
	case whole || f.DiffersFrom(to):
		p.unpark()
		return to
	default:
		p.parkedAgainst, p.parkedRest = to, f.KeepingRejected(to, p.sent)
	}
	return p.parkedRest
}

// distrust records a rejection on an earlier stream. It marks the proxy's whole content and the
// rejected names as doubtful, so that each is sent again or removed. The state does not change.
func (p *progress) distrust(k *content.Kind, sub *content.Subscription, r *fsmpb.Rejection, names []string) {
	p.earlierRejection, p.answeredOnce = r, false
	p.doubtInFlight()
	p.sent = content.Distrusted(k, sub, p.sent, names)
	if p.state() == stateInFlight {
		p.inFlight.before = p.sent // or abandoning the response would forget the rejected names
	}
}

// forgetRevisions discards all revision numbers when a new epoch begins. The state does not change.
func (p *progress) forgetRevisions() {
	p.ackedRevision, p.sentRevision = 0, 0
	p.acked.ForgetRevisions()
	p.sent.ForgetRevisions()
	if p.awaitsAnswer() {
		p.inFlight.before.ForgetRevisions()
		p.inFlight.frame.To.Base.ForgetRevisions()
	}
}
