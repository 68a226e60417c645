package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"time"
)

func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// verifyLocal checks a leaf as a client does that trusts only the CA's root.
func verifyLocal(ca *LocalCA, pair *Pair, host string, at time.Time) error {
	o := x509.VerifyOptions{DNSName: host, CurrentTime: at, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	o.Roots.AddCert(valueOf(x509.ParseCertificate(ca.Root)))
	o.Intermediates.AddCert(valueOf(x509.ParseCertificate(ca.Intermediate)))
	_, err := valueOf(parseCertificates("chain", pair.Certificate))[0].Verify(o)
	return err
}

func TestLocalCAIssuesForItsDomains(t *testing.T) {
	now := time.Now()
	ca := valueOf(NewLocalCA("home", []string{"home.arpa", "lab"}, now))
	for _, name := range []string{"lab", "nas.lab", "*.apps.home.arpa", strings.Repeat("abcdefgh.", 20) + "lab"} {
		pair, last, err := ca.Issue([]string{name}, now)
		if err != nil || last {
			t.Fatalf("%s: %v, last: %v", name, err, last)
		}
		for _, skew := range []time.Duration{-59 * time.Minute, 89 * 24 * time.Hour} {
			if err := verifyLocal(ca, pair, strings.Replace(name, "*", "x", 1), now.Add(skew)); err != nil {
				t.Errorf("%s after %v: %v", name, skew, err)
			}
		}
	}
	for _, name := range []string{"example.com", "gitlab", "arpa", "*.arpa", "lab.example.com"} {
		if _, _, err := ca.Issue([]string{"nas.lab", name}, now); err == nil || !strings.Contains(err.Error(), "home.arpa, lab") {
			t.Errorf("%s: %v", name, err)
		}
	}
	other := valueOf(NewLocalCA("home", []string{"home.arpa", "lab"}, now))
	subjects := map[string]bool{}
	for _, der := range [][]byte{ca.Root, ca.Intermediate, other.Root, other.Intermediate} {
		cert := valueOf(x509.ParseCertificate(der))
		subjects[cert.Subject.String()] = true
		if !cert.PermittedDNSDomainsCritical || len(cert.PermittedDNSDomains) != 2 || len(cert.ExcludedIPRanges) != 2 {
			t.Errorf("%s lacks a constraint", cert.Subject)
		}
	}
	if len(subjects) != 4 {
		t.Errorf("the subjects are not unique: %v", subjects)
	}
}

// The constraints must hold without the checks of Issue.
func TestClientsEnforceTheLocalConstraints(t *testing.T) {
	now := time.Now()
	ca := valueOf(NewLocalCA("home", []string{"lab"}, now))
	signer := valueOf(x509.ParsePKCS8PrivateKey(ca.Key)).(crypto.Signer)
	for host, accepted := range map[string]bool{"nas.lab": true, "example.com": false, "10.0.0.9": false, "fd00::9": false} {
		cert := &x509.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour)}
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = []net.IP{ip}
		} else {
			cert.DNSNames = []string{host}
		}
		key := valueOf(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		pair := valueOf(sign(cert, valueOf(x509.ParseCertificate(ca.Intermediate)), key, signer))
		if err := verifyLocal(ca, pair, host, now); (err == nil) != accepted {
			t.Errorf("%s: %v", host, err)
		}
	}
}

func TestLocalCertificatesStayWithinTheCAsLifetime(t *testing.T) {
	now := time.Now()
	ca := valueOf(NewLocalCA("home", []string{"lab"}, now))
	end := valueOf(x509.ParseCertificate(ca.Root)).NotAfter
	pair, last, err := ca.Issue([]string{"nas.lab"}, end.Add(-24*time.Hour))
	if err != nil || !last || !valueOf(parseCertificates("chain", pair.Certificate))[0].NotAfter.Equal(end) {
		t.Errorf("a day before the end: %v, last: %v", err, last)
	}
	for want, at := range map[string]time.Time{"expired": end, "clocks": now.AddDate(0, 0, -2)} {
		if _, _, err := ca.Issue([]string{"nas.lab"}, at); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("at %v: %v", at, err)
		}
	}
}
