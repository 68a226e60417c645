package cluster

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/transport"
)

// simRPC is the connection of one node to another over a simNet. It calls the other
// node's RPC server without gRPC.
type simRPC struct {
	x       *simNode
	resolve func() (target string, addresses []string)
	done    chan struct{}
	once    sync.Once
	sent    atomic.Uint64 // bytes
}

// acked replaces the kernel's counter for the forwarder.
func (c *simRPC) acked() uint64 { return c.sent.Load() }

var _ rpcConn = (*simRPC)(nil)

// simKeepalive is the time after which gRPC closes a silent connection.
const simKeepalive = 13 * time.Second

// Invoke implements grpc.ClientConnInterface.
func (c *simRPC) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	n := c.x.sim.net
	target, addresses := c.resolve()
	host, _, _ := strings.Cut(strings.Join(addresses, ":"), ":") // a simulated node does not move
	l := simLink{c.x.host.id, host}
	switch cut := n.cut(l) || n.cut(simLink{l.to, l.from}); {
	case host == "":
		return unavailable(ctx, n, "no address is known")
	case cut && n.often(500): // there is no connection yet
		return unavailable(ctx, n, "cannot connect")
	case n.at(host) == nil:
		return unavailable(ctx, n, errSimRefused.Error())
	}
	if sent, ok := ctx.Value(sentKey{}).(*atomic.Bool); ok {
		sent.Store(true)
	}
	answer := make(chan error, 1)
	got := proto.Clone(reply.(proto.Message))
	request := proto.Clone(args.(proto.Message))
	n.wg.Go(func() { c.carry(ctx, l, target, method, request, got, answer) })
	select {
	case err := <-answer:
		if err == nil {
			proto.Merge(reply.(proto.Message), got)
		}
		return err
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-c.done:
		return status.Error(codes.Canceled, "the connection is closing")
	}
}

// unavailable is the error of a caller that cannot connect.
func unavailable(ctx context.Context, n *simNet, why string) error {
	select {
	case <-time.After(n.upTo(500 * time.Millisecond)):
		return status.Error(codes.Unavailable, why)
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// carry carries a request to the target and the answer back. The sender of a lost message
// learns of it after a while.
func (c *simRPC) carry(ctx context.Context, l simLink, target, method string, args, got proto.Message, answer chan<- error) {
	n := c.x.sim.net
	if c.x.crashed() {
		return
	}
	sent := n.transmit(l, proto.Size(args), func(bytes int) {
		if !n.cut(l) {
			c.sent.Add(uint64(bytes))
		}
	})
	if sent && n.travel(l) {
		back := simLink{l.to, l.from}
		err, ok := c.serve(ctx, l, target, method, args, got)
		if ok && n.transmit(back, proto.Size(got), func(int) {}) && n.travel(back) {
			answer <- err
			return
		}
	}
	n.trace.note(l.from, "lost: %s to %s", path.Base(method), l.to)
	after := simKeepalive
	if n.often(500) {
		after = n.upTo(500 * time.Millisecond)
	}
	if n.pause(after) {
		answer <- status.Error(codes.Unavailable, errSimReset.Error())
	}
}

// serve calls the other node. It reports false if that crashes first.
func (c *simRPC) serve(caller context.Context, l simLink, target, method string, args, got proto.Message) (error, bool) { //nolint:revive // the error is the answer
	x := c.x.sim.net.at(l.to)
	if x == nil || c.x.abandoned() {
		return status.Error(codes.Unavailable, errSimRefused.Error()), true
	}
	self := c.x.node.Welcome()
	hello := &clusterpb.Hello{Kind: clusterpb.Hello_RPC, ClusterId: self.ClusterId, Source: self.ServerId, Target: target, Recoveries: self.Recoveries}
	if refusal := x.node.Admit(hello); refusal != "" {
		return status.Error(codes.Unavailable, refusal), true
	}
	if reason := c.x.node.Believe(x.node.Welcome()); reason != "" && target != "" {
		return status.Error(codes.Unavailable, reason), true
	}
	// The target learns that the caller has given up or stopped, unless the link is cut.
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	defer cancel()
	if deadline, ok := caller.Deadline(); ok {
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	defer context.AfterFunc(caller, func() {
		if !c.x.sim.net.cut(l) {
			cancel()
		}
	})()
	defer context.AfterFunc(x.ctx, cancel)()
	out, err := handle(peer.NewContext(ctx, &peer.Peer{AuthInfo: transport.Caller{Hello: hello}}), x.node, method, args)
	if err == nil {
		proto.Merge(got, out)
	}
	return err, !x.crashed()
}

// handle calls the method as gRPC would.
func handle(ctx context.Context, n *Node, method string, args proto.Message) (proto.Message, error) {
	for _, m := range clusterpb.Peer_ServiceDesc.Methods {
		if m.MethodName != path.Base(method) {
			continue
		}
		out, err := m.Handler(&server{n: n}, ctx, func(in any) error {
			proto.Merge(in.(proto.Message), args)
			return nil
		}, authorizeUnary)
		if err != nil {
			return nil, err //nolint:wrapcheck // the handler's own
		}
		return out.(proto.Message), nil
	}
	return nil, fmt.Errorf("no method %s", method)
}

// NewStream implements grpc.ClientConnInterface. Backups are not simulated.
func (c *simRPC) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// Close implements rpcConn.
func (c *simRPC) Close() error {
	c.once.Do(func() { close(c.done) })
	return nil
}
