//go:build full

package gateway

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
)

// parityServers are the backends and authentication servers behind both proxies. These request
// headers control a backend; an authentication server obeys the same with the prefix Auth-:
//
//	Test-Status: 404     the status, or "hang" for no response, or "close" to close the connection
//	Test-Respond: A: b   adds a response header
type parityServers struct {
	// endpoints has the addresses of each Service.
	endpoints map[string][]string
	clients   map[string]*certificate

	mu sync.Mutex
	// seen has what the servers saw of the current request. Requests are sent one at a time.
	seen transcript
	// reached has the addresses of the backends that got the current request or its repetitions.
	reached map[string]bool
}

// startParityServers starts the Services a, b, c, grpc and auth, and secure, grpcs and auth-tls,
// which use TLS. gRPC needs its own, because nginx has one connection pool for each address. The
// Service pair has two endpoints, empty has none, down has one that refuses connections, and
// half-down has one that does and one that does not.
func startParityServers(t *testing.T) *parityServers {
	t.Helper()
	p := &parityServers{endpoints: map[string][]string{"empty": nil}, clients: clientCertificates()}
	for _, name := range []string{"a", "b", "c", "grpc", "auth", "secure", "grpcs", "auth-tls", "pair", "pair", "half-down"} {
		server := httptest.NewUnstartedServer(p.handler(name))
		server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetHTTP2(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		if slices.Contains([]string{"secure", "grpcs", "auth-tls"}, name) {
			server.TLS = &tls.Config{Certificates: []tls.Certificate{certs["backend"].Certificate}, NextProtos: []string{"h2", "http/1.1"}}
			server.StartTLS()
		} else {
			server.Start()
		}
		t.Cleanup(func() { _ = server.Config.Close() })
		p.endpoints[name] = append(p.endpoints[name], server.Listener.Addr().String())
	}
	closed := launch.Loopback(must(launch.FreePorts(1))[0])
	p.endpoints["down"] = []string{closed}
	p.endpoints["half-down"] = append(p.endpoints["half-down"], closed)
	return p
}

func (p *parityServers) handler(name string) http.HandlerFunc {
	party, control := "backend", "Test-"
	if strings.HasPrefix(name, "auth") {
		party, control = "auth", "Auth-"
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if isProbe(r) {
			return // it is not part of the current exchange
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the proxy has refused the rest of the body
		}
		p.record(party, name, r, string(body))
		w.Header().Set("Content-Type", "text/plain")
		// Envoy joins repeated headers for an authentication server.
		for _, joined := range r.Header.Values(control + "Respond") {
			addHeaders(w.Header(), strings.Split(joined, ","))
		}
		for _, values := range w.Header() {
			values[0] = expandSize(values[0])
		}
		switch status := cmp.Or(r.Header.Get(control+"Status"), "200"); status {
		case "hang":
			<-r.Context().Done()
		case "close":
			panic(http.ErrAbortHandler)
		case "101":
			switchProtocols(w, r, name)
		default:
			w.WriteHeader(must(strconv.Atoi(status)))
			_, _ = io.WriteString(w, "from "+name)
			if r.Header.Get("Content-Type") == "application/grpc" {
				_ = http.NewResponseController(w).Flush()
				w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			}
		}
	}
}

func switchProtocols(w http.ResponseWriter, r *http.Request, name string) {
	if r.Header.Get("Upgrade") == "" {
		w.WriteHeader(http.StatusUpgradeRequired)
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: %s\r\n\r\nfrom %s", r.Header.Get("Upgrade"), name)
}

func (p *parityServers) record(party, name string, r *http.Request, body string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.seen[party+" name"] != "" {
		p.seen[party+" retried"] = "yes"
	}
	p.seen[party+" name"] = name
	p.seen[party+" method"] = r.Method
	p.seen[party+" uri"] = r.RequestURI
	p.seen[party+" Host"] = r.Host
	if r.Proto != "HTTP/1.1" {
		p.seen[party+" protocol"] = r.Proto
	}
	if body != "" {
		p.seen[party+" body"] = body
	}
	if r.TLS != nil {
		p.seen[party+" sni"] = cmp.Or(r.TLS.ServerName, "none")
	}
	if r.TransferEncoding != nil {
		p.seen[party+" Transfer-Encoding"] = strings.Join(r.TransferEncoding, ",")
	}
	p.seen.addHeaders(party, r.Header)
	if party == "backend" {
		p.reached[fmt.Sprint(r.Context().Value(http.LocalAddrContextKey))] = true
	}
}
