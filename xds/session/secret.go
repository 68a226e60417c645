package session

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy stops at the first certificate of a response that it cannot load, drops the rest, and does not
// say which one it was. So the session bisects the response until the proxy has accepted each secret, or
// has rejected it alone. Only the rejected ones stay parked. Certificates are encoded so that Envoy
// validates them again (content.FrameKey.Revalidate); otherwise it would ACK one without using it.
//
// Any other NACK of secrets may be caused by the listener or cluster that uses them, and parks the whole
// response.

// bisection is the search for the certificates that a proxy cannot load.
type bisection struct {
	// first is the rejected response that started the search.
	first *content.Frame
	// held is parked, and has the invalid secrets and the groups. Unparking it cancels the search.
	held *content.Frame
	// groups are yet to be tried, the last one first.
	groups [][]string
	// invalid has the certificates that Envoy cannot load. known counts those from earlier searches.
	invalid []string
	known   int
	// retried has the secrets that were resent after being rejected on their own.
	retried []string
}

// blamesCertificate reports whether Envoy's error is about the content of a certificate. A NACK has no
// structured cause.
func blamesCertificate(detail string) bool {
	return strings.Contains(detail, "Failed to load certificate chain from <inline>")
}

// needsBisection reports whether a NACK starts or continues a search. No search starts while secrets are
// parked for another reason, because it would resend them, and Envoy would ACK them without using them.
func needsBisection(t *typeState, f *content.Frame, detail string) bool {
	if !t.kind.IsSecret() || t.sub.Wildcard || !blamesCertificate(detail) {
		return false
	}
	return len(f.SentNames()) > 0 && (!t.isParked() || t.hasInvalidCertificates())
}

// keepParked adds the secrets of an earlier rejected response, which may be nil, to those that are parked
// now. Otherwise they would be resent immediately, and Envoy's ACK would hide their rejection. That still
// happens once any of the parked secrets changes.
func (t *typeState) keepParked(earlier *content.Frame) {
	if earlier != nil && t.kind.IsSecret() && t.isParked() {
		t.park(t.parked.Holding(slices.Concat(t.parked.SentNames(), earlier.SentNames())), t.rejected)
	}
}

func (s *Session) isBisecting(t *typeState) bool {
	return s.bisection != nil && s.bisection.held == t.parked
}

// hasInvalidCertificates reports whether the parked secrets are being bisected, or are certificates that
// only another version can correct.
func (t *typeState) hasInvalidCertificates() bool { return t.isParked() && t.rejected.bisected }

// mustRevalidate reports whether the next response may repeat a certificate that the proxy has rejected.
func (s *Session) mustRevalidate(t *typeState) bool {
	switch {
	case !t.kind.IsSecret():
		return false
	case t.isParked():
		return s.isBisecting(t)
	case t.rejected != nil:
		return blamesCertificate(t.rejected.detail)
	}
	return s.resumed && !t.answeredOnce && blamesCertificate(t.earlierRejection.GetDetail())
}

// bisect processes a NACK for which needsBisection is true.
func (s *Session) bisect(t *typeState, done flight, detail string, now time.Time) {
	isReported := t.rejected != nil
	if !s.isBisecting(t) {
		s.bisection = &bisection{first: done.frame}
		if t.hasInvalidCertificates() {
			s.bisection.invalid = t.parked.SentNames()
			s.bisection.known = len(s.bisection.invalid)
		}
	}
	b := s.bisection
	switch names := done.frame.SentNames(); {
	case len(names) > 1:
		b.groups = append(b.groups, t.split(names)...)
	case !slices.Contains(b.retried, names[0]):
		// A certificate in the listener causes the same error for its CA. Only certificates are
		// revalidated, so only they can be rejected a second time.
		b.retried = append(b.retried, names[0])
		b.groups = append(b.groups, names)
	default:
		b.invalid = append(b.invalid, names...)
	}
	t.reject(done, &rejection{version: done.frame.Version, detail: detail, at: now, bisected: true})
	b.hold(t, done.frame)
	if !isReported {
		// If the stream breaks now, the next one must not trust the proxy's versions.
		s.reportSecrets(t, done.frame.SentNames())
	}
}

// split returns two groups. If some of the secrets were rejected before, the others go first, so that
// they arrive in one round trip.
func (t *typeState) split(names []string) [][]string {
	suspects := t.earlierRejection.GetResources()
	if t.rejected != nil && t.rejected.invalid != nil {
		suspects = t.rejected.invalid
	}
	if others := content.Without(names, suspects); len(others) > 0 && len(others) < len(names) {
		return [][]string{content.Without(names, others), others}
	}
	return [][]string{names[len(names)/2:], names[:len(names)/2]}
}

// hold parks all secrets that are not being tried, with the versions that f was encoded from.
func (b *bisection) hold(t *typeState, f *content.Frame) {
	b.held = f.Holding(slices.Concat(b.invalid, slices.Concat(b.groups...)))
	t.park(b.held, t.rejected)
}

// continueBisection releases the next group, or ends the search. It is called when no response of the
// type is due, and reports whether one may be due now.
func (s *Session) continueBisection(t *typeState) bool {
	if !s.isBisecting(t) {
		return false
	}
	b := s.bisection
	if len(b.groups) == 0 {
		s.endBisection(t)
		return true
	}
	b.groups = b.groups[:len(b.groups)-1]
	b.hold(t, b.held)
	return true
}

// endBisection parks and reports the invalid certificates. If they do not explain every NACK of the
// search, the first response stays parked, as after any other NACK.
func (s *Session) endBisection(t *typeState) {
	b := s.bisection
	s.bisection = nil
	x := &rejection{version: b.first.Version, detail: t.rejected.detail, at: t.rejected.at}
	held := b.held
	found := len(b.invalid) - b.known
	if found == 0 || found < len(b.retried) {
		held = b.first.Holding(slices.Concat(b.invalid, b.first.SentNames()))
		t.assume(held.AfterRejection(t.sent))
	} else {
		x.version = held.Version
		x.bisected = true
		x.invalid = held.SentNames()
		x.detail += xdscluster.NameRejectedSecrets(x.invalid)
	}
	t.park(held, x)
	s.reportSecrets(t, held.SentNames())
}

// reportSecrets reports the current rejection.
func (s *Session) reportSecrets(t *typeState, names []string) {
	s.learn(Rejected{Kind: t.kind, Known: t.earlierRejection != nil, ProxyReport_Rejected: &fsmpb.ProxyReport_Rejected{
		TypeUrl: t.kind.URL, Version: t.rejected.version, Detail: t.rejected.detail, Resources: names,
	}})
}
