package explain

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision"
)

// clientCA describes the CAs with which a filter chain verifies its clients.
type clientCA struct {
	// secret replaces the inline bundle, unless it is "".
	secret string
	inline bundleExpiry
	// required is set if clients are known to need a certificate from a valid CA. A secret's own
	// settings may waive that, and are encrypted.
	required bool
}

// bundleExpiry has the earliest and the latest expiry in a CA bundle. Both are zero if it is empty.
type bundleExpiry struct {
	first, last  time.Time
	firstSubject string
}

func (b *bundleExpiry) add(subject string, expires time.Time) {
	if b.first.IsZero() || expires.Before(b.first) {
		b.first = expires
		b.firstSubject = subject
	}
	if expires.After(b.last) {
		b.last = expires
	}
}

// clientCAOf returns nil if the expiry of a CA cannot lock out clients.
func clientCAOf(config *tlsv3.DownstreamTlsContext) *clientCA {
	common := config.GetCommonTlsContext()
	combined := common.GetCombinedValidationContext()
	validation := cmp.Or(common.GetValidationContext(), combined.GetDefaultValidationContext())
	secret := cmp.Or(common.GetValidationContextSdsSecretConfig(), combined.GetValidationContextSdsSecretConfig())
	acceptsAny := validation.GetTrustChainVerification() == tlsv3.CertificateValidationContext_ACCEPT_UNTRUSTED
	switch {
	case acceptsAny, validation.GetAllowExpiredCertificate():
		return nil
	case secret != nil && revision.FromUs(secret.GetSdsConfig()):
		return &clientCA{secret: secret.GetName()}
	case secret != nil, validation == nil:
		return nil
	}
	ca := &clientCA{required: config.GetRequireClientCertificate().GetValue()}
	bundle := cmp.Or(validation.GetTrustedCa().GetInlineString(), string(validation.GetTrustedCa().GetInlineBytes()))
	for block, rest := pem.Decode([]byte(bundle)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil // Envoy may accept more than Go does
		}
		ca.inline.add(cert.Subject.String(), cert.NotAfter)
	}
	return ca
}

func (ca *clientCA) expiry(st *fsm.State, tenant, fleet string) (bundle bundleExpiry) {
	if ca.secret == "" {
		return ca.inline
	}
	secret, _ := st.Secret(tenant, ca.secret)
	if !fsm.Serves(secret, fleet) {
		return bundle
	}
	for _, cert := range secret.GetInfo().GetCertificates() {
		// A date after 2262 overflows, and is then no whole second.
		if expires := time.Unix(0, cert.GetNotAfter()); expires.Nanosecond() == 0 {
			bundle.add(cert.GetSubject(), expires)
		}
	}
	return bundle
}

// ClientCAProblem describes an expired CA for the site's client certificates, or returns "".
// blocksAll means that no client can reach the site.
func (s *Site) ClientCAProblem(st *fsm.State, tenant, fleet string, now time.Time) (problem string, blocksAll bool) {
	blocked := 0
	for _, ca := range s.clientCAs {
		if ca == nil {
			continue
		}
		bundle := ca.expiry(st, tenant, fleet)
		if bundle.first.IsZero() || bundle.first.After(now) {
			continue
		}
		problem = fmt.Sprintf("the client CA %q expired on %s", bundle.firstSubject, bundle.first.UTC().Format(time.DateOnly))
		if ca.required && bundle.last.Before(now) {
			blocked++
		}
	}
	if blocked > 0 && blocked == len(s.Listeners) {
		return problem + ", so all clients are refused", true
	}
	return problem, false
}
