package xds

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
)

// The later messages of a handshake wait for a slot, and a client that stalls holds none.
func TestHandshakeHoldsASlotOnlyToCompute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := Config{}
		newAuthority(t).serve(&c)
		s := New(c, Deps{})
		sc := s.Credentials().(*serverCredentials)
		client, server := net.Pipe()
		defer client.Close()
		go func() { _, _, _ = sc.ServerHandshake(server) }()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		send := func(b ...byte) {
			_, err := client.Write(b)
			check(t, err)
		}
		want := func(when string, held int, queued int64) {
			t.Helper()
			synctest.Wait()
			if n := len(sc.hellos.slots) + len(sc.verifications.slots); n != held || s.queued.Load() != queued {
				t.Errorf("%s: %d slots are held, and %d connections wait", when, n, s.queued.Load())
			}
		}
		send(firstHello(t)...)
		want("while the client is silent", 0, 0)

		slots := sc.verifications.slots
		for range cap(slots) {
			slots <- struct{}{}
		}
		send(recordHandshake)
		want("without a free slot", cap(slots), 1)
		for range cap(slots) {
			<-slots
		}
		want("in the middle of a message", 0, 0)

		send(0, 0, 0, 0)
		want("after an invalid message", 0, 0)
	})
}
