//go:build linux

package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"time"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/sdsfile"
)

// Envoy's SDS files. The key is in the same file as the certificate, so both change atomically.
const (
	certificateFile = "certificate.yaml"
	authorityFile   = "authority.yaml"
)

// Certificate describes the certificate in Envoy's SDS file.
type Certificate struct {
	Identity  agentapi.Identity `json:"identity"`
	NotBefore time.Time         `json:"not_before"`
	NotAfter  time.Time         `json:"not_after"`
	RenewAt   time.Time         `json:"renew_at"`
	Issuer    []byte            `json:"issuer,omitempty"`
	// SHA256 is the checksum of the file. A file that is lost or changed is replaced.
	SHA256 string `json:"sha256"`
}

// renew updates the CA bundle, and replaces Envoy's key and certificate if necessary. It uses the
// node's clock, because the machine's may be wrong. The request is authenticated with the identity
// key, so it also works after the certificate has expired.
func (a *Agent) renew(ctx context.Context, from *agentapi.SyncResponse) error {
	authority, err := sdsfile.Authority([]byte(from.Cluster.CA), from.Cluster.TrustDomain)
	if err != nil {
		return err
	}
	if err := a.layout.WriteShared(a.layout.TLS(authorityFile), authority); err != nil {
		return err
	}
	a.mu.Lock()
	current := a.state.Certificate
	a.mu.Unlock()
	file, _ := os.ReadFile(a.layout.TLS(certificateFile)) // The checksum covers a missing file.
	// A certificate is not valid yet if the node that issued it had a clock that was ahead.
	timely := !from.Time.Before(current.NotBefore) && from.Time.Before(current.RenewAt)
	if timely && current.Identity == from.Identity && bytes.Equal(current.Issuer, from.Issuer) && current.SHA256 == checksum(file) {
		return nil
	}

	key, encoded, err := newKey()
	if err != nil {
		return err
	}
	issued, err := a.client.Certificate(ctx, key.Public())
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair([]byte(issued.Certificate), encoded)
	if err != nil {
		return fmt.Errorf("the node returned an unusable certificate: %w", err)
	}
	if file, err = sdsfile.Certificate([]byte(issued.Certificate), encoded); err != nil {
		return err
	}
	if err := a.layout.WriteShared(a.layout.TLS(certificateFile), file); err != nil {
		return err
	}
	a.log.Info("installed a new certificate for Envoy", "expires", issued.NotAfter)
	a.syncWanted.fire() // The nodes alert on the reported expiry.
	return a.update(func(s *State) {
		s.Certificate = Certificate{
			Identity: issued.Identity, NotBefore: pair.Leaf.NotBefore, NotAfter: issued.NotAfter, RenewAt: issued.RenewAt,
			Issuer: issued.Issuer, SHA256: checksum(file),
		}
	})
}

func checksum(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }
