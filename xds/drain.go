package xds

import (
	"cmp"
	"context"
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// drainStep is the time between two steps of a drain.
	drainStep = 20 * time.Millisecond
	// maxReturnWait is how long a drain waits for its proxies to appear on other nodes. After that
	// they are reported as disconnected.
	maxReturnWait = time.Second
	// maxReportWait bounds the wait for the last reports. When the whole cluster stops, nobody
	// takes them; the node then corrects the state at its next start.
	maxReportWait = 3 * time.Second
)

// Drain refuses new streams and ends the open ones in small steps, so that their proxies do not
// reach the other nodes all at once. It returns when their ends are reported or the context ends.
func (s *Server) Drain(ctx context.Context) {
	s.draining.Store(true)
	s.closeLeaving()
	s.reporter.reportAllDeferred() // proxies that disconnected before the drain
	within, longest := s.config.DrainTime, 2*s.config.DrainTime
	if deadline, ok := ctx.Deadline(); ok {
		within, longest = min(within, time.Until(deadline)/2), min(longest, time.Until(deadline)*3/4)
	}
	if !s.handOver(ctx, within, longest) {
		return
	}
	waitUntil := func(bound time.Duration, done func() bool) {
		for end := time.Now().Add(bound); time.Now().Before(end) && !done() && wait.Sleep(ctx, drainStep); {
		}
	}
	waitUntil(maxReturnWait, func() bool { return !s.reporter.hasDeferred() })
	s.reporter.reportAllDeferred()
	waitUntil(maxReportWait, s.reporter.idle)
}

// handOver ends all streams in small steps within a time. While the other nodes are congested, it
// slows down to the pace that takes longest. It reports whether it has ended all streams; it stops
// early if the server no longer drains.
func (s *Server) handOver(ctx context.Context, within, longest time.Duration) bool {
	began := time.Now()
	s.endMetricStreams()
	steps := max(1, int(within/drainStep))
	perStep := s.Streams()/steps + 1
	var progress time.Duration
	for last, done := began, 0; s.draining.Load(); {
		// On an overloaded node, steps are late. They must catch up, or the shutdown would time out.
		elapsed := time.Since(last)
		last = last.Add(elapsed)
		if longest > within && s.deps.Loads != nil && slices.ContainsFunc(s.deps.Loads(), Load.congested) {
			elapsed = time.Duration(float64(elapsed) * float64(within) / float64(longest))
		}
		progress += elapsed
		due := 1 + int(progress/drainStep)
		open := s.tracked()
		if len(open) == 0 {
			return true
		}
		peers := map[string]struct{}{}
		for _, st := range open[:min((due-done)*perStep, len(open))] {
			st.end(errDraining())
			peers[st.peer] = struct{}{}
		}
		done = due
		s.conns.closeSoon(peers)
		if !wait.Sleep(ctx, drainStep) {
			return false
		}
	}
	return false
}

// SetDraining starts or stops draining. A server that drains refuses new streams and ends the open
// ones evenly within a time (0: DrainTime), so that their proxies connect to other nodes.
func (s *Server) SetDraining(on bool, within time.Duration) {
	s.draining.Store(on)
	if !on {
		return
	}
	select {
	case s.drainRequests <- cmp.Or(within, s.config.DrainTime):
	default: // a drain is requested already
	}
}

// drainOnRequest drains when SetDraining asks for it, until the context ends.
func (s *Server) drainOnRequest(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case within := <-s.drainRequests:
			if s.handOver(ctx, within, within) {
				s.log.Info("drain finished: all streams have ended")
			}
		}
	}
}

// Draining reports whether the server drains.
func (s *Server) Draining() bool { return s.draining.Load() }

func (s *Server) tracked() []*stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.open))
}

// statusWriter is a method of gRPC's server streams that is not in their public interface. A handler
// usually ends its stream by returning, but ours waits in gRPC for the next request. A second goroutine
// that reads would free it, but is too expensive for each of thousands of streams. If gRPC no longer has
// the method, TestDrain fails; streams still end, with a less helpful status.
type statusWriter interface{ WriteStatus(*status.Status) error }

// end ends the stream from another goroutine. Its handler, which waits for a request, returns when
// gRPC has closed the stream.
func (st *stream) end(err error) {
	st.mu.Lock()
	st.closed, st.reason = true, err
	st.mu.Unlock()
	endRPC(st.rpc, err)
}

func endRPC(rpc grpc.ServerStream, err error) {
	if t, ok := grpc.ServerTransportStreamFromContext(rpc.Context()).(statusWriter); ok {
		_ = t.WriteStatus(status.Convert(err)) // fails only if the stream has already ended
		return
	}
	// A message that cannot be encoded also ends the stream, but with a less helpful status.
	_ = rpc.SendMsg(unsendable{err})
}

// unsendable is a message that cannot be encoded.
type unsendable struct{ error }

// closeAfter is how long a connection stays open after its streams were moved. That is enough to
// send their status, and less than proxies wait before they reconnect.
const closeAfter = 20 * time.Millisecond

// conns finds open connections by the address of the peer, to close them. gRPC keeps a connection
// open when its streams have ended, and a proxy that reaches all nodes through one address would
// use it again. gRPC itself can only close all connections, not one. Connections are passed to gRPC
// unwrapped, because it pools buffers only for plain TCP. The references are weak, since nothing tells
// when gRPC closes a connection.
type conns struct {
	server *Server
	after  time.Duration
	byPeer sync.Map // address to weak.Pointer[net.TCPConn]
}

// Listener returns a listener for the gRPC server. With it, the server can close the connections of
// moved streams.
func (s *Server) Listener(ln net.Listener) net.Listener { return &connListener{ln, s.conns} }

type connListener struct {
	net.Listener
	conns *conns
}

func (l *connListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if tcp, ok := c.(*net.TCPConn); ok && err == nil {
		peer, p := tcp.RemoteAddr().String(), weak.Make(tcp)
		l.conns.byPeer.Store(peer, p)
		runtime.AddCleanup(tcp, func(peer string) { l.conns.byPeer.CompareAndDelete(peer, p) }, peer)
	}
	return c, err
}

// closeSoon closes the connections of these peers, except those that have other streams.
func (c *conns) closeSoon(peers map[string]struct{}) {
	time.AfterFunc(c.after, func() {
		for _, st := range c.server.tracked() {
			delete(peers, st.peer)
		}
		for peer := range peers {
			v, _ := c.byPeer.Load(peer)
			p, _ := v.(weak.Pointer[net.TCPConn])
			if conn := p.Value(); conn != nil {
				_ = conn.Close() // gRPC notices by itself
			}
		}
	})
}
