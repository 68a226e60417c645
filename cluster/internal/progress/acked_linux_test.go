package progress

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestAckedExcludesTheSendBuffer(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	// The server does not read, so the writes end when the buffers on both sides are full.
	written := uint64(0)
	for full := false; !full; {
		_ = client.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		n, err := client.Write(make([]byte, 1<<20))
		written += uint64(n)
		full = err != nil && written > 0
	}
	if acked := Acked(client); acked >= written {
		t.Errorf("%d of %d bytes count as acknowledged", acked, written)
	}
	if _, err := io.CopyN(io.Discard, server, int64(written)); err != nil {
		t.Fatal(err)
	}
	secure := tls.Client(client, &tls.Config{})
	testkit.Until(t, "all bytes are acknowledged", func() bool { return Acked(secure) >= written })
}
