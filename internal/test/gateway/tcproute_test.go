package gateway

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestTCPRoute(t *testing.T) { run(t, tcpScenarios()) }

func tcpScenarios() []scenario {
	return []scenario{{
		name: "attachment",
		documents: `
--- Gateway edge
listeners:
- {name: one, port: 81, protocol: TCP}
- {name: two, port: 82, protocol: TCP}
- {name: three, port: 83, protocol: TCP}
- {name: four, port: 84, protocol: TCP}
--- TCPRoute a-everywhere
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
rules: [{name: only, to: a}]
--- TCPRoute by-port
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, port: 83}]
rules: [{to: b}]
--- TCPRoute by-section
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
parentRefs: [{name: edge, sectionName: four}]
rules: [{to: greeter}]`,
		warnings: []string{"by-port takes precedence"},
		status: `
			Gateway/edge#one kinds=TCPRoute routes=1
			Gateway/edge#three Accepted=True/Accepted routes=2
			TCPRoute/a-everywhere#0 Accepted=True/Accepted`,
		calls: []call{
			{url: "http://x.test:81/a//b", want: "a", saw: seen{URI: "/a//b"}, sawHeader: headers{"X-Forwarded-For"}},
			{url: "http://x.test:82/", want: "a"},
			{url: "http://x.test:83/", want: "b"},
		},
		then: func(t *testing.T, f *fleet) {
			// The server speaks first, and still answers after the client has closed its side.
			conn := f.connect(t, "tcp", 84).(*net.TCPConn)
			if _, err := io.ReadFull(conn, make([]byte, len("hello\n"))); err != nil {
				t.Fatal(err)
			}
			must(io.WriteString(conn, "goodbye"))
			if err := conn.CloseWrite(); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(conn); string(got) != "goodbye" {
				t.Errorf("got %q, %v after a half-close", got, err)
			}
		},
	}, {
		name: "weights and invalid routes", kubernetes: true,
		documents: services("a", "b", "c", "half-down") + `
--- Gateway edge
listeners:
- {name: http, port: 80, protocol: HTTP}
- {name: split, port: 81, protocol: TCP}
- {name: missing, port: 82, protocol: TCP}
- {name: idle, port: 83, protocol: TCP}
- {name: half-down, port: 84, protocol: TCP}
--- TCPRoute split
parentRefs: [{name: edge, sectionName: split}]
rules:
- backendRefs: [{name: a, port: 80, weight: 2}, {name: b, port: 80}, {name: c, port: 80, weight: 0}, {name: missing, port: 80}]
--- TCPRoute missing
parentRefs: [{name: edge, sectionName: missing}]
rules: [{to: missing}]
--- TCPRoute half-down
parentRefs: [{name: edge, sectionName: half-down}]
rules: [{to: half-down}]
--- TCPRoute protocol
parentRefs: [{name: edge, sectionName: http}]
rules: [{to: a}]`,
		status: `
			Gateway/edge#http routes=0
			Gateway/edge#idle Accepted=True Programmed=True
			TCPRoute/missing#0 Accepted=True ResolvedRefs=False/BackendNotFound
			TCPRoute/protocol#0 Accepted=False/NotAllowedByListeners`,
		calls: []call{
			{url: "http://x.test:81/", shares: map[string]int{"a": 50, "b": 25, "refused": 25}},
			{url: "http://x.test:82/", want: "refused"},
			{url: "http://x.test:83/", want: "refused"},
			{url: "http://x.test:84/", shares: map[string]int{"a": 100}},
		},
	}}
}

// connect opens a connection to a listener's port for the rest of the test.
func (f *fleet) connect(t *testing.T, network string, port int) net.Conn {
	t.Helper()
	conn, err := net.Dial(network, f.address(port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return conn
}
