//go:build full

package gateway

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// serveTLSTarget starts a server that responds with its address, and closes each connection.
func serveTLSTarget(t *testing.T, address string, config *tls.Config) *httptest.Server {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_, _ = io.WriteString(w, address)
	})
	server := &httptest.Server{Listener: must(net.Listen("tcp", address)), Config: &http.Server{Handler: handler}, TLS: config}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// backendCAFlag returns the flag that makes a site trust the suite's CA.
func backendCAFlag(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte(certs["ca"].pem), 0o600); err != nil {
		t.Fatal(err)
	}
	return " --backend-ca " + file
}

func testBackendAlgorithms(t *testing.T, f *fleet) {
	usual := []tls.Certificate{certs["backend"].Certificate}
	withKey := func(key crypto.Signer) []tls.Certificate {
		der := must(x509.CreateCertificate(rand.Reader, usual[0].Leaf, certs["ca"].Leaf, key.Public(), certs["ca"].PrivateKey))
		return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	}
	var current atomic.Pointer[tls.Config]
	current.Store(&tls.Config{Certificates: usual, SessionTicketsDisabled: true})
	server := serveTLSTarget(t, "127.0.0.1:0", &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current.Load(), nil },
	})
	expose := f.siteEditor(t, "x.test")
	defer expose("--delete")
	expose(server.URL + " --no-tls" + backendCAFlag(t))
	f.eventually(t, call{url: "http://x.test/", want: "200"})

	check := func(name, want string, config *tls.Config) {
		config.SessionTicketsDisabled = true
		current.Store(config)
		f.check(t, call{url: "http://x.test/" + name, want: want})
	}
	for _, curve := range []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521} {
		check(curve.String(), "200", &tls.Config{Certificates: usual, CurvePreferences: []tls.CurveID{curve}})
	}
	for name, key := range map[string]crypto.Signer{
		"p384":    must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		"p521":    must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)),
		"ed25519": ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
	} {
		check(name+"/1.2", "200", &tls.Config{Certificates: withKey(key), MaxVersion: tls.VersionTLS12})
		check(name+"/1.3", "200", &tls.Config{Certificates: withKey(key)})
	}
	check("expired", "503", &tls.Config{Certificates: []tls.Certificate{certs["expired"].Certificate}})
}

func testRepeatedLength(t *testing.T, f *fleet) {
	expose := f.siteEditor(t, "length.test")
	defer expose("--delete")
	expose(backends["a"].address + " --no-tls")
	const length = "Test-Respond: Content-Length: 1"
	c := call{url: "http://length.test/", header: headers{length, length, "Test-Body: 1"}, want: "502"}
	f.eventually(t, c)
	if e := f.entriesOf(t, c)[0]; !strings.Contains(e.Reason, "Content-Length") {
		t.Errorf("the log has %+v", e)
	}
}
