package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// Names of the two authorities, and of their files NAME.crt and NAME.key.
const (
	Nodes   = "nodes"
	Proxies = "proxies"
)

// DefaultTrustDomain is that of nodes that are told no other one.
const DefaultTrustDomain = "ecp.internal"

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	// clusterBackdated is how long before their creation CAs and node certificates are valid. They
	// must survive the correction of a clock that was a day or any time zone ahead, because the
	// command that repairs the cluster's time needs TLS.
	clusterBackdated = 26 * time.Hour
	// proxyBackdated is the same for proxy certificates. It is short because their renewal and their
	// expiry warnings are due at fractions of the validity period.
	proxyBackdated = 5 * time.Minute
)

// Authority signs certificates.
type Authority struct {
	cert        *x509.Certificate
	key         crypto.Signer
	trustDomain string
}

// Init creates both CAs of a cluster in a directory. It leaves an existing CA unchanged, even if only
// its certificate is there because the key is kept elsewhere.
func Init(dir, trustDomain string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("cannot create the CA directory: %w", err)
	}
	for _, name := range []string{Nodes, Proxies} {
		_, noKey := os.Stat(filepath.Join(dir, name+".key"))
		_, noCertificate := os.Stat(filepath.Join(dir, name+".crt"))
		if noKey == nil || noCertificate == nil {
			continue
		}
		if err := makeAuthority(dir, name, trustDomain); err != nil {
			return fmt.Errorf("cannot create the CA for %s: %w", name, err)
		}
	}
	return nil
}

func makeAuthority(dir, name, trustDomain string) error {
	pair, err := NewCA(name, trustDomain, time.Time{})
	if err != nil {
		return err
	}
	return pair.Write(filepath.Join(dir, name))
}

// NewCA creates a CA whose validity begins later than after.
func NewCA(name, trustDomain string, after time.Time) (*Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	cert := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "envoy-control-plane " + name + " of " + trustDomain},
		NotBefore: now.Add(-clusterBackdated), NotAfter: now.Add(authorityLife),
		URIs: []*url.URL{{Scheme: "spiffe", Host: trustDomain}},
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	if earliest := after.Add(time.Second); cert.NotBefore.Before(earliest) {
		cert.NotBefore = earliest
	}
	return sign(cert, cert, key, key)
}

// ParseCA is like Open, for the content of the two files.
func ParseCA(name string, certificates, key []byte) (*Authority, error) {
	certs, err := parseCertificates(name+".crt", certificates)
	if err != nil {
		return nil, err
	}
	return newAuthority(name, certs, key)
}

// Open reads a CA that Init created. During a CA rotation, NAME.crt holds several certificates; the
// one that matches NAME.key signs.
func Open(dir, name string) (*Authority, error) {
	at := filepath.Join(dir, name)
	certs, err := readCertificates(at + ".crt")
	if err != nil {
		return nil, err
	}
	raw, err := os.ReadFile(at + ".key")
	if err != nil {
		return nil, err
	}
	return newAuthority(at, certs, raw)
}

// newAuthority pairs a PEM key with its certificate. Errors name the files at.crt and at.key.
func newAuthority(at string, certs []*x509.Certificate, rawKey []byte) (*Authority, error) {
	block, _ := pem.Decode(rawKey)
	if block == nil {
		return nil, fmt.Errorf("%s.key contains no PEM key", at)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s.key: %w", at, err)
	}
	signer, ok := key.(crypto.Signer)
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		public, known := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && known && public.Equal(signer.Public())
	})
	if i < 0 {
		return nil, fmt.Errorf("%[1]s.key does not match any certificate in %[1]s.crt", at)
	}
	if len(certs[i].URIs) != 1 {
		return nil, fmt.Errorf("%s is not a CA created by `envoy-control-plane ca init`", at)
	}
	return &Authority{cert: certs[i], key: signer, trustDomain: certs[i].URIs[0].Host}, nil
}

// Certificate returns the CA's own certificate, which the caller must not modify.
func (a *Authority) Certificate() *x509.Certificate { return a.cert }

// Key returns the CA's private key.
func (a *Authority) Key() crypto.Signer { return a.key }

// TrustDomain returns the SPIFFE trust domain of the certificates that the CA issues.
func (a *Authority) TrustDomain() string { return a.trustDomain }

// Request describes a certificate.
type Request struct {
	// Who is certified.
	Who spiffe.Name
	// Hosts are names and addresses by which HTTPS clients reach a node.
	Hosts []string
	// For is how long the certificate is valid.
	For time.Duration
	// CommonName is optional, and is not part of the identity.
	CommonName string
}

// Issue makes a key and its certificate.
func (a *Authority) Issue(r Request) (*Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	now := time.Now()
	cert := &x509.Certificate{
		NotBefore: now.Add(-proxyBackdated), NotAfter: now.Add(r.For),
		URIs:        []*url.URL{r.Who.URI(a.trustDomain)},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	cert.Subject.CommonName = r.CommonName
	if r.Who.Node != "" {
		cert.NotBefore = now.Add(-clusterBackdated)
		cert.ExtKeyUsage = append(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	return sign(cert, a.cert, key, a.key)
}

// Pair is a certificate and its key, PEM.
type Pair struct{ Certificate, Key []byte }

func sign(cert, parent *x509.Certificate, key *ecdsa.PrivateKey, by crypto.Signer) (*Pair, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	cert.SerialNumber = serial
	der, err := x509.CreateCertificate(rand.Reader, cert, parent, key.Public(), by)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate: %w", err)
	}
	plain, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the key: %w", err)
	}
	return &Pair{
		Certificate: encodeCertificate(der),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: plain}),
	}, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// Write stores the pair as PREFIX.crt and PREFIX.key. Only the owner can read the key. Each file is
// replaced atomically, and is on disk when Write returns.
func (p *Pair) Write(prefix string) error {
	if err := atomicfile.Write(prefix+".key", p.Key, 0o600); err != nil {
		return err
	}
	return atomicfile.Write(prefix+".crt", p.Certificate, 0o644)
}

// readCertificates returns the certificates in a PEM file, at least one.
func readCertificates(path string) ([]*x509.Certificate, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseCertificates(path, raw)
}

func parseCertificates(path string, raw []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for block, rest := pem.Decode(raw); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}
