package pki

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// selfIssued creates CAs, and returns a node's watched view of them.
func selfIssued(t *testing.T) (string, *Directory, *Files) {
	t.Helper()
	dir := t.TempDir()
	must(t, Init(dir, "here"))
	cas, err := OpenDirectory(dir, "here")
	must(t, err)
	files, err := Source{Self: NewSelfIssued(cas, "n1", []string{"n1.example.com"})}.Load()
	must(t, err)
	return dir, cas, files
}

func TestSelfIssuedCertificateIsRenewedDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, _, files := selfIssued(t)
		first := files.Leaf()
		if left := time.Until(first.NotAfter); left != 7*24*time.Hour {
			t.Errorf("the certificate is valid for %s", left)
		}
		must(t, first.VerifyHostname("n1.example.com"))
		must(t, os.RemoveAll(dir)) // renewal does not depend on the disk
		go files.Watch(t.Context(), slog.New(slog.DiscardHandler))
		time.Sleep(23 * time.Hour)
		if files.Leaf() != first {
			t.Error("the certificate was renewed early")
		}
		time.Sleep(2 * time.Hour)
		if got := files.NotAfter().Sub(first.NotAfter); got != 24*time.Hour {
			t.Errorf("the certificate was extended by %s", got)
		}
	})
}

func TestRotationWithOverlappingBundles(t *testing.T) {
	dir, cas, files := selfIssued(t)
	next := t.TempDir()
	must(t, Init(next, "here"))
	read := func(dir, name string) []byte {
		content, err := os.ReadFile(filepath.Join(dir, name))
		must(t, err)
		return content
	}
	// replace writes a file, and returns the CA that then ends the node's chain.
	replace := func(name string, content ...[]byte) (*x509.Certificate, error) {
		must(t, os.WriteFile(filepath.Join(dir, name), bytes.Join(content, nil), 0o600))
		_, invalid := cas.reload()
		_, err := files.reload()
		must(t, err)
		chain, ca, err := cas.Current().Chain(files)
		must(t, err)
		if len(chain.Certificate) != 2 || !bytes.Equal(chain.Certificate[1], ca.Raw) {
			t.Errorf("the chain of %d certificates does not end with the CA", len(chain.Certificate))
		}
		return ca, invalid
	}
	old, oldKey := cas.Current().Nodes.Certificate(), read(dir, "nodes.key")
	if ca, err := replace("nodes.key", read(next, "nodes.key")); !ca.Equal(old) || err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("a key without its certificate: %v", err)
	}
	_, _ = replace("nodes.key", oldKey)
	if ca, err := replace("nodes.crt", read(next, "nodes.crt"), read(dir, "nodes.crt"), oldKey); !ca.Equal(old) || err != nil {
		t.Errorf("a CA signs before its key is installed: %v", err)
	}
	if bundle := string(cas.Current().NodeBundle); strings.Count(bundle, "BEGIN CERTIFICATE") != 2 || strings.Contains(bundle, "KEY-----") {
		t.Errorf("the bundle is %s", bundle)
	}
	if ca, err := replace("nodes.key", read(next, "nodes.key")); ca.Equal(old) || err != nil {
		t.Errorf("the new CA does not sign: %v", err)
	}
}
