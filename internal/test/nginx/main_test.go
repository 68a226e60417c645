//go:build full

// Package nginx_test runs Debian's nginx with deploy/nginx/nginx.conf in front of real nodes.
package nginx_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/internal/workdir"
	"github.com/org/envoy-control-plane/internal/test/local"
)

const serverName = "api.envoy-control.example.com"

// Paths of the programs under test.
var nodeBinary, nginx string

func TestMain(m *testing.M) {
	workdir.Enter("nginx")
	os.Exit(local.RunTests(m, func(ctx context.Context, _ string) (err error) {
		nginx, err = local.FindDebian(ctx, "nginx", "libnginx-mod-stream")
		bin, failed := local.Binaries(ctx)
		nodeBinary = filepath.Join(bin, "envoy-control-plane")
		return errors.Join(err, failed)
	}))
}

// front is a running nginx.
type front struct {
	plain, secure, xds string // host:port
	roots              *x509.CertPool
}

// streams loads what the official image of nginx has built in.
const streams = "load_module /usr/lib/nginx/modules/ngx_stream_module.so; "

// startFront runs nginx.conf with the names and ports of a cluster on loopback.
// Edit makes the last changes to the configuration.
func startFront(t *testing.T, c *local.Cluster, edit func(string) string) *front {
	t.Helper()
	ports, err := launch.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := &front{plain: launch.Loopback(ports[0]), secure: launch.Loopback(ports[1]), xds: launch.Loopback(ports[2])}
	f.roots = makeCertificate(t, dir)
	raw, err := os.ReadFile("nginx.conf")
	if err != nil {
		t.Fatal(err)
	}
	replaced := []string{
		"listen 80;", "listen " + f.plain + ";", "listen 443 ", "listen " + f.secure + " ", "listen 18000;", "listen " + f.xds + ";",
		"/etc/nginx/ssl", dir, "/tmp/", dir + "/", "/dev/stdout", dir + "/access.log", "error_log stderr", "error_log " + dir + "/error.log",
	}
	for i, o := range c.Options {
		name := fmt.Sprintf("api-%d", i+1)
		replaced = append(replaced, name+":8080", launch.Loopback(o.Ports.HTTP), name+":18000", launch.Loopback(o.Ports.XDS))
	}
	text := string(raw)
	for i := 0; i < len(replaced); i += 2 {
		if !strings.Contains(text, replaced[i]) {
			t.Fatalf("nginx.conf does not have %q", replaced[i])
		}
	}
	text = strings.NewReplacer(replaced...).Replace(text)
	if edit != nil {
		text = edit(text)
	}
	file := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), nginx, "-t", "-p", dir, "-c", file, "-g", streams).CombinedOutput(); err != nil {
		t.Fatalf("nginx -t: %v\n%s", err, out)
	}
	p, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: nginx, Dir: dir, Args: []string{"-p", dir, "-c", file, "-g", streams + "daemon off;"},
		Ready: local.Answers("http://" + f.plain + "/nginx-health"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = p.Stop(ctx) // kills it when the time is up
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "error.log"))
			t.Logf("log of nginx:\n%s", log)
		}
	})
	return f
}

// makeCertificate writes tls.crt and tls.key into a folder that nginx's workers
// can read.
func makeCertificate(t *testing.T, dir string) *x509.CertPool {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{serverName}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	err = errors.Join(
		os.WriteFile(filepath.Join(dir, "tls.crt"), certPEM, 0o600),
		os.WriteFile(filepath.Join(dir, "tls.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certPEM)
	return roots
}

// jwtSecret is the secret of the nodes. Without authentication, they refuse
// requests for the host name of nginx.
const jwtSecret = "a secret of the tests, 32 bytes!"

// bearer sends requests with the token of an administrator.
type bearer struct{ next http.RoundTripper }

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "test", "role": "admin", "exp": time.Now().Add(time.Hour).Unix(),
	}).SignedString([]byte(jwtSecret))
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	return b.next.RoundTrip(r)
}

// client sends requests to nginx as an administrator.
func (f *front) client() *http.Client {
	return &http.Client{
		Timeout:       30 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     bearer{f.transport(false)},
	}
}

// transport connects to nginx under its host name, whatever its address.
func (f *front) transport(http2 bool) *http.Transport {
	return &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: f.roots},
		ForceAttemptHTTP2: http2,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			to := f.secure
			if strings.HasSuffix(address, ":80") {
				to = f.plain
			}
			return (&net.Dialer{}).DialContext(ctx, network, to)
		},
	}
}
