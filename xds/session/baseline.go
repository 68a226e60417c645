package session

import (
	"math"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
)

// A secret that was deleted while in use, or replaced by a certificate that Envoy cannot load, must not
// block changes to other sites. Envoy applies those changes: a running proxy keeps the previous secret,
// and a starting one activates the listener without it.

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
// missing or invalid secret whose uses the baseline already had. With a nil baseline, it ignores none.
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

// maxIgnoredSecrets is the number of missing secrets, and of invalid certificates, that the rollouts of
// other sites tolerate. With more, rollouts pause or fail until the secrets are replaced.
const maxIgnoredSecrets = 100

// ignoresRejection reports whether a type's rejection predates the change, or has no verdict yet.
func (m Moment) ignoresRejection(t *typeState) bool {
	if m.baseline == nil || m.view == nil || !t.hasInvalidCertificates() {
		return false
	}
	if m.isBisecting(t) {
		return true // the stream is pending meanwhile
	}
	// A certificate that was stored with the revision, or later, must fail a command that waits for it.
	isPartOfChange := func(name string) bool {
		isOlder := content.VersionIndex(t.parked.To.VersionOf(name)) < m.baseline.ChangeIndex
		return !isOlder || !m.view.SecretUse(m.baseline.Revision, name).Unchanged
	}
	return len(t.rejected.invalid) <= maxIgnoredSecrets && !slices.ContainsFunc(t.rejected.invalid, isPartOfChange)
}

// secretsTimeOutAt returns when a starting proxy stops waiting for missing secrets. It returns the
// zero time if the proxy does not wait.
func (m Moment) secretsTimeOutAt() time.Time {
	if m.baseline == nil || m.Protocol == content.Delta || m.resumed {
		return time.Time{}
	}
	return m.Since.Add(m.config.WarmingGrace + secretFetchTimeout)
}
