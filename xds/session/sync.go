package session

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// A stream is synced with a revision if
//
//   - its proxy has accepted the revision's resources,
//   - it rejects none of them, and no endpoints or secrets, which belong to no revision,
//   - it waits for nothing that those resources need. Envoy accepts a listener and then asks for its
//     routes and secrets, so these must be asked for and exist. A service may be without endpoints.
//
// A missing secret or a rejected resource does not count against a change that does not touch it
// (baseline.go).
//
// A proxy is as far as its worst stream. Contents know the newest revision that has them, so a revision
// that changes nothing for a proxy needs no message.

// Moment answers questions about a session at a time. view is what the proxy should have then, nil before the fleet's first revision.
type Moment struct {
	*Session

	view *content.View
	now  time.Time
	// baseline is nil unless only a change is judged (baseline.go).
	baseline *Baseline
}

// At returns the session at a time.
func (s *Session) At(view *content.View, now time.Time) Moment {
	return Moment{Session: s, view: view, now: now}
}

// Sync returns how far the proxy is with a revision, 0 for that of the view.
func (m Moment) Sync(revision uint64) *fsmpb.ProxySync {
	p := &fsmpb.ProxySync{Revision: m.Revision(), State: fsmpb.ProxySync_SYNCED}
	if revision == 0 && m.view != nil {
		revision = m.view.Revision
	}
	late := m.awaitsTurn()
	t := m.rejecting(revision)
	if t != nil && !late && (!t.kind.Live || !m.arrives(revision)) {
		p.State, p.WaitingFor = fsmpb.ProxySync_REJECTED, m.WaitingFor()
		p.RejectedType, p.RejectedDetail = t.kind.URL, t.rejected.detail
		p.RejectedNames = m.isolationOf(t).culprits()
	} else if unknown := m.unknownCluster(); unknown != nil {
		p.State = fsmpb.ProxySync_REJECTED
		p.RejectedType = unknown.typeURL
		p.RejectedDetail = unknown.String()
	} else if t != nil || late || m.view == nil || p.Revision < revision || m.missing() != "" {
		p.State, p.WaitingFor = fsmpb.ProxySync_PENDING, m.WaitingFor()
		if m.view != nil && m.view.Revision < revision && p.WaitingFor == "" {
			p.WaitingFor = "its turn in the rollout"
		}
		p.Lacking = strings.HasSuffix(p.WaitingFor, fsm.DoesNotExist)
	}
	return p
}

// Changes returns when the answer of Sync may change by time alone, zero for never.
func (m Moment) Changes() (at time.Time) {
	may := func(t time.Time) {
		if t.After(m.now) && (at.IsZero() || t.Before(at)) {
			at = t
		}
	}
	may(m.Since.Add(m.config.WarmingGrace))
	may(m.secretsTimeOutAt())
	for _, t := range m.types {
		may(m.appliedAt(t).Add(m.config.WarmingGrace))
		if t.awaitsAnswer() {
			may(t.inFlight.since.Add(m.config.GateTimeout))
		}
	}
	return at
}

// Has returns the newest revision with which the proxy is synced, 0 for none.
func (m Moment) Has() uint64 {
	if has := m.Revision(); has > 0 && m.rejecting(has) == nil && m.unknownCluster() == nil && m.missing() == "" {
		return has
	}
	return 0
}

// Rejects reports whether the proxy rejects its revision, and nothing on its way can change that.
func (m Moment) Rejects() bool {
	inFlight := func(t *typeState) bool {
		return t.awaitsAnswer() && !m.resending(t) && m.now.Sub(t.inFlight.since) < m.config.GateTimeout
	}
	return m.unknownCluster() != nil || m.rejecting(m.view.Revision) != nil && !m.awaitsTurn() && !slices.ContainsFunc(m.types, inFlight)
}

// AcceptedAfter returns when the proxy last accepted something after a time, now if it has not.
func (m Moment) AcceptedAfter(came time.Time) time.Time {
	last := came
	for _, t := range m.types {
		last = laterOf(m.appliedAt(t), last)
	}
	if last.Equal(came) {
		return m.now
	}
	return last
}

// appliedAt returns when the proxy last applied a response of a type, or the valid part of one.
func (s *Session) appliedAt(t *typeState) time.Time {
	if iso := s.isolationOf(t); iso != nil {
		return laterOf(t.last.ackedAt, iso.appliedAt)
	}
	return t.last.ackedAt
}

// SinceApplied returns how long ago the proxy last applied listeners or clusters. These take effect
// only when their routes and endpoints have arrived, so ACKs of other types count for WarmingGrace.
func (m Moment) SinceApplied() time.Duration {
	var applied, latest time.Time
	for _, t := range m.types {
		latest = laterOf(latest, m.appliedAt(t))
		if t.kind.Role == content.RoleCluster || t.kind.Role == content.RoleListener {
			applied = laterOf(applied, m.appliedAt(t))
		}
	}
	return max(m.now.Sub(latest), m.now.Sub(applied.Add(m.config.WarmingGrace)))
}

// Settled reports whether nothing is in flight, due or rejected.
func (m Moment) Settled() bool {
	return len(m.types) > 0 && !slices.ContainsFunc(m.owingTypes(), func(t *typeState) bool {
		return t.awaitsAnswer() || t.isParked() || t.mustAnswer || t.refresh || t.sent == nil || t.sent != t.current(m.view)
	})
}

// LiveInFlightSince returns the send time of the oldest change to endpoints or secrets that awaits an
// ACK or NACK. It returns the zero time if there is none. Sync ignores such changes, because a rollout
// must not stall while endpoints keep changing.
func (m Moment) LiveInFlightSince() (since time.Time) {
	for _, t := range m.types {
		if !t.kind.Live || t.state() != stateInFlight {
			continue
		}
		// Unchanged endpoints are sent again with their cluster, and a change may be queued behind them.
		changed := t.acked == nil || t.rejected != nil || t.sent != t.current(m.view) ||
			t.acked.Digest() != t.inFlight.frame.To.Digest()
		if selectsAny(t.sub) && changed && (since.IsZero() || t.inFlight.since.Before(since)) {
			since = t.inFlight.since
		}
	}
	return since
}

// Lags reports whether the proxy has not answered a response for longer than GateTimeout.
func (m Moment) Lags() bool {
	return slices.ContainsFunc(m.owingTypes(), func(t *typeState) bool {
		return t.awaitsAnswer() && m.now.Sub(t.inFlight.since) > m.config.GateTimeout
	})
}

// Started reports whether the proxy has started completely, so that it asks for all that it needs. An Envoy
// asks for listeners last, together with the routes that its own listeners need. One that asks for neither
// has started when it has its clusters and has been quiet for StartTime. Clients that ask for listeners by
// name, as gRPC does, ask for more at any time.
func (m Moment) Started() bool {
	if l := m.find(fsm.TypeListener); l != nil {
		return l.sub.Wildcard && l.answeredOnce
	}
	if m.Only != nil || m.find(fsm.TypeRoute) != nil {
		return m.Only == nil
	}
	quiet := m.Since
	for _, t := range m.types {
		if !t.kind.Live {
			quiet = laterOf(quiet, t.last.ackedAt)
		}
	}
	clusters := m.find(fsm.TypeCluster)
	return clusters != nil && clusters.answeredOnce && m.now.Sub(quiet) >= m.config.StartTime
}

// awaitsTurn reports whether live data or a rejected type has changed, and the fan-out has yet to come
// to this stream. Until then, the rejection may be about the previous content only.
func (m Moment) awaitsTurn() bool {
	return (m.stale() == 0 || !m.catchUpDeadline().IsZero()) && slices.ContainsFunc(m.types, func(t *typeState) bool {
		var looked *content.Content
		switch iso := m.isolationOf(t); {
		case iso != nil:
			now := t.current(m.view)
			if now != nil && slices.ContainsFunc(iso.faults, func(x *fault) bool { return x.differsFrom(now) }) {
				return true
			}
			looked = iso.against
		case t.isParked():
			looked = t.parkedAgainst
		case t.kind.Live:
			looked = t.sent
		}
		return !t.awaitsAnswer() && looked != nil && looked != t.current(m.view)
	})
}

// WaitingFor describes what the stream waits for; it is empty when it waits for nothing.
func (m Moment) WaitingFor() string {
	var waits []string
	switch {
	case m.view == nil:
		waits = append(waits, "fleet: its first revision")
	case m.unasked != nil:
		waits = append(waits, "cluster: the end of warming (the proxy has not requested clusters since it reconnected)")
	case m.stillSubscribing():
		waits = append(waits, "stream: subscriptions to the remaining resource types")
	}
	for _, t := range m.types {
		switch {
		case t.busyWithProbe() && !t.isParked():
		case t.awaitsAnswer() && m.now.Sub(t.inFlight.since) >= m.config.GateTimeout && t.kind.Role != content.RoleFree:
			waits = append(waits, t.kind.Name()+": acknowledgement (overdue; later updates are no longer held back)")
		case t.awaitsAnswer():
			waits = append(waits, t.kind.Name()+": acknowledgement")
		case m.stale() > 0 && t.acked == nil && t.resumed, t.state() == stateGated && !m.catchUpDeadline().IsZero():
			waits = append(waits, t.kind.Name()+": a control plane quorum (the proxy's version may be newer)")
		case t.isParked():
			waits = append(waits, t.kind.Name()+": a new version (the proxy rejected the current one)")
		case t.state() == stateGated:
			waits = append(waits, t.kind.Name()+": an earlier update to be acknowledged first")
		case t.sent != nil && t.sent.Base != t.sent:
			waits = append(waits, t.kind.Name()+": removal of old resources")
		}
	}
	if len(waits) == 0 {
		return m.missing()
	}
	return strings.Join(waits, "; ")
}

// rejecting returns a type with a rejection that keeps the proxy from a revision, nil if there is
// none. Live types belong to no revision, so their rejections count for all.
func (m Moment) rejecting(revision uint64) *typeState {
	for _, t := range m.types {
		if m.ignoresRejection(t) {
			continue
		}
		// The proxy may have accepted other names of the same revision before it asked for these.
		if m.isRejected(t) && (t.kind.Live || t.revision() < revision || t.rejected.revision == revision && revision > 0) {
			return t
		}
	}
	return nil
}

// arrives reports whether content of a revision is on its way to the proxy. It may end a rejection of
// live data, because endpoints are sent again with their cluster.
func (m Moment) arrives(revision uint64) bool {
	return slices.ContainsFunc(m.types, func(t *typeState) bool {
		return !t.kind.Live && !m.isRejected(t) && m.deliveredRevision(t) < revision &&
			(!t.awaitsAnswer() || m.now.Sub(t.inFlight.since) < m.config.GateTimeout)
	})
}

// Revision returns the newest revision that the proxy has accepted for all its types, without live
// ones. It returns 0 while the stream may still ask for more types, and after its end.
func (m Moment) Revision() uint64 {
	if m.view == nil || len(m.types) == 0 || m.stillSubscribing() {
		return 0
	}
	accepted := m.view.Revision
	for _, t := range m.types {
		switch {
		case t.kind.Live:
		case m.baseline != nil: // rejecting decides whether the faults count
			accepted = min(accepted, m.deliveredRevision(t))
		default:
			accepted = min(accepted, t.revision())
		}
	}
	return accepted
}

// stillSubscribing reports whether an aggregated stream may still ask for more types that its fleet
// has, because it is new or because its proxy's clusters are warming.
func (m Moment) stillSubscribing() bool {
	if m.IsWarming() {
		return true
	}
	if m.Only != nil || m.now.Sub(m.Since) >= m.config.WarmingGrace {
		return false
	}
	return slices.ContainsFunc(m.view.Source.Types(), func(url string) bool { return fsm.IsServed(url) && m.find(url) == nil })
}

// missing describes what the proxy still waits for after it has accepted a resource; it is empty if
// that is nothing. For example, Envoy accepts a listener and then asks for its routes and secrets.
func (m Moment) missing() string {
	ignored := 0
	for _, t := range m.types {
		if m.isSearching(t) {
			return t.kind.Name() + ": the remainder of a rejected response"
		}
		if t.acked != nil && t.acked.Satisfies(t.sub) {
			continue
		}
		for _, name := range t.sub.Names {
			i := t.acked.Find(name)
			if i.Satisfies(t.kind) || !m.view.Needs(t.kind.URL, name) {
				continue
			}
			if m.isolationOf(t) != nil && t.isParked() && t.parked.Mentions(name) {
				continue // rejecting decides whether it counts
			}
			if t.kind.IsSecret() && !m.Secrets {
				return t.kind.Name() + ": " + name + ", which is sent only to proxies with a client certificate"
			}
			absent := i != nil && i.State == content.Absent
			isMissingSecret := absent && t.kind.IsSecret()
			if isMissingSecret && ignored < maxIgnoredSecrets && m.ignoresSecret(name) {
				ignored++
				if m.now.Before(m.secretsTimeOutAt()) {
					return t.kind.Name() + ": " + name + ", until the proxy's request for it times out"
				}
				continue
			}
			if absent {
				return t.kind.Name() + ": " + name + fsm.DoesNotExist
			}
			return t.kind.Name() + ": " + name
		}
	}
	for _, t := range m.types {
		// What the proxy has not asked for by now, it gets from another source, or on another stream.
		if t.acked == nil || m.now.Sub(laterOf(m.appliedAt(t), m.Since)) >= m.config.WarmingGrace {
			continue
		}
		if url := t.acked.NeedsMore(m.Subscription); url != "" {
			return fsm.ShortType(url) + ": a subscription from the proxy"
		}
	}
	return ""
}

// Subscription returns the subscription to a type, nil if the stream has not asked for it.
func (s *Session) Subscription(url string) *content.Subscription {
	if t := s.find(url); t != nil {
		return t.sub
	}
	return nil
}

// AcceptedVersion returns the version of a resource that the proxy has accepted, or "".
func (s *Session) AcceptedVersion(url, name string) string {
	t := s.find(url)
	if t == nil {
		return ""
	}
	if i := t.acked.Find(name); i != nil && i.Accepted() {
		return i.Version
	}
	return ""
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
