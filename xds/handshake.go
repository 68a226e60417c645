package xds

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
)

// handshakeTime is how long a new connection can hold a slot. Distant or silent clients thus delay
// the others only a little.
const handshakeTime = 50 * time.Millisecond

// handshakeLimiter bounds how many new connections are handled at the same time. The others are
// accepted, and cost only a goroutine while they wait. The limit is in the transport
// credentials, because only there does gRPC let a connection wait before it costs more.
type handshakeLimiter struct {
	credentials.TransportCredentials

	slots   chan struct{}
	overdue chan struct{}   // held by the one overdue connection that waits for a slot
	open    <-chan struct{} // closed when the server drains: then nobody waits
	waiting prometheus.Gauge
	queued  *atomic.Int64 // the same number, for the other nodes
}

func (s *Server) newHandshakeLimiter(limit int) *handshakeLimiter {
	return &handshakeLimiter{
		TransportCredentials: insecure.NewCredentials(), slots: make(chan struct{}, limit),
		overdue: make(chan struct{}, 1),
		open:    s.leaving, waiting: s.metrics.handshaking, queued: &s.queued,
	}
}

func (l *handshakeLimiter) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c := l.enter()
	conn, auth, err := l.TransportCredentials.ServerHandshake(conn)
	c.AuthInfo = auth
	return conn, c, err //nolint:wrapcheck // plain connections have no handshake that could fail
}

func (l *handshakeLimiter) Clone() credentials.TransportCredentials {
	clone := *l
	clone.TransportCredentials = l.TransportCredentials.Clone()
	return &clone
}

// enter waits for a slot, in order of arrival.
func (l *handshakeLimiter) enter() *limitedConn {
	l.addWaiting(1)
	defer l.addWaiting(-1)
	return l.acquire(nil)
}

// overdueAfter is how long a TLS connection keeps its place in the queue. It is well below the connect
// timeout in the proxies' bootstrap.
const overdueAfter = 250 * time.Millisecond

// enterTLS waits for a slot, and returns nil if the client is found to have given up.
//
// Envoy's connect timeout includes this wait. In order of arrival, an overloaded node would spend its
// slots on proxies that have timed out or are about to, and their retries would sustain the overload.
// Overdue connections therefore move to a second queue, from which one at a time rejoins the first.
func (l *handshakeLimiter) enterTLS(abandoned func() bool) *limitedConn {
	l.addWaiting(1)
	defer l.addWaiting(-1)
	if c := l.acquire(time.After(overdueAfter)); c != nil {
		return c
	}
	l.overdue <- struct{}{}
	defer func() { <-l.overdue }()
	if abandoned() {
		return nil
	}
	return l.acquire(nil)
}

// acquire takes a slot, or returns nil after the timeout. A nil timeout never expires.
func (l *handshakeLimiter) acquire(timeout <-chan time.Time) *limitedConn {
	c := &limitedConn{limiter: l}
	select {
	case l.slots <- struct{}{}:
		time.AfterFunc(handshakeTime, c.release)
	case <-l.open:
		c.released.Store(true)
	case <-timeout:
		return nil
	}
	return c
}

func (l *handshakeLimiter) addWaiting(n int64) {
	l.waiting.Add(float64(n))
	l.queued.Add(n)
}

// limitedConn is a new connection that has a slot, with its authentication.
type limitedConn struct {
	credentials.AuthInfo

	limiter  *handshakeLimiter
	released atomic.Bool // the slot is free again, or was never taken
}

// release frees the slot.
func (c *limitedConn) release() {
	if c.released.CompareAndSwap(false, true) {
		<-c.limiter.slots
	}
}

// releaseHandshake frees the slot of an RPC's connection, after its first request.
func releaseHandshake(ctx context.Context) {
	if from, ok := peer.FromContext(ctx); ok {
		if c, ok := from.AuthInfo.(*limitedConn); ok {
			c.release()
		}
	}
}
