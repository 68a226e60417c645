package outbound_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/outbound"
)

func guard(t *testing.T, networks string, own ...string) *outbound.Guard {
	t.Helper()
	var texts []string
	if networks != "" {
		texts = strings.Split(networks, ",")
	}
	parsed, err := outbound.ParseNetworks(texts)
	if err != nil {
		t.Fatal(err)
	}
	return outbound.New(parsed, func(a netip.AddrPort) bool {
		for _, text := range own {
			if a.String() == text {
				return true
			}
		}
		return false
	})
}

func TestAllowed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		networks, to string
		allowed      bool
	}{
		{"", "10.0.0.1:80", false},
		{"10.0.0.0/8", "10.1.2.3:80", true},
		{"10.0.0.0/8", "::ffff:10.1.2.3", true},
		{"10.0.0.0/8", "11.0.0.1:80", false},
		{"10.1.2.3", "10.1.2.3:80", true},
		{"10.1.2.3:81", "10.1.2.3:80", false},
		{"192.168.1.5/32:8500", "192.168.1.5:8500", true},
		{"192.168.1.5/32:8500", "192.168.1.5:8501", false},
		{"192.168.1.5/32:8500-8501", "192.168.1.5:8501", true},
		{"fd00::/8:8500", "[fd00::1]:8500", true},
		{"fd00::/8:8500", "[fd00::1]:80", false},
		{"[fd00::1]:80", "[fd00::1]:80", true},
		{"fd00::1", "[fd00::1]:80", true},
		{"127.0.0.0/8", "127.0.0.1:7", true},
		{"127.0.0.0/8", "127.0.0.1:8080", false}, // a port of the node
		// Never, whatever the operator writes.
		{"0.0.0.0/0,::/0", "169.254.169.254:80", false},
		{"0.0.0.0/0,::/0", "[::ffff:169.254.169.254]:80", false},
		{"0.0.0.0/0,::/0", "[fe80::1%eth0]:80", false},
		{"0.0.0.0/0,::/0", "[fd00:ec2::254]:80", false},
		{"0.0.0.0/0,::/0", "0.0.0.0:80", false},
	} {
		to, err := netip.ParseAddrPort(c.to)
		if err != nil {
			to = netip.AddrPortFrom(netip.MustParseAddr(c.to), 80)
		}
		if err := guard(t, c.networks, "127.0.0.1:8080").Check(to); (err == nil) != c.allowed {
			t.Errorf("%s in %q: %v", c.to, c.networks, err)
		}
	}
}

func TestWrongNetworks(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "example.com", "10.0.0.0/33", "10.0.0.1:", "10.0.0.0/8:", "10.0.0.1:0", "10.0.0.1:70000", "10.0.0.1:9-8", "[fd00::1]80", "fe80::1%eth0", "::ffff:10.0.0.0/104"} {
		if n, err := outbound.ParseNetworks([]string{text}); err == nil {
			t.Errorf("%q gives %v", text, n)
		}
	}
}

// TestClient: a client reaches a server only in the networks, also by a name, follows no redirect and takes no endless answer.
func TestClient(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/away" {
			http.Redirect(w, r, "/", http.StatusFound)
			return
		}
		_, _ = io.WriteString(w, strings.Repeat("x", 100))
	}))
	defer server.Close()
	byName := strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
	ask := func(g *outbound.Guard, url string, limit int64) (int, error) {
		transport, err := g.Transport("")
		if err != nil {
			t.Fatal(err)
		}
		defer transport.CloseIdleConnections()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := outbound.Client(transport, limit).Do(req)
		if err != nil {
			return 0, err
		}
		defer resp.Body.Close()
		_, err = io.ReadAll(resp.Body)
		return resp.StatusCode, err
	}
	here := guard(t, "127.0.0.0/8")
	if status, err := ask(here, byName, 100); status != http.StatusOK || err != nil {
		t.Errorf("an allowed server: %d, %v", status, err)
	}
	if _, err := ask(here, server.URL, 99); err == nil {
		t.Error("an answer beyond the limit")
	}
	if status, err := ask(here, server.URL+"/away", 1000); status != http.StatusFound || err != nil {
		t.Errorf("a redirect: %d, %v", status, err)
	}
	var refused *outbound.RefusedError
	if _, err := ask(guard(t, "10.0.0.0/8"), byName, 100); !errors.As(err, &refused) {
		t.Errorf("a server elsewhere: %v", err)
	}
	if _, err := ask(guard(t, ""), server.URL, 100); !errors.Is(err, outbound.ErrOff) {
		t.Errorf("without networks: %v", err)
	}
}

func FuzzParseNetworks(f *testing.F) {
	for _, text := range []string{"10.0.0.0/8", "192.168.1.5/32:8500", "fd00::/8:8500-8501", "[::1]:80"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := outbound.ParseNetworks([]string{text}); err == nil && len(n) != 1 {
			t.Errorf("%q gives %v", text, n)
		}
	})
}
