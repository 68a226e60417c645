package pki

import (
	"bytes"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
)

// A directory that only issues proxy certificates needs the node CA's certificate, but not its key.
func TestInitKeepsACAWhoseKeyIsElsewhere(t *testing.T) {
	dir := t.TempDir()
	if err := Init(dir, DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(filepath.Join(dir, "nodes.crt"))
	if err := errors.Join(err, os.Remove(filepath.Join(dir, "nodes.key")), Init(dir, DefaultTrustDomain)); err != nil {
		t.Fatal(err)
	}
	if after, err := os.ReadFile(filepath.Join(dir, "nodes.crt")); err != nil || !bytes.Equal(before, after) {
		t.Errorf("Init replaced the CA certificate (%v)", err)
	}
}

func TestCertificatesSurviveAClockCorrection(t *testing.T) {
	_, directory, files := selfIssued(t)
	cas := directory.Current()
	issue := func(ca *Authority, who spiffe.Name) *x509.Certificate {
		pair, err := ca.Issue(Request{Who: who, For: time.Hour})
		must(t, err)
		certs, err := parseCertificates("issued", pair.Certificate)
		must(t, err)
		if left := time.Until(certs[0].NotAfter); left > time.Hour {
			t.Errorf("a certificate for an hour expires in %s", left)
		}
		return certs[0]
	}
	corrected := time.Now().Add(-25 * time.Hour)
	for name, cert := range map[string]*x509.Certificate{
		"node CA":                 cas.Nodes.Certificate(),
		"proxy CA":                cas.Proxies.Certificate(),
		"self-issued certificate": files.Leaf(),
		"node certificate":        issue(cas.Nodes, spiffe.Name{Node: "n2"}),
	} {
		if cert.NotBefore.After(corrected) {
			t.Errorf("the %s is not valid until %s", name, cert.NotBefore)
		}
	}
	proxy := issue(cas.Proxies, spiffe.Name{Tenant: "t", Fleet: "f"})
	if lifetime := proxy.NotAfter.Sub(proxy.NotBefore); lifetime != 65*time.Minute {
		t.Errorf("a proxy certificate has a lifetime of %s, which moves its renewal", lifetime)
	}
}

// Key rotation orders CAs by their start, and earlier releases backdated them by only five minutes.
func TestBackdatedCAStartsAfterItsPredecessor(t *testing.T) {
	predecessor := time.Now().Add(-5 * time.Minute)
	pair, err := NewCA(Nodes, DefaultTrustDomain, predecessor)
	must(t, err)
	ca, err := ParseCA(Nodes, pair.Certificate, pair.Key)
	must(t, err)
	if !ca.cert.NotBefore.After(predecessor) {
		t.Errorf("the CA starts at %s, and its predecessor at %s", ca.cert.NotBefore, predecessor)
	}
}
