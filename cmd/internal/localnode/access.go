package localnode

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// access is the content of the node's files at one time.
type access struct {
	*settings

	address string
	key     []byte
	// pinned is the certificate in http-cert. Without one, roots verify the node's own certificate.
	pinned []byte
	roots  *x509.CertPool
}

func readAccess(dir string) (*access, error) {
	s, err := readSettings(dir)
	if err != nil {
		return nil, err
	}
	host := s.bind
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	a := &access{settings: s, address: net.JoinHostPort(host, s.port)}
	if err := a.readKey(); err != nil {
		return nil, err
	}
	if err := a.readCertificates(); err != nil {
		return nil, err
	}
	return a, nil
}

// readKey reads the first JWT secret. The node accepts it throughout a key rotation, because it is
// at most one step behind its files.
func (a *access) readKey() error {
	secrets := []byte(a.secret)
	if a.secretFile != "" {
		var err error
		if secrets, err = os.ReadFile(a.secretFile); err != nil {
			return err
		}
	}
	first, _, _ := bytes.Cut(bytes.TrimSpace(secrets), []byte("\n"))
	a.key = bytes.TrimSpace(first)
	if len(a.key) == 0 {
		return errors.New("the node has no JWT secret")
	}
	return nil
}

func (a *access) readCertificates() error {
	if a.httpCert == "" && a.peerCert != "" {
		return errors.New("the node has peer-cert but no http-cert, so its API has no TLS")
	}
	path := cmp.Or(a.httpCert, filepath.Join(a.pkiDir, CAFile))
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	raw = bytes.TrimPrefix(raw, []byte("\ufeff"))
	a.roots = x509.NewCertPool()
	if !a.roots.AppendCertsFromPEM(raw) {
		return fmt.Errorf("%s contains no PEM certificate", path)
	}
	if a.httpCert == "" {
		return nil
	}
	for block, rest := pem.Decode(raw); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" { // the file may begin with the key
			a.pinned = block.Bytes
			break
		}
	}
	return nil
}

// tlsConfig accepts only this node.
func (a *access) tlsConfig() *tls.Config {
	return &tls.Config{
		RootCAs:    a.roots,
		ServerName: "localhost",
		// The issuer and the names of http-cert are unknown, but the certificate itself is not.
		InsecureSkipVerify: a.pinned != nil, //nolint:gosec // see above
		VerifyConnection: func(state tls.ConnectionState) error {
			if a.isOwn(state.PeerCertificates[0]) {
				return nil
			}
			return &tls.CertificateVerificationError{Err: errors.New("it is not the certificate of this machine's node")}
		},
	}
}

// isOwn tells this node from the others, whose certificates are also valid for localhost.
func (a *access) isOwn(leaf *x509.Certificate) bool {
	if a.pinned != nil {
		return bytes.Equal(leaf.Raw, a.pinned)
	}
	return slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool {
		id, isNode := strings.CutPrefix(u.Path, "/node/")
		return isNode && id == a.nodeID
	})
}
