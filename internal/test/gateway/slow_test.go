//go:build full

package gateway

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// TestSlowClients waits for longer than Envoy's default route timeout of 15 seconds. Streams must
// survive that, while clients that never finish their headers or handshake are disconnected.
func TestSlowClients(t *testing.T) {
	t.Parallel()
	f := startEdgeProxy(t, "slow", "")
	f.change(t, f.replacement(scenario{documents: webGateway + publicAndAdmin}))
	stalled := map[string]net.Conn{"headers": f.connect(t, "tcp", 80), "handshake": f.connect(t, "tcp", 443)}
	must(io.WriteString(stalled["headers"], "GET / HTTP/1.1\r\n"))
	must(io.WriteString(stalled["handshake"], "\x16\x03\x01"))

	checkStreaming(t, f, call{url: "http://x.test/"}, func() {
		f.check(t, call{url: "http://x.test/", header: headers{"Test-Delay: 15500ms"}, want: "a"})
	})
	for name, conn := range stalled {
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the client with incomplete %s is still connected", name)
		}
	}
}
