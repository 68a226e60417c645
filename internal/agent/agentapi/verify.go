package agentapi

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// trust is the information needed to verify a node. The CA bundle takes precedence over the pin.
type trust struct {
	domain string
	pin    []byte
	ca     string
}

// verify checks that a chain leads to a trusted CA and belongs to a node. Node certificates are
// identified by SPIFFE ID, not by host name.
func (t trust) verify(chain []*x509.Certificate, now time.Time) error {
	if len(chain) == 0 {
		return fmt.Errorf("%w: it presented no certificate", ErrUntrusted)
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	options.Roots.AppendCertsFromPEM([]byte(t.ca))
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
		if t.ca == "" && bytes.Equal(KeyHash(c), t.pin) {
			options.Roots.AddCert(c)
		}
	}
	leaf := chain[0]
	_, err := leaf.Verify(options)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		// Expiry is enforced even though the local clock may be wrong: it is the only limit on a stolen
		// node certificate, and Envoy would reject the certificate too.
		return fmt.Errorf("%w, %s: it is valid from %s to %s; correct the clock, or renew the node's certificate",
			ErrClock, timestamp(now), timestamp(invalid.Cert.NotBefore), timestamp(invalid.Cert.NotAfter))
	}
	switch {
	case err != nil && t.ca == "":
		return fmt.Errorf("%w: its certificate is not signed by the CA that the token pins, so the token belongs "+
			"to another cluster, is from before a key rotation, or the connection is being intercepted", ErrUntrusted)
	case err != nil:
		return fmt.Errorf("%w, or this machine has missed a key rotation: %w", ErrUntrusted, err)
	case len(leaf.URIs) != 1 || !strings.HasPrefix(strings.ToLower(leaf.URIs[0].String()), t.nodePrefix()):
		return fmt.Errorf("%w: its certificate names %q, not %sID", ErrUntrusted, leaf.URIs, t.nodePrefix())
	}
	return nil
}

func (t trust) nodePrefix() string { return "spiffe://" + strings.ToLower(t.domain) + "/node/" }

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// selfSigned wraps a key in a certificate for the TLS handshake. Nodes ignore everything else in
// it, including the validity period.
func selfSigned(key crypto.Signer) (tls.Certificate, error) {
	template := &x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("create a certificate for the machine's key: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}
