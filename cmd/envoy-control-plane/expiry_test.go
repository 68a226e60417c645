package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestShortLivedCertificate: a certificate for six days is a problem only in its last fifth.
func TestShortLivedCertificate(t *testing.T) {
	const day = 24 * time.Hour
	p := newProgram(t)
	o := p.nodes(1)[0]
	o.Join, o.Expect = nil, 0
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "node.pem")
	issue := func(left time.Duration) {
		end := time.Now().Add(left)
		template := &x509.Certificate{
			NotBefore: end.Add(-6 * day), NotAfter: end, IsCA: true, BasicConstraintsValid: true,
			URIs: []*url.URL{{Scheme: "spiffe", Host: "ecp.internal", Path: "/node/" + o.ID}},
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			t.Fatal(err)
		}
		for path, block := range map[string]*pem.Block{file: {Type: "CERTIFICATE", Bytes: der}, file + ".key": {Type: "PRIVATE KEY", Bytes: key}} {
			if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	issue(day)
	o.Args = slices.Concat(o.Args, []string{"--xds-tls", "only", "--xds-cert", file, "--xds-key", file + ".key", "--xds-client-ca", file})
	node := p.start(o)
	p.ready(node)
	api, err := client.New(client.Options{Servers: []string{node.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	reports := func(want bool) func() bool {
		return func() bool {
			status, err := api.Problems(t.Context(), client.ProblemsOptions{})
			return err == nil && strings.Contains(fmt.Sprint(status), "CertificateExpires") == want
		}
	}
	testkit.Until(t, "the last day is a problem", reports(true))
	issue(6 * day)
	testkit.Until(t, "the renewal has ended the problem", reports(false))
	says(t, scrape(t, o.Ports.Metrics), `ecp_certificate_lifetime_seconds{use="xds"} 518400`)
}
