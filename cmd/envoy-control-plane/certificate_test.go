package main

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestCertificateThatLocksClientsOut: a node says at its start that no client can accept its HTTPS certificate, and
// how to make a right one.
func TestCertificateThatLocksClientsOut(t *testing.T) {
	dir := t.TempDir()
	issue := func(hosts string) (args []string) {
		t.Helper()
		out := filepath.Join(dir, "n1")
		var said strings.Builder
		for _, args := range [][]string{{"ca", "init", "--dir", dir}, {"ca", "issue", "--dir", dir, "--node", "n1", "--host", hosts, "--out", out}} {
			if code := run(t.Context(), args, &said, &said); code != 0 {
				t.Fatalf("%v: %s", args, said.String())
			}
		}
		return []string{"--node-id", "n1", "--http-cert", out + ".crt", "--http-key", out + ".key"}
	}
	const command = "envoy-control-plane ca issue --dir pki --node n1 --host n1.example.com --out n1"
	for hosts, locksOut := range map[string]bool{
		"": true, "localhost": true, "127.0.0.1,::1,0.0.0.0": true,
		"n1.example.com": false, "*.example.com": false, "api.example.com": false, "10.0.0.1,localhost": false,
	} {
		c, err := parse(t, nil, append(issue(hosts), "--insecure", "--advertise", "n1.example.com")...)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.CertificateProblem(); strings.Contains(got, command) != locksOut || (got != "") != locksOut {
			t.Errorf("a certificate for %q: %q", hosts, got)
		}
	}
	for hosts, locksOut := range map[string]bool{"": true, "localhost": false} {
		if c, err := parse(t, nil, append(issue(hosts), "--bind", "127.0.0.1")...); err != nil || (c.CertificateProblem() != "") != locksOut {
			t.Errorf("on loopback, a certificate for %q: %v", hosts, err)
		}
	}
	if c, err := parse(t, nil, "--insecure"); err != nil || c.CertificateProblem() != "" {
		t.Errorf("without a certificate: %v", err)
	}

	p := newProgram(t)
	o := p.nodes(1)[0]
	args := issue("")
	o.Env = []string{"HTTP_CERT=" + args[3], "HTTP_KEY=" + args[5]}
	node := p.start(o)
	testkit.Eventually(t, "the node warns", func() error {
		text, err := os.ReadFile(node.LogFile())
		if err == nil && !strings.Contains(string(text), "ca issue --dir pki --node n1 --host 127.0.0.1 --out n1") {
			err = errors.New(string(text))
		}
		return err
	})
}

// TestCertificatesOfANode: it takes only its own, and names what is missing.
func TestCertificatesOfANode(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	var out strings.Builder
	for _, args := range [][]string{
		{"ca", "init", "--dir", dir},
		{"ca", "issue", "--dir", dir, "--node", "cp-0", "--host", "cp-0.example.com", "--out", at("cp-0")},
		{"ca", "issue", "--dir", dir, "--fleet", "edge", "--out", at("edge")},
	} {
		if code := run(t.Context(), args, &out, &out); code != 0 {
			t.Fatalf("%v: %s", args, out.String())
		}
	}
	secure := []string{
		"--node-id", "cp-0", "--insecure", "--peer-tls", "only", "--peer-cert", at("cp-0.crt"), "--peer-key", at("cp-0.key"), "--peer-ca", at("nodes.crt"),
		"--xds-tls", "accept", "--xds-client-ca", at("proxies.crt"), "--http-cert", at("cp-0.crt"), "--http-key", at("cp-0.key"),
	}
	c, err := parse(t, nil, secure...)
	if err != nil {
		t.Fatal(err)
	}
	if p, x := c.Identity.Peers(), c.Identity.ProxyTLS(); !p.Dial || !p.Only || x.Only || c.Identity.HTTP == nil || len(c.Identity.Files()) != 3 {
		t.Errorf("got %+v, %+v", p, x)
	}
	for want, more := range map[string][]string{
		`the certificate was not issued for node "cp-1"`: {"--node-id", "cp-1"},
		"the trust domain":                                         {"--trust-domain", "other"},
		"was not issued for node":                                  {"--peer-cert", at("edge.crt"), "--peer-key", at("edge.key")},
		"private key does not match public key":                    {"--peer-key", at("edge.key")},
		"--xds-tls: requires":                                      {"--xds-client-ca", ""},
		`--peer-tls: must be off, accept, dial or only, got "yes"`: {"--peer-tls", "yes"},
		`--xds-tls: must be off, accept or only, got "dial"`:       {"--xds-tls", "dial"},
		"TLS for the REST API: requires":                           {"--http-key", ""},
		"--gossip-key-file: line 1: a key must be 32 bytes":        {"--gossip-key-file", at("cp-0.key")},
		"--jwks-url: cannot be combined":                           {"--jwks-url", "http://x", "--jwks-file", "y"},
		`--trusted-proxies: "x" is not an IP address or`:           {"--trusted-proxies", "x"},
	} {
		if _, err := parse(t, nil, append(secure, more...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", more, err, want)
		}
	}
}

// parse loads a configuration from arguments and an environment.
func parse(t *testing.T, env map[string]string, args ...string) (*config.Config, error) {
	t.Helper()
	c, flags := &config.Config{}, pflag.NewFlagSet("serve", pflag.ContinueOnError)
	c.Register(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	return c, c.Load(flags, func(k string) string { return env[k] })
}

// TestIssuedCertificateEndsWithItsCA: the alerts watch only the certificate, so it must not hide the CA's expiry.
func TestIssuedCertificateEndsWithItsCA(t *testing.T) {
	dir := t.TempDir()
	prefix := filepath.Join(dir, "n1")
	var out strings.Builder
	for _, args := range [][]string{
		{"ca", "init", "--dir", dir},
		{"ca", "issue", "--dir", dir, "--node", "n1", "--valid-for", "100000h", "--out", prefix},
	} {
		if code := run(t.Context(), args, &out, &out); code != 0 {
			t.Fatalf("%v: %s", args, out.String())
		}
	}
	ca, err := pki.Open(dir, pki.Nodes)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(prefix+".crt", prefix+".key")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := pair.Leaf.NotAfter, ca.Certificate().NotAfter; got.Sub(want).Abs() > time.Minute {
		t.Errorf("the certificate expires at %s, and its CA at %s", got, want)
	}
}
