package xds

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// When a node dies, thousands of proxies connect to the others. Two limits keep updates for connected
// proxies fast meanwhile: admission, and above all handshakeLimiter. Nobody is refused for waiting, and
// the last new proxy is configured as early as without limits.

// admission bounds how many new streams are handled at the same time, from decoding the first
// request until its response is given to gRPC. The others wait in order of arrival. Each of them
// costs a goroutine and its undecoded request.
type admission struct {
	slots   *semaphore.Weighted
	waiting prometheus.Gauge
}

func newAdmission(limit int, waiting prometheus.Gauge) *admission {
	return &admission{slots: semaphore.NewWeighted(int64(limit)), waiting: waiting}
}

// enter waits until the stream is admitted. leave admits the next one; it may be called more than
// once.
func (a *admission) enter(ctx context.Context) (leave func(), err error) {
	if !a.slots.TryAcquire(1) {
		a.waiting.Inc()
		defer a.waiting.Dec()
		if err := a.slots.Acquire(ctx, 1); err != nil {
			return nil, err
		}
	}
	return sync.OnceFunc(func() { a.slots.Release(1) }), nil
}

// handshakeTime is how long a new connection can hold a slot. Distant or silent clients thus delay
// the others only a little.
const handshakeTime = 50 * time.Millisecond

// handshakeLimiter bounds how many new plain connections have not sent their first request. The others
// wait in order of arrival. They are accepted and cost only a goroutine. The limit is in the transport
// credentials, because only there does gRPC let a connection wait before it costs more.
type handshakeLimiter struct {
	credentials.TransportCredentials

	slots   chan struct{}
	open    <-chan struct{} // closed when the server drains: then nobody waits
	waiting prometheus.Gauge
	queued  *atomic.Int64 // the same number, for the other nodes
}

func (s *Server) newHandshakeLimiter(limit int) *handshakeLimiter {
	return &handshakeLimiter{
		TransportCredentials: insecure.NewCredentials(), slots: make(chan struct{}, limit),
		open: s.leaving, waiting: s.metrics.handshaking, queued: &s.queued,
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

// enter waits for a slot.
func (l *handshakeLimiter) enter() *limitedConn {
	l.waiting.Inc()
	defer l.waiting.Dec()
	l.queued.Add(1)
	defer l.queued.Add(-1)
	c := &limitedConn{limiter: l}
	select {
	case l.slots <- struct{}{}:
		time.AfterFunc(handshakeTime, c.release)
	case <-l.open:
		c.released.Store(true)
	}
	return c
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

// Requests above largeRequest count against the decode budget. Requests of up to waitingFactor
// times the budget may wait for it, each for maxBudgetWait.
const (
	largeRequest  = 64 << 10
	waitingFactor = 4
	maxBudgetWait = 10 * time.Second
)

// budget bounds the size of the large requests that are decoded and handled at the same time.
// Decoding takes several times their size, and when a node dies, hundreds of proxies send all their
// names and versions to another one.
type budget struct {
	size    int64
	slots   *semaphore.Weighted
	waiting atomic.Int64 // bytes
}

func newBudget(size int) *budget {
	return &budget{size: int64(size), slots: semaphore.NewWeighted(int64(size))}
}

// acquire reserves part of the budget, and waits if necessary. A request that is larger than the
// budget is handled alone. The caller releases the bytes.
func (b *budget) acquire(ctx context.Context, bytes int64) error {
	if b.slots.TryAcquire(bytes) {
		return nil
	}
	defer b.waiting.Add(-bytes)
	if b.waiting.Add(bytes) > waitingFactor*b.size {
		return b.exhausted()
	}
	ctx, cancel := context.WithTimeout(ctx, maxBudgetWait)
	defer cancel()
	if b.slots.Acquire(ctx, bytes) != nil {
		return b.exhausted()
	}
	return nil
}

func (b *budget) exhausted() error {
	return status.Errorf(codes.ResourceExhausted,
		"too many large requests are in progress: this control plane node accepts at most %d bytes of large requests "+
			"(over %d bytes each) at a time; retry later", b.size, int(largeRequest))
}

// receive receives and decodes the next request of a stream.
func (s *Server) receive(rpc grpc.ServerStream, in *inbox) error {
	if err := s.receiveRaw(rpc, in); err != nil {
		return err
	}
	if err := s.reserve(rpc.Context(), in.request); err != nil {
		return err
	}
	return in.request.decodeRaw()
}

// maxArrival is how long a large request may take to arrive after it has begun.
const maxArrival = 30 * time.Second

// messageReader has methods of gRPC's server streams that are not in their public interface.
type messageReader interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// receiveRaw is like rpc.RecvMsg, but learns the size of a request before it reads the rest. gRPC
// holds what has arrived of it, and an idle stream may take any time to send its next request. So
// a large request that has begun must arrive in time.
func (s *Server) receiveRaw(rpc grpc.ServerStream, in *inbox) error {
	if in.from == nil {
		return rpc.RecvMsg(in)
	}
	if in.from.ReadMessageHeader(in.header[:]) != nil {
		return rpc.RecvMsg(in) // returns the same error as a status
	}
	size := int64(binary.BigEndian.Uint32(in.header[1:]))
	switch {
	case in.header[0] != 0:
		return status.Error(codes.Unimplemented, "compressed requests are not supported")
	case size > int64(s.config.MaxRecvMsgSize):
		return status.Errorf(codes.ResourceExhausted, "the request size of %d bytes exceeds the limit of %d bytes", size, s.config.MaxRecvMsgSize)
	case size > largeRequest:
		late := time.AfterFunc(maxArrival, func() {
			endRPC(rpc, status.Errorf(codes.DeadlineExceeded, "the request was not received completely within %v", maxArrival))
		})
		defer late.Stop()
	}
	raw, err := in.from.Read(int(size))
	if err != nil {
		return rpc.RecvMsg(in)
	}
	defer raw.Free()
	return codec{}.Unmarshal(raw, in)
}

// reserve waits for room in the budget if the request is large. inbox.release frees it.
func (s *Server) reserve(ctx context.Context, r *incoming) error {
	if r.raw.Len() <= largeRequest {
		return nil
	}
	bytes := min(int64(r.raw.Len()), s.budget.size)
	if err := s.budget.acquire(ctx, bytes); err != nil {
		return err
	}
	r.reserved = bytes
	return nil
}

// decodeRaw decodes a request that the codec left undecoded.
func (r *incoming) decodeRaw() error {
	if raw := r.raw; raw != nil {
		r.raw = nil
		r.parse(raw)
		raw.Free()
	}
	return r.err
}
