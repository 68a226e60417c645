package session

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// A proxy may reject a response for a reason outside the configuration, such as a port that is in
// use or a file that does not exist yet. Envoy never tries again, so the session resends the
// response with exponential backoff. Only the first NACK is reported.
const minResend, maxResend = 2 * time.Second, time.Minute

// hidesRejection reports whether Envoy ACKs a rejected resource of a kind the second time, without
// using it.
func hidesRejection(k *content.Kind) bool { return k.IsSecret() || k.URL == fsm.TypeExtension }

// isResent reports whether Envoy is known to validate a rejected resource of a kind again.
func isResent(k *content.Kind) bool {
	return k.IsEndpoints() || k.Role != content.RoleFree && !k.OnDemand
}

// markCertificate finds out whether the only resource of a rejected response is a certificate that the
// encoder can make Envoy validate again. Such a secret is resent, because Envoy also rejects it for an error
// in a cluster that uses it, even briefly after it has accepted the cluster's repair.
func (s *Session) markCertificate(iso *isolation, f *content.Frame) {
	if !f.To.Kind.IsSecret() || f.NewestVersion() == "" {
		return
	}
	again := content.FrameKey{Protocol: s.Protocol, From: f.To, Forced: content.SubscriptionTo(f.SentNames()), Revalidate: true}
	names := s.config.Encoder.Frame(f.To, again).Revalidated()
	for _, x := range iso.faults {
		if slices.Equal(x.names, names) {
			x.certificate = true
		}
	}
}

// hasResentFault reports whether a parked type has anything that is worth sending again.
func (s *Session) hasResentFault(t *typeState) bool {
	if isResent(t.kind) {
		return true
	}
	iso := s.isolationOf(t)
	return iso != nil && slices.ContainsFunc(iso.faults, func(x *fault) bool { return x.certificate })
}

// resendRejected unparks the responses whose backoff has passed.
func (g *gates) resendRejected() {
	for _, t := range g.types {
		if !t.isParked() || !g.hasResentFault(t) {
			continue
		}
		if due := t.rejected.at.Add(t.rejected.backoff); g.now.Before(due) {
			g.wakeBy(due)
		} else if iso := g.isolationOf(t); iso != nil {
			g.resendFaults(t, iso)
		} else {
			t.resend()
		}
	}
}

// maxResentFaults is the number of a type's faults that are sent again after each backoff, if each needs
// its own response.
const maxResentFaults = 16

// resendFaults makes rejected resources due again, unless the type is busy with them.
func (g *gates) resendFaults(t *typeState, iso *isolation) {
	if iso.searching || len(iso.groups) > 0 || t.awaitsAnswer() {
		return
	}
	iso.resend(t.kind)
	t.backOff(g.now)
}

// resend makes the next faults due.
func (iso *isolation) resend(k *content.Kind) {
	faults := iso.faults
	if hidesRejection(k) {
		faults = slices.DeleteFunc(slices.Clone(faults), func(x *fault) bool { return !x.certificate })
	}
	count := len(faults)
	if iso.bisected || !k.SentWhole {
		count = min(count, maxResentFaults)
	}
	for range count {
		x := faults[iso.resends%len(faults)]
		x.due = true
		iso.suspect(k, x.names)
		iso.resends++
	}
	iso.against = nil
}

// resending reports whether the response in flight repeats a rejected one that is still current. The
// proxy counts as rejecting it until it responds, so that its status does not flap.
func (m Moment) resending(t *typeState) bool {
	// The state comes first, so that the fan-out reads only the first cache lines of an idle type.
	return t.state() == stateInFlight && t.rejected != nil && t.rejected.resent &&
		t.inFlight.frame.Version == t.rejected.version && t.inFlight.frame.To.Base == t.current(m.view)
}

// isRejected reports whether a response of a type is parked or being resent.
func (m Moment) isRejected(t *typeState) bool { return t.isParked() || m.resending(t) }
