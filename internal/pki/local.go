package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

const (
	// LocalCertificateLife is the lifetime of a site's certificate from a local CA. It is renewed
	// after two thirds, which leaves a month to repair a cluster.
	LocalCertificateLife = 90 * 24 * time.Hour
	// localBackdated allows for clients whose clocks are behind. The CA itself gets a day, because
	// it cannot be issued again if the clock of the node that created it was ahead.
	localBackdated   = time.Hour
	localCABackdated = 24 * time.Hour
	// maxCommonName is the length limit of RFC 5280.
	maxCommonName = 64
)

// LocalCA is a tenant's CA for the sites in some domains. It is unrelated to the CAs of nodes and
// proxies, since browsers trust it. All fields are DER.
type LocalCA struct {
	Root, Intermediate []byte
	// Key is the intermediate's key, in PKCS #8.
	Key []byte
}

// NewLocalCA creates a CA that clients accept only for the domains and their subdomains.
//
// Some clients ignore the constraints of a root. So the intermediate has them too, and the root's key
// is discarded: nobody can sign another intermediate without them.
func NewLocalCA(name string, domains []string, now time.Time) (*LocalCA, error) {
	if len(domains) == 0 {
		return nil, errors.New("a local CA needs a domain") // an empty constraint permits every name
	}
	rootKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	// Trust stores find a CA by its subject, and confuse two that have the same one.
	subject := fmt.Sprintf("%.24s %s", name, rand.Text()[:12])
	ca := &LocalCA{}

	template := constrainedCA(subject+" Root CA", domains, now)
	template.MaxPathLen = 1
	if ca.Root, err = x509.CreateCertificate(rand.Reader, template, template, rootKey.Public(), rootKey); err != nil {
		return nil, fmt.Errorf("sign the root certificate: %w", err)
	}
	root, err := x509.ParseCertificate(ca.Root) // unlike the template, it has a key ID
	if err != nil {
		return nil, fmt.Errorf("parse the root certificate: %w", err)
	}

	template = constrainedCA(subject+" Intermediate CA", domains, now)
	template.MaxPathLenZero = true
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} // neither mail nor code
	if ca.Intermediate, err = x509.CreateCertificate(rand.Reader, template, root, key.Public(), rootKey); err != nil {
		return nil, fmt.Errorf("sign the intermediate certificate: %w", err)
	}
	if ca.Key, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return nil, fmt.Errorf("encode the key: %w", err)
	}
	return ca, nil
}

// constrainedCA returns the template of a CA that can certify only DNS names in the domains.
func constrainedCA(commonName string, domains []string, now time.Time) *x509.Certificate {
	return &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"envoy-control-plane"}, CommonName: commonName},
		NotBefore: now.Add(-localCABackdated), NotAfter: now.AddDate(10, 0, 0),
		IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,

		PermittedDNSDomainsCritical: true, // for the whole extension
		PermittedDNSDomains:         domains,
		ExcludedIPRanges: []*net.IPNet{
			{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 8*net.IPv4len)},
			{IP: net.IPv6zero, Mask: net.CIDRMask(0, 8*net.IPv6len)},
		},
	}
}

// Issue returns a new key and its chain, without the root. The certificate never outlives the CA, and
// last reports that it ends with the CA, so that renewing it would gain nothing.
func (ca *LocalCA) Issue(dnsNames []string, now time.Time) (pair *Pair, last bool, err error) {
	parent, err := x509.ParseCertificate(ca.Intermediate)
	if err != nil {
		return nil, false, fmt.Errorf("parse the CA's certificate: %w", err)
	}
	if err := checkLocalRequest(parent, dnsNames, now); err != nil {
		return nil, false, err
	}
	parsed, err := x509.ParsePKCS8PrivateKey(ca.Key)
	if err != nil {
		return nil, false, fmt.Errorf("parse the CA's key: %w", err)
	}
	signer, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, false, fmt.Errorf("a private key of type %T cannot sign", parsed)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, false, fmt.Errorf("generate a key: %w", err)
	}
	start := now.Add(-localBackdated)
	cert := &x509.Certificate{
		DNSNames: dnsNames, NotBefore: start, NotAfter: start.Add(LocalCertificateLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if len(dnsNames[0]) <= maxCommonName {
		cert.Subject.CommonName = dnsNames[0]
	}
	last = !cert.NotAfter.Before(parent.NotAfter)
	if last {
		cert.NotAfter = parent.NotAfter
	}
	if pair, err = sign(cert, parent, key, signer); err != nil {
		return nil, false, err
	}
	pair.Certificate = append(pair.Certificate, encodeCertificate(ca.Intermediate)...)
	return pair, last, nil
}

// checkLocalRequest returns why clients would reject a certificate that a CA signs now.
func checkLocalRequest(ca *x509.Certificate, dnsNames []string, now time.Time) error {
	switch {
	case len(dnsNames) == 0:
		return errors.New("a certificate needs a name")
	case now.Before(ca.NotBefore):
		return fmt.Errorf("the CA is not valid until %s; check the clocks of the nodes", ca.NotBefore.Format(time.RFC3339))
	case !now.Before(ca.NotAfter):
		return fmt.Errorf("the CA expired at %s; create another issuer, and move the certificate to it", ca.NotAfter.Format(time.RFC3339))
	}
	for _, name := range dnsNames {
		if EnclosingDomain(ca.PermittedDNSDomains, name) == "" {
			return fmt.Errorf("%s is outside the CA's domains (%s)", name, strings.Join(ca.PermittedDNSDomains, ", "))
		}
	}
	return nil
}
