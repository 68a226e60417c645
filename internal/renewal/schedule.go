// Package renewal decides when a managed certificate is ordered. The leader works by this schedule,
// and every node's API reports it, so the two cannot disagree.
package renewal

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// IsIssued reports whether a secret holds the certificate from the last order. It compares the
// content, because changing the secret's fleets also changes its version.
func IsIssued(secret *fsmpb.Secret, p *fsmpb.CertificateProgress) bool {
	return secret != nil && fsm.VersionHash(secret.Version) == fsm.VersionHash(p.GetVersion())
}

// Leaf returns the leaf certificate of a secret, or nil.
func Leaf(secret *fsmpb.Secret) *fsmpb.Certificate {
	if chain := secret.GetInfo().GetCertificates(); len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// NextOrder returns when the next certificate should be ordered.
func NextOrder(st *fsm.State, c *fsmpb.ManagedCertificate) time.Time {
	p := c.GetProgress()
	next := time.Unix(0, p.GetNext())
	if p.GetOrder() != "" || p.GetFailures() > 0 || p.GetNext() == 0 {
		return next
	}
	secret, ok := st.Secret(c.GetTenant(), c.GetName())
	if !ok {
		return time.Time{}
	}
	if leaf := Leaf(secret); leaf != nil && !IsIssued(secret, p) { // a user has stored another one
		return TwoThirds(leaf)
	}
	return next
}

// TwoThirds returns when a third of a certificate's lifetime remains.
func TwoThirds(leaf *fsmpb.Certificate) time.Time {
	return time.Unix(0, leaf.GetNotAfter()-(leaf.GetNotAfter()-leaf.GetNotBefore())/3)
}

// Covers reports whether a certificate includes all the names.
func Covers(leaf *fsmpb.Certificate, names []string) bool {
	covered := x509.Certificate{DNSNames: leaf.GetDnsNames()}
	return !slices.ContainsFunc(names, func(name string) bool {
		return !slices.Contains(covered.DNSNames, name) && covered.VerifyHostname(name) != nil
	})
}
