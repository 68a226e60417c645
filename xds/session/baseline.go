package session

import (
	"math"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// A rejected resource, or a secret that was deleted while in use, counts only against a change that
// touches it. Envoy applies other changes: a running proxy keeps the previous version, and a starting one
// continues without it.

// secretFetchTimeout is Envoy's default initial_fetch_timeout, which generated resources use for
// secrets. The state-of-the-world protocol cannot say that a secret does not exist, so a starting
// proxy warms the listener for this long.
const secretFetchTimeout = 15 * time.Second

// Baseline describes the change that a Moment judges.
type Baseline struct {
	// Revision is the revision before the change.
	Revision *fsm.Revision
	// ChangeIndex is the log index of the change.
	ChangeIndex uint64
}

// WithBaseline returns a Moment that judges only the change from a baseline revision: it ignores a
// missing secret or a rejected resource that the change does not touch. With a nil baseline, it ignores
// none.
func (m Moment) WithBaseline(baseline *Baseline) Moment {
	m.baseline = baseline
	return m
}

// triedStable reports whether a starting proxy has accepted or rejected the stable revision, which
// is its view. A missing or invalid secret does not keep it on that revision.
func (m Moment) triedStable() bool {
	if m.view == nil {
		return false
	}
	if t := m.rejecting(m.view.Revision); t != nil && !t.kind.IsSecret() {
		return !m.isSearching(t) && m.Sync(0).State != fsmpb.ProxySync_PENDING
	}
	anySecret := &Baseline{Revision: m.view.Source, ChangeIndex: math.MaxUint64}
	return m.WithBaseline(anySecret).Sync(0).State != fsmpb.ProxySync_PENDING
}

// ignoresSecret reports whether the change can take effect without a missing secret.
func (m Moment) ignoresSecret(name string) bool {
	if m.baseline == nil {
		return false
	}
	use := m.view.SecretUse(m.baseline.Revision, name)
	// A raw resource may disable the timeout, and then warms until the secret exists.
	finishesWarming := m.Protocol == content.Delta || use.Generated
	return use.Unchanged && finishesWarming
}

// maxIgnoredSecrets is the number of missing secrets, and of rejected resources of each type, that the
// rollouts of other sites tolerate. With more, rollouts pause or fail until those are replaced.
const maxIgnoredSecrets = 100

// ignoresRejection reports whether a type's rejection predates the change, or has no verdict yet.
func (m Moment) ignoresRejection(t *typeState) bool {
	iso := m.isolationOf(t)
	if iso == nil || m.baseline == nil || m.view == nil {
		return false
	}
	if areFaultsNamed := t.kind.SentWhole && !iso.bisected; iso.searching && !areFaultsNamed {
		return true // the stream is pending meanwhile
	}
	// A resource that was stored with the revision, or later, must fail a command that waits for it.
	isPartOfChange := func(name string) bool {
		isOlder := t.parked.To.Find(name).Predates(m.baseline.ChangeIndex)
		return !isOlder || m.view.Touches(m.baseline.Revision, t.kind, name)
	}
	names := iso.rejectedNames()
	return len(names) <= maxIgnoredSecrets && !slices.ContainsFunc(names, isPartOfChange)
}

// BlamedRevision returns the revision against which a rejection is reported. The state fails that
// revision's rollout, so it is the baseline unless the rejection counts against the change.
func (m Moment) BlamedRevision(r Rejected) uint64 {
	m.baseline = m.host.Baseline(r.Revision)
	if t := m.find(r.TypeUrl); t != nil && m.ignoresRejection(t) {
		return m.baseline.Revision.Info.GetRevision()
	}
	return r.Revision
}

func (s *Session) baselineOf(v *content.View) *Baseline {
	if v == nil {
		return nil
	}
	return s.host.Baseline(v.Revision)
}

// isProven reports whether a revision has passed its checks, which makes it its own baseline.
func (s *Session) isProven(revision uint64) bool {
	b := s.host.Baseline(revision)
	return b != nil && b.Revision.Info.GetRevision() == revision
}

// secretsTimeOutAt returns when a starting proxy stops waiting for missing secrets. It returns the
// zero time if the proxy does not wait.
func (m Moment) secretsTimeOutAt() time.Time {
	if m.baseline == nil || m.Protocol == content.Delta || m.resumed {
		return time.Time{}
	}
	return m.Since.Add(m.config.WarmingGrace + secretFetchTimeout)
}
