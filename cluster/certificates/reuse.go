package certificates

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"slices"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

// Deleting a managed certificate keeps its secret. If it is then created again, that secret is reused,
// because Let's Encrypt issues only five certificates a week for the same names.

// mayReuse reports whether a new managed certificate finds the result of an order for the same names
// in its secret. Nothing records that order's profile, so a certificate with one is always ordered.
func mayReuse(st *fsm.State, c *fsmpb.ManagedCertificate) bool {
	if c.GetProgress() != nil || c.GetSpec().GetProfile() != "" {
		return false
	}
	secret, _ := st.Secret(c.GetTenant(), c.GetName())
	ordered := secret.GetBy() == fsm.ByCertificates
	for past := range st.PastSecrets(c.GetTenant(), c.GetName()) { // changing the fleets also changes the author
		ordered = ordered || past.GetSecret().GetBy() == fsm.ByCertificates && bytes.Equal(past.Secret.Hash, secret.GetHash())
	}
	return ordered && slices.Equal(slices.Sorted(slices.Values(renewal.Leaf(secret).GetDnsNames())), slices.Sorted(slices.Values(c.Spec.Names)))
}

// reuse schedules the renewal of the stored certificate, if the issuer's CA has renewal information for
// it. That excludes the certificates of another CA, such as a staging one, and reveals a revocation.
func (j *job) reuse(ctx context.Context) {
	secret := j.secret()
	stored := j.openLeaf(secret)
	if stored == nil || j.client.ping(ctx) != nil {
		return
	}
	id, err := acme.ARIUniqueIdentifier(stored)
	if err != nil {
		return
	}
	info, err := j.client.GetRenewalInfo(ctx, stored)
	if err != nil || !info.HasWindow() {
		return
	}
	j.askLater(&info)
	j.progress.Version, j.progress.AuthorityId, j.progress.Directory = secret.Version, id, j.client.Directory
	j.progress.Next = suggested(&info, renewal.Leaf(secret))
}

// openLeaf returns the first certificate in a secret, or nil. The public part lacks its CA's key ID.
func (j *job) openLeaf(secret *fsmpb.Secret) *x509.Certificate {
	plain, err := j.Keys.Open(secret.GetTenant(), secret.GetName(), secret.GetKeyId(), secret.GetSealed())
	defer clear(plain)
	start := bytes.Index(plain, []byte("-----BEGIN CERTIFICATE-----")) // an Envoy Secret has the PEM text unchanged
	if err != nil || start < 0 {
		return nil
	}
	block, _ := pem.Decode(plain[start:])
	if block == nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes) // nil if it is invalid
	return leaf
}
