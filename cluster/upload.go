package cluster

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/cluster/internal/progress"
	"github.com/org/envoy-control-plane/internal/wait"
)

// grpcConn is an RPC connection that knows its current socket.
type grpcConn struct {
	*grpc.ClientConn
	socket atomic.Pointer[net.Conn]
	// dialError is the result of the last attempt to connect, which gRPC passes on only as text.
	dialError atomic.Pointer[error]
}

// acked returns how many bytes the peer has acknowledged on the current socket.
func (c *grpcConn) acked() uint64 {
	if socket := c.socket.Load(); socket != nil {
		return progress.Acked(*socket)
	}
	return 0
}

// acked returns how many bytes a server has acknowledged on its RPC connection, or 0 if that is
// unknown. The count restarts with each new socket.
func (p *peers) acked(serverID string) uint64 {
	p.mu.Lock()
	conn := p.conns[serverID]
	p.mu.Unlock()
	if c, ok := conn.(interface{ acked() uint64 }); ok {
		return c.acked()
	}
	return 0
}

// minUploadBytes is the size from which a request gets more time on a slow link. The progress of a
// smaller one cannot be told from that of the probes on the same connection.
const minUploadBytes = 4 << 10

// upload is a forwarded request on its way to the leader.
type upload struct {
	rt     *runtime
	leader string
	size   uint64
}

func newUpload(rt *runtime, leader string, batch []*proposal) upload {
	u := upload{rt: rt, leader: leader}
	for _, x := range batch {
		u.size += uint64(len(x.body))
	}
	return u
}

// expired waits until the request has timed out, and returns false if ctx ends first.
//
// The request gets forwardLimit after its last progress. Other calls share the connection, so only
// as many acknowledged bytes count as the request has. If the upload was slow, the slow link may be
// the leader's own, so the leader then gets as long again for each copy that it sends.
func (u upload) expired(ctx context.Context) bool {
	if u.size < minUploadBytes {
		return wait.Sleep(ctx, forwardLimit)
	}
	began := time.Now()
	deadline := began.Add(forwardLimit)
	previous := u.rt.peers.acked(u.leader)
	for missing := u.size; missing > 0 && time.Now().Before(deadline); {
		if !wait.Sleep(ctx, progress.CheckEvery) {
			return false
		}
		count := u.rt.peers.acked(u.leader)
		if count < previous { // a new socket
			previous = 0
		}
		if count > previous {
			missing -= min(missing, count-previous)
			deadline = time.Now().Add(forwardLimit)
		}
		if missing == 0 {
			took := time.Since(began) - progress.CheckEvery
			followers := len(u.rt.servers()) - 1
			deadline = deadline.Add(took * time.Duration(followers))
		}
		previous = count
	}
	return wait.Sleep(ctx, time.Until(deadline))
}
