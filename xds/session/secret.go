package session

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy stops at the first secret of a response that it rejects, drops the rest, and does not say which
// one it was. So the session bisects the response until the proxy has accepted each secret, or rejected
// it alone. Only those stay parked. Secrets are encoded so that Envoy validates them again
// (content.FrameKey.Revalidate); otherwise it would ACK a rejected one without using it.

const (
	// maxBisected ends a bisection after that many rejected secrets, because each costs several round
	// trips. A listener with invalid TLS settings makes Envoy reject all of its secrets.
	maxBisected = 32
	// maxNamedSecrets is how many secrets the text of a rejection names.
	maxNamedSecrets = 10
)

// bisection is the search for the secrets that a proxy rejects.
type bisection struct {
	// held is parked, and has the culprits and the groups. The search is void once it is unparked.
	held *content.Frame
	// groups are yet to be tried, the last one first.
	groups [][]string
	// culprits were NACKed alone. unverified were ACKed, but could not be validated again.
	culprits, unverified []string
	// starting means that the proxy had only the stable revision, so the one on trial is not to blame.
	starting bool
	// verdict is the rejection so far. Its secrets and lastRevision are those from before the search.
	verdict rejection
}

// secretVerdict is the part of a rejection that only secrets have.
type secretVerdict struct {
	// secrets has the versions of the rejected secrets, by name.
	secrets map[string]string
	// invalid means that a secret itself is at fault, not the listener or cluster that uses it. No
	// revision can correct that, so it counts only against the revisions up to lastRevision.
	invalid      bool
	lastRevision uint64
	// trusted means that the resource that uses a secret has changed since, and Envoy has validated the
	// secret with it. Validating the secret again would involve the old resource too, which still drains.
	trusted bool
}

// blamesSecret reports whether Envoy's error is about the content of a secret, as in "Failed to load
// certificate chain from <inline>". A NACK has no structured cause.
func blamesSecret(detail string) bool {
	return strings.Contains(detail, "Failed to load ") && strings.Contains(detail, "<inline>")
}

func (s *Session) isBisecting(t *typeState) bool {
	return s.bisection != nil && s.bisection.held == t.parked
}

// hasInvalidSecret reports whether a secret is parked that only another version can correct.
func (t *typeState) hasInvalidSecret() bool { return t.isParked() && t.rejected.invalid }

// mustRevalidate reports whether the next response may repeat a secret that the proxy has rejected.
func (s *Session) mustRevalidate(t *typeState) bool {
	switch {
	case !t.kind.IsSecret():
		return false
	case t.isParked():
		return s.isBisecting(t)
	case t.rejected != nil:
		return !t.rejected.trusted
	}
	return s.resumed && t.earlierRejection != nil && !t.answeredOnce
}

// nackSecrets processes the NACK of a response with secrets.
func (s *Session) nackSecrets(t *typeState, done flight, detail string, now time.Time) {
	begins := !s.isBisecting(t)
	if begins {
		s.bisection = newBisection(t, s.host.Starting())
	}
	b := s.bisection
	b.verdict.detail = detail
	b.verdict.at = now
	b.verdict.invalid = b.verdict.invalid || blamesSecret(detail)
	switch names := done.frame.SentNames(); {
	case len(names) == 1:
		b.culprits = append(b.culprits, names...)
	case len(b.culprits) >= maxBisected:
		b.culprits = slices.Concat(b.culprits, names, slices.Concat(b.groups...))
		b.groups = nil
	default:
		b.groups = append(b.groups, t.split(names)...)
	}
	t.reject(done, &b.verdict)
	b.park(t, done.frame)
	if len(b.groups) == 0 {
		s.endBisection(t)
	} else if begins {
		s.reportSecrets(t, nil)
	}
}

func newBisection(t *typeState, starting bool) *bisection {
	b := &bisection{starting: starting}
	if t.rejected != nil {
		b.verdict.secrets = t.rejected.secrets
		b.verdict.lastRevision = t.rejected.lastRevision
	}
	if t.isParked() {
		b.culprits = slices.Collect(maps.Keys(t.rejected.secrets))
		b.verdict.invalid = t.rejected.invalid
	}
	return b
}

// split returns two groups. If some of the secrets were rejected before, the others go first, so that
// they arrive in one round trip.
func (t *typeState) split(names []string) [][]string {
	suspects := t.earlierRejection.GetResources()
	if t.rejected != nil && t.rejected.secrets != nil {
		suspects = slices.Sorted(maps.Keys(t.rejected.secrets))
	}
	if others := content.Without(names, suspects); len(others) > 0 && len(others) < len(names) {
		return [][]string{content.Without(names, others), others}
	}
	return [][]string{names[len(names)/2:], names[:len(names)/2]}
}

// park parks all secrets that are not being tried, with the versions that f was encoded from.
func (b *bisection) park(t *typeState, f *content.Frame) {
	b.held = f.Holding(slices.Concat(b.culprits, slices.Concat(b.groups...)))
	b.verdict.version = b.held.Version
	t.park(b.held, &b.verdict)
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
	b.park(t, b.held)
	return true
}

// endBisection parks and reports the rejected secrets. If there are none, the cause has gone.
func (s *Session) endBisection(t *typeState) {
	b := s.bisection
	s.bisection = nil
	if len(b.culprits) == 0 {
		b.culprits = b.unverified
	}
	if len(b.culprits) == 0 {
		t.unpark()
		return
	}
	b.park(t, b.held)
	names := content.SubscriptionTo(b.culprits).Names
	versions := make(map[string]string, len(names))
	for _, name := range names {
		versions[name] = b.held.To.VersionOf(name)
		if !b.starting && !t.rejectedBefore(name, versions[name]) {
			b.verdict.lastRevision = s.newestRevision()
		}
	}
	b.verdict.secrets = versions
	b.verdict.detail += nameSecrets(names)
	s.reportSecrets(t, names)
}

// rejectedBefore reports whether the proxy had rejected a secret before the current bisection.
func (t *typeState) rejectedBefore(name, version string) bool {
	if was, ok := t.rejected.secrets[name]; ok {
		return was == version
	}
	replaced := t.acked.Find(name).Satisfies(t.kind)
	return !replaced && slices.Contains(t.earlierRejection.GetResources(), name)
}

// newestRevision returns the newest revision of which the proxy was sent anything. A stream with only
// secrets cannot tell, so all revisions count.
func (s *Session) newestRevision() (revision uint64) {
	if !s.Aggregated() {
		return math.MaxUint64
	}
	for _, t := range s.types {
		revision = max(revision, t.sentRevision, t.sent.Revision())
	}
	return revision
}

// reportSecrets reports the current rejection. names is nil while they are unknown.
func (s *Session) reportSecrets(t *typeState, names []string) {
	if t.sub.Wildcard { // the next stream must remove those that are deleted meanwhile
		names = t.parked.Unsure(t.sent)
	}
	s.learn(Rejected{Kind: t.kind, Known: t.earlierRejection != nil, ProxyReport_Rejected: &fsmpb.ProxyReport_Rejected{
		TypeUrl: t.kind.URL, Version: t.rejected.version, Detail: t.rejected.detail, Resources: names,
	}})
}

// nameSecrets returns the text that is appended to the proxy's error.
func nameSecrets(names []string) string {
	switch more := len(names) - maxNamedSecrets; {
	case len(names) == 1:
		return " (secret " + names[0] + ")"
	case more > 0:
		return fmt.Sprintf(" (secrets %s and %d more)", strings.Join(names[:maxNamedSecrets], ", "), more)
	}
	return " (secrets " + strings.Join(names, ", ") + ")"
}
