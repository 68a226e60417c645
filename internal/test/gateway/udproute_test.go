package gateway

import (
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestUDPRoute(t *testing.T) { run(t, udpScenarios()) }

func udpScenarios() []scenario {
	return []scenario{{
		name: "attachment",
		documents: `
--- Gateway edge
listeners:
- {name: one, port: 53, protocol: UDP}
- {name: two, port: 54, protocol: UDP}
- {name: three, port: 55, protocol: UDP}
- {name: tcp, port: 53, protocol: TCP}
--- UDPRoute a-everywhere
metadata: {creationTimestamp: "2025-01-01T00:00:00Z"}
rules: [{name: only, to: a}]
--- UDPRoute older
metadata: {creationTimestamp: "2024-01-01T00:00:00Z"}
parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: three, port: 55}]
rules: [{to: b}]
--- TCPRoute tcp
rules: [{to: a}]`,
		warnings: []string{"older"},
		status: `
			Gateway/edge#one Accepted=True ResolvedRefs=True kinds=UDPRoute routes=1
			Gateway/edge#three routes=2
			Gateway/edge#tcp Accepted=True routes=1
			UDPRoute/a-everywhere#0 Accepted=True/Accepted`,
		calls: []call{{url: "http://x.test:53/", want: "a"}},
		then: func(t *testing.T, f *fleet) {
			f.checkUDP(t, 53, "a")
			f.checkUDP(t, 54, "a")
			f.checkUDP(t, 55, "b")
			// DNS with EDNS uses datagrams of up to 4,096 bytes.
			if got := exchange(f.connect(t, "udp", 53), strings.Repeat("x", 4000), testkit.Patience); got != "a" {
				t.Errorf("a large datagram: got %s", got)
			}

			f.change(t, f.update("--- UDPRoute a-everywhere\nmetadata: {creationTimestamp: \"2025-01-01T00:00:00Z\"}\nrules: [{to: c}]"))
			f.checkUDP(t, 53, "c")
		},
	}, {
		name: "weights and invalid routes", kubernetes: true,
		documents: `
--- Service a
ports: [{port: 80, protocol: UDP}]
--- Service b
ports: [{port: 80, protocol: UDP}]
--- Service c
ports: [{port: 80, protocol: UDP}]
--- Gateway edge
listeners:
- {name: split, port: 53, protocol: UDP}
- {name: partly, port: 54, protocol: UDP}
- {name: missing, port: 55, protocol: UDP}
- {name: idle, port: 56, protocol: UDP}
- {name: tcp, port: 57, protocol: TCP}
--- UDPRoute split
parentRefs: [{name: edge, sectionName: split}]
rules: [{backendRefs: [{name: a, port: 80, weight: 75}, {name: b, port: 80, weight: 25}, {name: c, port: 80, weight: 0}]}]
--- UDPRoute partly
parentRefs: [{name: edge, sectionName: partly}]
rules: [{backendRefs: [{name: a, port: 80}, {name: missing, port: 80}]}]
--- UDPRoute missing
parentRefs: [{name: edge, sectionName: missing}]
rules: [{to: missing}]
--- UDPRoute protocol
parentRefs: [{name: edge, sectionName: tcp}]
rules: [{to: a}]`,
		status: `
			Gateway/edge#idle Accepted=True Programmed=True
			UDPRoute/missing#0 Accepted=True ResolvedRefs=False/BackendNotFound
			UDPRoute/protocol#0 Accepted=False/NotAllowedByListeners`,
		then: func(t *testing.T, f *fleet) {
			checkShares(t, "port 53", map[string]int{"a": 75, "b": 25}, func() string {
				conn := f.connect(t, "udp", 53)
				first, second := exchange(conn, "1", testkit.Patience), exchange(conn, "2", testkit.Patience)
				if first != second {
					t.Errorf("one client reached %s and then %s", first, second)
				}
				return first
			})
			// A timeout cannot tell a dropped datagram from a slow one, so count at the backend.
			id := rand.Text()
			for range samples {
				must(f.connect(t, "udp", 54).Write([]byte(id)))
				exchange(f.connect(t, "udp", 53), "keeps Envoy from falling behind", testkit.Patience)
			}
			awaitShare(t, "a", id, 50)
		},
	}}
}

// exchange sends a datagram, and returns the name of the backend that echoes it.
func exchange(conn net.Conn, text string, timeout time.Duration) string {
	_ = conn.SetDeadline(time.Now().Add(timeout))
	buffer := make([]byte, 64<<10)
	_, _ = conn.Write([]byte(text))
	n, err := conn.Read(buffer)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSuffix(string(buffer[:n]), " "+text)
}

func (f *fleet) checkUDP(t *testing.T, port int, want string) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint("UDP port ", port, " reaches ", want), func() error {
		if got := exchange(f.connect(t, "udp", port), "ping", time.Second); got != want {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}
