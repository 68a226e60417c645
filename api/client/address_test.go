package client

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestServerURL(t *testing.T) {
	for server, want := range map[string]string{
		" cp:8080/":             "https://cp:8080",
		"cp.invalid/base":       "https://cp.invalid/base",
		"192.0.2.1:8080":        "https://192.0.2.1:8080",
		"[2001:db8::1]:8080":    "https://[2001:db8::1]:8080",
		"localhost.invalid":     "https://localhost.invalid",
		"127.0.0.1.invalid":     "https://127.0.0.1.invalid",
		"localhost:8080":        "http://localhost:8080",
		"127.0.0.2:8080":        "http://127.0.0.2:8080",
		"[::1]:8080":            "http://[::1]:8080",
		"http://cp:8080":        "http://cp:8080",
		"https://localhost:443": "https://localhost:443",
	} {
		if got, err := ServerURL(server); got != want {
			t.Errorf("%q is %q, want %q: %v", server, got, want, err)
		}
	}
}

func TestAddressWithoutSchemeNeverFallsBack(t *testing.T) {
	const address = "example.com:8080" // the name in httptest's certificate
	var requests atomic.Int64
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = w.Write([]byte("{}"))
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	roots := x509.NewCertPool()
	roots.AddCert(secure.Certificate())

	// write connects to the given test server, whatever the address.
	write := func(server string, to *httptest.Server) error {
		transport := newTransport(roots)
		transport.Proxy = nil
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, to.Listener.Addr().String())
		}
		c := newClient(t, Options{Servers: []string{server}, Token: "secret", Transport: transport})
		_, err := c.PutToken(t.Context(), "ci", wire.TokenPut{Role: "viewer"})
		return err
	}
	err := write(address, plain)
	if err == nil || !strings.Contains(err.Error(), "use http://"+address) || errors.Is(err, ErrOutcomeUnknown) {
		t.Errorf("got %v", err)
	}
	if err := write("https://"+address, plain); err == nil || strings.Contains(err.Error(), "http://") {
		t.Errorf("with an explicit https://, got %v", err)
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("%d requests were sent in plaintext", n)
	}
	if err := errors.Join(write(address, secure), write("http://"+address, plain)); err != nil {
		t.Error(err)
	}
}
