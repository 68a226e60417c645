package xds

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// mortalProxy is a proxy whose socket a test can close or silence.
type mortalProxy struct {
	*client

	conn   *grpc.ClientConn
	socket *mutableConn
}

// mutableConn discards all writes once it is muted, like a broken network.
type mutableConn struct {
	net.Conn

	isMuted atomic.Bool
}

func (c *mutableConn) Write(b []byte) (int, error) {
	if c.isMuted.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// startMortal connects a new process of the proxy p0, which accepts the fleet's clusters.
func (f *fixture) startMortal(creds credentials.TransportCredentials) *mortalProxy {
	f.t.Helper()
	raw, err := f.network.Dial(f.t.Context(), "tcp", f.address)
	check(f.t, err)
	p := &mortalProxy{socket: &mutableConn{Conn: raw}}
	dial := func(context.Context, string) (net.Conn, error) { return p.socket, nil }
	p.conn, err = grpc.NewClient("passthrough:///"+f.address, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
	check(f.t, err)
	f.t.Cleanup(func() { _ = p.conn.Close() })
	p.client = f.connectOn(p.conn, adsDelta, node("p0", "web", ""))
	p.subscribe(fsm.TypeCluster)
	p.accept("cluster a")
	testkit.Until(f.t, "the proxy is connected", func() bool { return len(f.proxy("p0").GetStreams()) == 1 })
	return p
}

// die closes the socket without close_notify, as the kernel does for a process that has crashed.
func (p *mortalProxy) die() { _ = p.socket.Close() }

func TestEvidenceOfACrash(t *testing.T) {
	t.Parallel()
	const lifetime = time.Hour
	for name, c := range map[string]struct {
		end                func(f *fixture, p *mortalProxy)
		plaintext, crashed bool
	}{
		"a crash":              {end: func(_ *fixture, p *mortalProxy) { p.die() }, crashed: true},
		"a crash without mTLS": {end: func(_ *fixture, p *mortalProxy) { p.die() }, plaintext: true},
		"an orderly stop":      {end: func(f *fixture, p *mortalProxy) { check(f.t, p.conn.Close()) }},
		"a timeout": {end: func(_ *fixture, p *mortalProxy) {
			p.socket.isMuted.Store(true)
			time.Sleep(2 * (pingAfter + pingTimeout))
		}},
		"a drain": {end: func(f *fixture, p *mortalProxy) {
			f.server.SetDraining(true, time.Second)
			_ = p.end()
			p.die()
			time.Sleep(time.Minute)
			f.server.SetDraining(false, 0)
		}},
		"a certificate's rotation": {end: func(_ *fixture, p *mortalProxy) {
			time.Sleep(lifetime * 4 / 5)
			p.die()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				a := newAuthority(t)
				f := newRollouts(t, a.serve)
				start := func() *mortalProxy {
					if c.plaintext {
						return f.startMortal(insecure.NewCredentials())
					}
					certificates := []tls.Certificate{a.issue(fleetName, lifetime)}
					return f.startMortal(credentials.NewTLS(&tls.Config{Certificates: certificates, InsecureSkipVerify: true}))
				}
				f.replace(cluster(t, "a", 1))
				p := start()
				f.advance()

				c.end(f, p)
				testkit.Until(t, "the proxy is gone", func() bool { return len(f.proxy("p0").Streams) == 0 })
				start()
				f.wantRestarts("p0", 1)
				if got := f.proxy("p0").RecentRestarts[0]; got.Crashed != c.crashed {
					t.Errorf("want crashed to be %t: %v", c.crashed, got)
				}
			})
		})
	}
}
