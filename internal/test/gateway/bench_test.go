//go:build full

package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

const (
	transferBytes = 20_000_000
	roundTrip     = 50 * time.Millisecond
)

// BenchmarkHTTP2Transfer compares Envoy with Caddy where the proxy's flow-control windows limit the
// speed: an upload from a distant client, and a download from a distant HTTP/2 backend.
func BenchmarkHTTP2Transfer(b *testing.B) {
	payload := make([]byte, transferBytes)
	near := serveH2C(b, func(w http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n != transferBytes {
			_, _ = w.Write(payload)
		}
	})
	far := delayed(b, near)
	f := newFleet(b, "edge", edge)
	f.change(b, f.replacement(scenario{documents: httpGateway + fmt.Sprintf(`
--- Service near
metadata: {annotations: {ecp.internal/addresses: %q}}
--- Service far
metadata: {annotations: {ecp.internal/addresses: %q}}
ports: [{port: 80, appProtocol: kubernetes.io/h2c}]
--- HTTPRoute app
rules: [{to: near}, {matches: [{path: {value: /far}}], to: far}]`, near, far)}))

	for _, proxy := range [][2]string{{"caddy", startCaddy(b, near, far)}, {"envoy", f.address(80)}} {
		transfer := func(url string, body []byte) func(*testing.B) {
			return func(b *testing.B) {
				for b.Loop() {
					transport := h2cTransport()
					response, err := transport.RoundTrip(must(http.NewRequest(http.MethodPost, url, bytes.NewReader(body))))
					if err != nil {
						b.Fatal(err)
					}
					if n, err := io.Copy(io.Discard, response.Body); response.StatusCode != http.StatusOK || int(n)+len(body) != transferBytes {
						b.Fatalf("got %s and %d bytes: %v", response.Status, n, err)
					}
					response.Body.Close()
					transport.CloseIdleConnections()
				}
			}
		}
		b.Run("upload/"+proxy[0], transfer("http://"+delayed(b, proxy[1]), payload))
		b.Run("download/"+proxy[0], transfer("http://"+proxy[1]+"/far", nil))
	}
}

// BenchmarkHTTP2Memory reports Envoy's heap for a client's connection with 100 streams that are
// quiet, or whose receiver has stopped reading.
func BenchmarkHTTP2Memory(b *testing.B) {
	const streams = 100
	payload := make([]byte, transferBytes)
	backend := serveH2C(b, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/download") {
			_, _ = w.Write(payload)
		}
		<-b.Context().Done()
	})
	for _, name := range []string{"quiet", "upload", "download", "download-h2"} {
		b.Run(name, func(b *testing.B) {
			f := newFleet(b, "memory-"+name, must(startProxy(b.Context(), "memory-"+name, launch.EnvoyOptions{Dir: b.TempDir()})))
			defer f.envoy.Kill()
			protocol := map[bool]string{false: "http", true: "kubernetes.io/h2c"}[name == "download-h2"]
			f.change(b, f.update(httpGateway+fmt.Sprintf(`
--- Service app
metadata: {annotations: {ecp.internal/addresses: %q}}
ports: [{port: 80, appProtocol: %s}]
--- HTTPRoute app
rules: [{to: app}]`, backend, protocol)))
			allocated := func() float64 {
				var memory struct {
					Allocated float64 `json:"allocated,string"`
				}
				_ = json.Unmarshal([]byte(f.admin(b, "/memory")), &memory) // a failure shows as 0
				return memory.Allocated
			}
			before, transport := allocated(), h2cTransport()
			transport.MaxConnsPerHost, transport.HTTP2 = 1, &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
			body := map[string][]byte{"upload": payload}[name]
			for range streams {
				request := must(http.NewRequestWithContext(b.Context(), http.MethodPost, "http://"+f.address(80)+"/"+name, bytes.NewReader(body)))
				go transport.RoundTrip(request) //nolint:errcheck // the end of the benchmark cancels it
			}
			time.Sleep(5 * time.Second) // lets all buffers fill
			b.ReportMetric((allocated()-before)/(1<<20), "MiB/connection")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func h2cTransport() *http.Transport {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return transport
}

// serveH2C serves HTTP/1.1 and HTTP/2 without TLS, and returns the address.
func serveH2C(b *testing.B, handler http.HandlerFunc) string {
	server := &http.Server{Handler: handler, Protocols: h2cTransport().Protocols}
	server.Protocols.SetHTTP1(true)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = server.Serve(listener) }()
	b.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

// startCaddy starts a Caddy with the same routes as Envoy's, and returns its address.
func startCaddy(b *testing.B, near, far string) string {
	dir, port := b.TempDir(), must(launch.FreePorts(1))[0]
	config := fmt.Appendf(nil, `{
	admin off
	servers {
		protocols h1 h2c
	}
}
http://:%d {
	bind 127.0.0.1
	reverse_proxy /far h2c://%s
	reverse_proxy %s
}
`, port, far, near)
	if err := os.WriteFile(filepath.Join(dir, "Caddyfile"), config, 0o600); err != nil {
		b.Fatal(err)
	}
	caddy := must(local.StartProgram(b.Context(), local.ProgramOptions{
		Path: must(local.Make(b.Context(), "caddy"))[0], Args: []string{"run"}, Dir: dir,
		Env: []string{"XDG_CONFIG_HOME=" + dir, "XDG_DATA_HOME=" + dir},
		Ready: func(context.Context) bool {
			conn, err := net.Dial("tcp", launch.Loopback(port))
			return err == nil && conn.Close() == nil
		},
	}))
	b.Cleanup(caddy.Kill)
	return launch.Loopback(port)
}

// delayed returns the address of a relay that adds roundTrip to the way to an address.
func delayed(b *testing.B, address string) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	b.Cleanup(func() { _ = listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server := must(net.Dial("tcp", address))
			go copyDelayed(server, client)
			go copyDelayed(client, server)
		}
	}()
	return listener.Addr().String()
}

// copyDelayed delays each byte by half a round trip, without limiting the bandwidth.
func copyDelayed(to, from net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1<<16)
	defer close(chunks)
	go func() {
		defer to.Close()
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // after an error, the other direction closes from
		}
	}()
	buffer := make([]byte, 256<<10)
	for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
		chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(roundTrip / 2)}
	}
}
