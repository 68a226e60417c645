//go:build full

package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/launch"
)

const streamGateway = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: streams, annotations: {ecp.internal/bind: 127.0.0.1}}
spec:
  gatewayClassName: envoy-control-plane
  listeners:
    - {name: postgres, protocol: TCP, port: %d}
    - {name: redis, protocol: TCP, port: %d}
    - {name: vault, protocol: TLS, port: %d, tls: {mode: Passthrough}}
    - {name: dns, protocol: UDP, port: %d}
    - {name: syslog, protocol: UDP, port: %d}
`

const streamRoute = `---
apiVersion: gateway.networking.k8s.io/v1
kind: %s
metadata: {name: %s}
spec:
  parentRefs: [{name: streams, sectionName: %[2]s}]
  rules: [{backendRefs: [{name: %[2]s, port: 80}]}]
`

// addStreams adds routes with a working and a dead backend for TCP and UDP, and a TLS route.
func (p *sitesPage) addStreams(backend string) []int {
	ports := freePorts(p.t, 5)
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	p.t.Cleanup(secure.Close)
	echo, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = echo.Close() })
	go func() {
		datagram := make([]byte, 100)
		for {
			n, from, err := echo.ReadFrom(datagram)
			if err != nil {
				return
			}
			_, _ = echo.WriteTo(datagram[:n], from) // the client sends more
		}
	}()
	documents := fmt.Sprintf(streamGateway, ports[0], ports[1], ports[2], ports[3], ports[4])
	for _, r := range []struct{ kind, name, backend string }{
		{"TCPRoute", "postgres", backend},
		{"TCPRoute", "redis", "127.0.0.1:1"},
		{"UDPRoute", "dns", echo.LocalAddr().String()},
		{"UDPRoute", "syslog", "127.0.0.1:1"},
		{"TLSRoute", "vault", secure.Listener.Addr().String()},
	} {
		p.cluster.ecpctl(0, "", "endpoints", "put", r.name, r.backend)
		documents += fmt.Sprintf(streamRoute, r.kind, r.name)
	}
	p.cluster.ecpctl(0, documents+"  hostnames: [vault.example.com]\n", "apply", "-f", "-", "--fleet", "edge")
	return ports
}

// loadStreams connects to the ports of addStreams until the test ends.
func (p *sitesPage) loadStreams(ports []int) {
	var clients sync.WaitGroup
	p.t.Cleanup(clients.Wait)
	for i, protocol := range []string{"tcp", "tcp", "tls", "udp", "udp"} {
		clients.Go(func() {
			for p.t.Context().Err() == nil {
				connectOnce(protocol, launch.Loopback(ports[i]))
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
}

// connectOnce ignores errors, because the console shows them.
func connectOnce(protocol, address string) {
	network := "tcp"
	if protocol == "udp" {
		network = protocol
	}
	conn, err := net.Dial(network, address)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if protocol == "tls" {
		conn = tls.Client(conn, &tls.Config{ServerName: "vault.example.com", InsecureSkipVerify: true})
	}
	_, _ = conn.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
	_, _ = conn.Read(make([]byte, 100))
}

func (p *sitesPage) findStreams() {
	p.press("Sites")
	for _, row := range []string{
		`Backends redis TCP on \S+ fleet edge failing 100% of connections fail: cannot connect [1-9]`,
		`postgres TCP on \S+ fleet edge healthy [1-9]`,
		`vault.example.com TLS on \S+ fleet edge healthy [1-9]`,
		`dns UDP on \S+ fleet edge healthy [1-9]`,
		`syslog UDP on \S+ fleet edge no data datagrams arrive, but no backend has replied [1-9]`,
	} {
		p.shows(".streams", row)
	}
	p.sees("1 TCP, TLS or UDP route has problems", "Checked 1 node", "Skip to content")
	p.accessible()
	p.fitsPhone()
	p.picture("console-streams")
	p.paste("[type=search]", "VAULT")
	p.lacks("postgres")
	p.press("vault.example.com")
	p.sees("1 route on 1 host")
}
