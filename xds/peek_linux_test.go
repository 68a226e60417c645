package xds

import (
	"net"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A proxy that gives up while it waits for a handshake slot costs the node no key exchange.
func TestAbandonedHandshakeIsNotAnswered(t *testing.T) {
	for name, abandon := range map[string]bool{"abandoned": true, "waiting": false} {
		t.Run(name, func(t *testing.T) {
			c := Config{}
			newAuthority(t).serve(&c)
			sc := New(c, Deps{}).Credentials().(*serverCredentials)
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			check(t, err)
			defer listener.Close()
			client, err := net.Dial("tcp", listener.Addr().String())
			check(t, err)
			defer client.Close()
			server, err := listener.Accept()
			check(t, err)
			defer server.Close()

			for range cap(sc.hellos.slots) {
				sc.hellos.slots <- struct{}{}
			}
			_, err = client.Write(firstHello(t))
			check(t, err)
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				_, _, _ = sc.ServerHandshake(server)
				_ = server.Close()
			}()
			if abandon {
				check(t, client.(*net.TCPConn).CloseWrite()) // the test can still see a response
				testkit.Until(t, "the node's socket has the FIN", func() bool { return closedByPeer(server) })
			}
			<-sc.hellos.slots
			if n, err := client.Read(make([]byte, 1)); (n == 0) != abandon {
				t.Errorf("read %d bytes of a response: %v", n, err)
			}
			check(t, client.Close())
			<-ended
		})
	}
}
