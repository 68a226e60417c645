package controller

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
)

func TestCorruptPEMBlocksNeverReachEnvoy(t *testing.T) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	leafDER, leafErr := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, private.Public(), private)
	keyDER, keyErr := x509.MarshalECPrivateKey(private)
	if err := errors.Join(leafErr, keyErr); err != nil {
		t.Fatal(err)
	}
	leaf := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leafDER}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}))
	corrupt := func(block string) string { return strings.Replace(block, "\nM", "\n!", 1) }

	for _, chain := range []string{leaf + leaf[:len(leaf)/2], leaf + corrupt(leaf), corrupt(leaf) + leaf} {
		if _, err := parseCertificate([]byte(chain), []byte(key)); err == nil {
			t.Errorf("this chain is accepted:\n%s", chain)
		}
	}
	clean, cleanErr := parseCertificate([]byte(leaf+leaf), []byte(key))
	untidy, untidyErr := parseCertificate([]byte("subject=site\n"+leaf+corrupt(key)+leaf), []byte(corrupt(key)+key))
	if err := errors.Join(cleanErr, untidyErr); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(clean.secret, untidy.secret) || bytes.Count(clean.secret, []byte("-----BEGIN ")) != 3 {
		t.Errorf("want two certificates and a key in both:\n%s\n%s", clean.secret, untidy.secret)
	}
}
