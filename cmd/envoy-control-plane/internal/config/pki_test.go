package config

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCAs(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	noError(t, pki.Init(dir, pki.DefaultTrustDomain))
	return dir
}

func TestNodeIssuesItsOwnCertificate(t *testing.T) {
	c, err := parse(t, nil, "--insecure", "--node-id", "n1", "--advertise", "n1.example.com", "--pki-dir", newCAs(t),
		"--public-host", "cp.example.com:443,2001:db8::1", "--certificate-hosts", "api.svc, *.example.org,192.0.2.1",
		"--peer-tls", "only", "--xds-tls", "only")
	noError(t, err)
	if len(c.Identity.Files()) != 3 {
		t.Fatalf("certificates: %v", c.Identity.Files())
	}
	for _, host := range []string{"n1.example.com", "cp.example.com", "2001:db8::1", "localhost", "api.svc", "a.example.org", "192.0.2.1"} {
		noError(t, c.Identity.HTTP.Leaf().VerifyHostname(host))
	}
	if left := time.Until(c.Identity.Expiry()); left < 365*24*time.Hour {
		t.Errorf("the node reports an expiry in %s, which would trigger alerts", left)
	}
}

// An existing cluster keeps its node CA offline, and trusts a new proxy CA alongside the old one.
func TestPKIDirOfAnExistingCluster(t *testing.T) {
	offline, dir := newCAs(t), newCAs(t)
	nodes, err := pki.Open(offline, pki.Nodes)
	noError(t, err)
	pair, err := nodes.Issue(pki.Request{Who: spiffe.Name{Node: "n1"}, For: time.Hour})
	noError(t, err)
	own := filepath.Join(offline, "n1")
	noError(t, pair.Write(own))
	args := []string{
		"--insecure", "--node-id", "n1", "--pki-dir", dir, "--peer-cert", own + ".crt", "--peer-key", own + ".key",
		"--xds-tls", "only", "--xds-client-ca", filepath.Join(offline, "proxies.crt"),
	}
	if _, err := parse(t, nil, args...); err == nil || !strings.Contains(err.Error(), "cannot verify the node's xDS certificate") {
		t.Errorf("with another cluster's nodes.crt: %v", err)
	}
	noError(t, os.Remove(filepath.Join(dir, "nodes.key")))
	noError(t, os.Rename(filepath.Join(offline, "nodes.crt"), filepath.Join(dir, "nodes.crt")))
	c, err := parse(t, nil, args...)
	noError(t, err)
	if _, ca, err := c.Identity.NodeChain(); err != nil || !ca.Equal(nodes.Certificate()) || c.Identity.HTTP != nil {
		t.Errorf("the chain must end with the offline CA, and the REST API must not change: %v", err)
	}
	server, err := c.Identity.Proxies.Server().GetConfigForClient(&tls.ClientHelloInfo{})
	noError(t, err)
	for from, trusted := range map[string]bool{offline: true, dir: true, newCAs(t): false} {
		proxies, err := pki.Open(from, pki.Proxies)
		noError(t, err)
		pair, err := proxies.Issue(pki.Request{Who: spiffe.Name{Tenant: "t", Fleet: "f"}, For: time.Hour})
		noError(t, err)
		block, _ := pem.Decode(pair.Certificate)
		cert, err := x509.ParseCertificate(block.Bytes)
		noError(t, err)
		_, err = cert.Verify(x509.VerifyOptions{Roots: server.ClientCAs, KeyUsages: cert.ExtKeyUsage})
		if (err == nil) != trusted {
			t.Errorf("trusted = %t, but verification returns %v", trusted, err)
		}
	}
}

func TestPKISettingErrors(t *testing.T) {
	dir := newCAs(t)
	for want, args := range map[string][]string{
		"requires --xds-tls":         {"--pki-dir", dir},
		"nodes.crt: no such file":    {"--pki-dir", t.TempDir()},
		"--trust-domain is other":    {"--pki-dir", dir, "--trust-domain", "other"},
		`"https://cp" is not a DNS`:  {"--public-host", "https://cp"},
		`"cp:8080" is not a DNS nam`: {"--certificate-hosts", "cp:8080"},
		`"0.0.0.0" is not a DNS nam`: {"--public-host", "0.0.0.0"},
	} {
		if _, err := parse(t, nil, append(args, "--insecure")...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", args, err, want)
		}
	}
}

func FuzzSplitHost(f *testing.F) {
	for _, seed := range []string{"cp", "cp:1", "[::1]:1", "::1", "[::1]", "a b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, address string) {
		host, port, err := SplitHost(address, 1)
		if err != nil {
			return
		}
		if h, p, err := SplitHost(net.JoinHostPort(host, strconv.Itoa(port)), 2); h != host || p != port {
			t.Errorf("%q does not survive formatting: %q, %d, %v", address, h, p, err)
		}
	})
}
