package certificates

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// isLocal reports whether the certificate's issuer is a CA that the cluster runs itself.
func (in inputs) isLocal() bool { return in.issuer.GetSpec().GetLocal() != nil }

// isPostdated reports whether a leader whose clock was ahead has signed a certificate that is not
// valid yet. The log time must agree, or a leader whose clock is behind would replace good ones.
func (in inputs) isPostdated(st *fsm.State, now time.Time) bool {
	secret, _ := st.Secret(in.of.Tenant, in.of.Name)
	signed := in.isLocal() && renewal.IsIssued(secret, in.of.Progress)
	waitsForRetry := in.of.Progress.GetFailures() > 0
	return signed && !waitsForRetry && renewal.Leaf(secret).GetNotBefore() > max(now.UnixNano(), st.Stamp())
}

// sign issues a certificate from a local CA into j.issued, and schedules its renewal. There is no
// order to resume: if the leader dies before the single write, the next one signs another certificate.
func (j *job) sign(ctx context.Context) error {
	if st := j.Cluster.State(); j.Now().Before(renewal.NextOrder(st, j.of)) && !j.isPostdated(st, j.Now()) {
		return nil // a user has just stored another certificate
	}
	spec := j.issuer.Spec
	key, err := j.Keys.Open(j.issuer.Tenant, fsm.SealedIssuer(j.issuer.Name), spec.KeyId, spec.Sealed)
	if err != nil {
		return fmt.Errorf("key of the local CA %s: %w", j.issuer.Name, err)
	}
	defer clear(key)
	replaces := j.secret().GetVersion()
	ca := pki.LocalCA{Intermediate: spec.Local.Intermediate, Key: key}
	pair, last, err := ca.Issue(j.of.Spec.GetNames(), j.Now())
	if err != nil {
		return fmt.Errorf("local CA %s: %w", j.issuer.Name, err)
	}
	defer clear(pair.Key)
	command, err := j.Secret(ctx, j.of.Tenant, j.of.Name, pair.Certificate, pair.Key)
	if err != nil {
		return err
	}
	j.issued, j.replaces = command, replaces
	j.progress.AuthorityId, j.progress.Directory = "", "" // of an earlier ACME issuer
	leaf := renewal.Leaf(&fsmpb.Secret{Info: command.Info})
	j.progress.Next = renewal.TwoThirds(leaf).UnixNano()
	if last {
		j.progress.Next = leaf.GetNotAfter()
	}
	return nil
}
