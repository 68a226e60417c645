package pki

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"
)

// Directory holds the CAs of a running node, and reloads them when their files change.
type Directory struct {
	dir, trustDomain string
	current          atomic.Pointer[CAs]
}

// CAs is an immutable version of the content of a [Directory].
type CAs struct {
	// Nodes is nil if nodes.key is kept elsewhere.
	Nodes *Authority
	// Proxies signs the certificates of enrolled proxies.
	Proxies *Authority
	// NodeBundle and ProxyBundle are the certificates in nodes.crt and proxies.crt, as PEM. Each
	// has more than one during a CA rotation.
	NodeBundle, ProxyBundle []byte

	nodeRoots *x509.CertPool
	raw       [][]byte
}

// OpenDirectory reads nodes.crt, proxies.crt, proxies.key and, if it exists, nodes.key.
func OpenDirectory(dir, trustDomain string) (*Directory, error) {
	d := &Directory{dir: dir, trustDomain: trustDomain}
	if _, err := d.reload(); err != nil {
		return nil, err
	}
	return d, nil
}

// Current returns the last valid content.
func (d *Directory) Current() *CAs { return d.current.Load() }

// Watch reloads the directory periodically until the context ends.
func (d *Directory) Watch(ctx context.Context, log *slog.Logger) {
	watch(ctx, log.With("file", d.dir), d.reload, func() time.Time { return d.Current().Proxies.cert.NotAfter })
}

func (d *Directory) reload() (bool, error) {
	nodes, proxies, old := filepath.Join(d.dir, Nodes), filepath.Join(d.dir, Proxies), d.Current()
	raw, err := readFiles([]string{nodes + ".crt", proxies + ".crt", proxies + ".key"})
	if err != nil {
		return false, err
	}
	// A node that has started with the key may depend on it to renew its certificate.
	nodeKey, err := os.ReadFile(nodes + ".key")
	hasNodeKey := !errors.Is(err, fs.ErrNotExist) || old != nil && old.Nodes != nil
	if err != nil && hasNodeKey {
		return false, err
	}
	next := &CAs{raw: append(raw, nodeKey), nodeRoots: x509.NewCertPool()}
	if old != nil && slices.EqualFunc(old.raw, next.raw, bytes.Equal) {
		return false, nil
	}
	nodeCerts, err := parseCertificates(nodes+".crt", raw[0])
	if err != nil {
		return false, err
	}
	proxyCerts, err := parseCertificates(proxies+".crt", raw[1])
	if err != nil {
		return false, err
	}
	if next.Proxies, err = d.authority(proxies, proxyCerts, raw[2]); err != nil {
		return false, err
	}
	if hasNodeKey {
		if next.Nodes, err = d.authority(nodes, nodeCerts, nodeKey); err != nil {
			return false, err
		}
	}
	// The bundles are sent to other machines, so leave out anything else that the files contain.
	for _, c := range nodeCerts {
		next.nodeRoots.AddCert(c)
		next.NodeBundle = append(next.NodeBundle, encodeCertificate(c.Raw)...)
	}
	for _, c := range proxyCerts {
		next.ProxyBundle = append(next.ProxyBundle, encodeCertificate(c.Raw)...)
	}
	d.current.Store(next)
	return true, nil
}

func (d *Directory) authority(at string, certs []*x509.Certificate, key []byte) (*Authority, error) {
	a, err := newAuthority(at, certs, key)
	if err != nil {
		return nil, err
	}
	if a.trustDomain != d.trustDomain {
		return nil, fmt.Errorf("%s.crt is a CA for the trust domain %s, but --trust-domain is %s", at, a.trustDomain, d.trustDomain)
	}
	return a, nil
}

// Chain returns the node certificate in f with its complete chain, and the node CA that ends the
// chain. Clients that know only the hash of the CA's key need the CA in the handshake.
func (c *CAs) Chain(f *Files) (*tls.Certificate, *x509.Certificate, error) {
	pair := f.current.Load().pair
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, nil, err
		}
		intermediates.AddCert(cert)
	}
	// The client checks expiry, and reports it more clearly than a failed handshake would.
	at := time.Now()
	if at.After(pair.Leaf.NotAfter) {
		at = pair.Leaf.NotAfter
	} else if at.Before(pair.Leaf.NotBefore) {
		at = pair.Leaf.NotBefore
	}
	chains, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: c.nodeRoots, Intermediates: intermediates, CurrentTime: at})
	if err != nil {
		return nil, nil, fmt.Errorf("cannot verify the node's xDS certificate with nodes.crt: %w", err)
	}
	pair.Certificate = nil
	for _, cert := range chains[0] {
		pair.Certificate = append(pair.Certificate, cert.Raw)
	}
	return &pair, chains[0][len(chains[0])-1], nil
}
