package certificates

import (
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/renewal"
)

var states = []string{wire.CertificateOrdering, wire.CertificateValid, wire.CertificateFailing}

// Status returns the progress of a managed certificate. Its secret decides whether it is valid,
// regardless of who stored that.
func Status(st *fsm.State, x *fsmpb.ManagedCertificate, now time.Time) wire.CertificateStatus {
	progress := x.GetProgress()
	out := wire.CertificateStatus{State: wire.CertificateOrdering, Reason: reasonOf(progress), Detail: progress.GetDetail()}
	secret, _ := st.Secret(x.GetTenant(), x.GetName())
	leaf := renewal.Leaf(secret)
	fromCA := secret.GetInfo().GetKind() == "tls_certificate" && leaf.GetSubject() != leaf.GetIssuer()
	if fromCA {
		out.Expires = rest.OptionalTime(leaf.GetNotAfter())
	}
	switch {
	case out.Detail != "" && progress.GetFailures() > 0: // even while the old certificate is valid
		out.State = wire.CertificateFailing
		out.Retries = nextOrder(st, x)
	case fromCA && isValid(leaf, x.GetSpec().GetNames(), now):
		out.State = wire.CertificateValid
		out.Renews = nextOrder(st, x)
	}
	return out
}

// nextOrder returns nil if an order has been requested for now.
func nextOrder(st *fsm.State, x *fsmpb.ManagedCertificate) *time.Time {
	return rest.OptionalTime(renewal.NextOrder(st, x).UnixNano())
}

// isValid reports whether a certificate is valid for all the names at a time.
func isValid(leaf *fsmpb.Certificate, names []string, now time.Time) bool {
	current := leaf.GetNotBefore() <= now.UnixNano() && now.UnixNano() < leaf.GetNotAfter()
	return current && renewal.Covers(leaf, names)
}

func reasonOf(p *fsmpb.CertificateProgress) string {
	switch {
	case p.GetDetail() == "":
		return ""
	case p.GetReason() != fsmpb.CertificateProgress_REASON_UNSPECIFIED:
		return strings.ToLower(p.GetReason().String())
	case p.GetFailures() == 0: // an older release has recorded it
		return wire.CertificateNoChallengeRoute
	}
	return wire.CertificateError
}
