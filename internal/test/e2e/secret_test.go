package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// certificate writes a self-signed certificate and its key to files, and returns their paths.
func certificate(t testing.TB, name string, edits ...func(*x509.Certificate)) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	for _, edit := range edits {
		edit(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: keyDER}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

// tlsListener gets its certificate from the secret "edge-tls".
const tlsListener = `
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: tls
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
enable_reuse_port: true
filter_chains:
  - transport_socket:
      name: envoy.transport_sockets.tls
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
        common_tls_context:
          tls_certificate_sds_secret_configs:
            - {name: edge-tls, sds_config: {ads: {}, resource_api_version: V3}}
    filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: tls
          route_config: {name: none, virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 204}}]}]}
          http_filters:
            - name: envoy.filters.http.router
              typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
`

// shows returns nil if the server on a port presents the certificate with this name.
func shows(port int, name string) error {
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return err
	}
	defer conn.Close()
	if got := conn.ConnectionState().PeerCertificates[0].Subject.CommonName; got != name {
		return fmt.Errorf("the certificate is for %s, want %s", got, name)
	}
	return nil
}

// secretsKey creates a file for --secrets-key-file.
func secretsKey(t *testing.T) string {
	t.Helper()
	file, key := filepath.Join(t.TempDir(), "keys"), make([]byte, 32)
	_, _ = rand.Read(key)
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(key)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestSecrets(t *testing.T) {
	t.Parallel()
	database := local.TestDatabase(t)
	c := startCluster(t, 3, database, "--secrets-key-file", secretsKey(t))
	ports := freePorts(t, 3)
	fleets := []string{"delta", "sotw", "late"}
	for i, fleet := range fleets {
		out := c.ecpctl(0, fmt.Sprintf(tlsListener, ports[i]), "apply", "-f", "-", "--fleet", fleet)
		if !strings.Contains(out, `has no secret "edge-tls"`) {
			t.Errorf("apply does not warn about the missing secret:\n%s", out)
		}
	}
	start := func(i int) {
		c.startEnvoy(bootstrap.Options{Proxy: fleets[i], Fleet: fleets[i], SotW: fleets[i] == "sotw"})
	}
	start(0)
	start(1)
	cert, private := certificate(t, "first")
	c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", private)
	for i := range 2 {
		testkit.Eventually(t, "the first certificate", func() error { return shows(ports[i], "first") })
	}

	pushes := func() (sum float64) {
		for i := range c.nodes {
			sum += c.metric(i, `ecp_xds_pushes_total{type="listener"}`)
		}
		return sum
	}
	listeners := pushes()
	cert, private = certificate(t, "second")
	c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", private)
	for i := range 2 {
		testkit.Eventually(t, "the second certificate", func() error { return shows(ports[i], "second") })
	}
	if now := pushes(); now != listeners {
		t.Errorf("the new certificate caused pushes of listeners: %v before, %v after", listeners, now)
	}

	for _, n := range c.nodes {
		n.Kill()
	}
	c.start()
	start(2)
	testkit.Eventually(t, "the secret after a restart", func() error { return shows(ports[2], "second") })

	if out := c.ecpctl(0, "", "secrets", "get", "edge-tls"); !strings.Contains(out, "CN=second") {
		t.Errorf("secrets get does not show the certificate:\n%s", out)
	}
}
