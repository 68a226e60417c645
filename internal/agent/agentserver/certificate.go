package agentserver

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	certificateLifetime = 30 * 24 * time.Hour
	renewAfter          = certificateLifetime / 3
	// backdating tolerates nodes whose clocks are behind the signer's.
	backdating = time.Hour
)

// certificate signs Envoy's key. It needs no proof of possession: the certificate can only name the
// caller's own proxy, so a foreign key gains the caller nothing.
func (s *Server) certificate(_ context.Context, c caller, r *request) (*response, error) {
	in, err := decode[agentapi.CertificateRequest](r.body)
	if err != nil {
		return nil, err
	}
	parsed, _ := x509.ParsePKIXPublicKey(in.PublicKey)
	key, ok := parsed.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, refusal(agentapi.CodeInvalid, "public_key must be an ECDSA P-256 key in PKIX DER form")
	}
	if hash := sha256.Sum256(in.PublicKey); bytes.Equal(hash[:], c.KeyHash) {
		return nil, refusal(agentapi.CodeInvalid, "Envoy needs its own key, because it must not hold the agent's")
	}
	ca, now := s.deps.CAs().Proxies, time.Now().UTC().Truncate(time.Second)
	template := &x509.Certificate{
		Subject:   agentapi.EnrolmentSubject(c.Enrolment),
		URIs:      []*url.URL{spiffe.Name{Tenant: c.Tenant, Fleet: c.Fleet, Proxy: c.Id}.URI(ca.TrustDomain())},
		NotBefore: now.Add(-backdating), NotAfter: now.Add(certificateLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Certificate(), key, ca.Key())
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of proxy %q: %w", c.Id, err)
	}
	// Signing is not replicated, so this is the only record of the certificate.
	s.deps.Log.Info("issued a proxy certificate", "tenant", c.Tenant, "fleet", c.Fleet, "proxy", c.Id, "peer", r.host,
		"fingerprint", fmt.Sprintf("%x", sha256.Sum256(der)), "expires", template.NotAfter)
	return jsonResponse(agentapi.CertificateResponse{
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		NotAfter:    template.NotAfter, RenewAt: now.Add(renewAfter), Identity: identityOf(c.Agent),
		Issuer: agentapi.KeyHash(ca.Certificate()),
	})
}
