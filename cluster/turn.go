package cluster

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/fleetturn"
	"github.com/org/envoy-control-plane/internal/wait"
)

// maxTurn is how long the leader lets a node keep a fleet's turn. A node that hangs delays the writers on
// other nodes by that much.
const maxTurn = 4 * fleetturn.Slice

// TakeTurn is a [fleetturn.Source]. The turn includes a read index, so it costs no extra round trip.
func (n *Node) TakeTurn(ctx context.Context, fleet fleetturn.Fleet) fleetturn.Turn {
	leader := n.leaderServer()
	if leader == "" || n.Unconfirmed() {
		return fleetturn.Turn{End: func() {}}
	}
	// The turn outlives this call, and may pass to the next request.
	held, end := context.WithCancel(context.WithoutCancel(ctx))
	others := len(n.serverIDs(n.rt.Load())) - 1
	waiting, stopWaiting := context.WithTimeout(ctx, time.Duration(others)*maxTurn+fleetturn.Slice)
	defer stopWaiting()
	defer context.AfterFunc(waiting, end)()
	defer time.AfterFunc(slowRead, func() { n.awaitLeaderChange(waiting, leader, stopWaiting) }).Stop()

	index, err := n.askForTurn(held, leader, fleet)
	if err == nil {
		// A node that is slow to apply entries must not spend the others' time on that.
		catchingUp, cancel := context.WithTimeout(ctx, fleetturn.Slice)
		defer cancel()
		_, err = n.machine.wait(catchingUp, index)
	}
	if err != nil {
		end()
		n.log.Debug("writing without the fleet's turn", "tenant", fleet.Tenant, "fleet", fleet.Name, "error", err)
	}
	return fleetturn.Turn{Index: index, End: end}
}

// awaitLeaderChange calls abandon as soon as this node no longer follows a leader.
func (n *Node) awaitLeaderChange(ctx context.Context, leader string, abandon func()) {
	for pause(ctx, 20*time.Millisecond) {
		if n.leaderServer() != leader {
			abandon()
			return
		}
	}
}

// askForTurn waits for a turn that ends with ctx, and returns its read index.
func (n *Node) askForTurn(ctx context.Context, leader string, fleet fleetturn.Fleet) (uint64, error) {
	if leader == n.ident.ServerID() {
		return n.grantTurn(ctx, fleet)
	}
	rt := n.rt.Load()
	if rt == nil {
		return 0, errNoLeader
	}
	client, err := rt.peers.clientOf(leader)
	if err != nil {
		return 0, err
	}
	stream, err := client.Turn(ctx, &clusterpb.TurnRequest{Tenant: fleet.Tenant, Fleet: fleet.Name})
	if err != nil {
		return 0, fmt.Errorf("ask the leader: %w", err)
	}
	reply, err := stream.Recv()
	if err != nil {
		return 0, fmt.Errorf("wait for the leader: %w", err)
	}
	return reply.GetIndex(), nil
}

// grantTurn is the leader's side of askForTurn. After an error, the caller must end ctx.
func (n *Node) grantTurn(ctx context.Context, fleet fleetturn.Fleet) (uint64, error) {
	rt := n.rt.Load()
	if rt == nil {
		return 0, errNotLeader
	}
	turn, err := n.turns.Take(ctx, fleet)
	if err != nil {
		return 0, err
	}
	held, cancel := context.WithTimeout(ctx, maxTurn)
	context.AfterFunc(held, func() {
		cancel()
		turn.End()
	})
	return rt.reader.read(held)
}

// Turn implements clusterpb.PeerServer.
func (s *server) Turn(req *clusterpb.TurnRequest, stream grpc.ServerStreamingServer[clusterpb.TurnReply]) error {
	ctx := stream.Context()
	index, err := s.n.grantTurn(ctx, fleetturn.Fleet{Tenant: req.GetTenant(), Name: req.GetFleet()})
	if err != nil {
		return err
	}
	if err := stream.Send(&clusterpb.TurnReply{Index: index}); err != nil {
		return err
	}
	wait.Sleep(ctx, maxTurn) // returning would end the turn
	return nil
}
