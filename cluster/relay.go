package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
)

// A node whose link to a peer is cut sends its queries through the leader. Otherwise, a change that
// the leader has delivered to all nodes would look unconfirmed there.

// slowQuery is how long a node waits for a response before it checks its link to the peer.
const slowQuery = 500 * time.Millisecond

// errNotRelayed means that there is no leader to ask, that it cannot reach the peer either, or that
// it is too old to try.
var errNotRelayed = status.Error(codes.Unavailable, "the query cannot be passed through the leader")

// ask sends a query to another server. It tries the second route only if the first one is
// unavailable, so a server that is merely slow gets the query once.
func (n *Node) ask(ctx context.Context, rt *runtime, serverID string, req *clusterpb.QueryRequest) (*clusterpb.QueryReply, error) {
	ctx, end := peerwait.Begin(ctx, serverID)
	defer end()
	first, second := n.askDirectly, n.askThroughLeader
	if rt.reach.failing(serverID) { // a direct query may hang for all of its time
		first, second = second, first
	}
	reply, err := first(ctx, rt, serverID, req)
	if status.Code(err) == codes.Unavailable {
		firstErr := err
		reply, err = second(ctx, rt, serverID, req)
		if errors.Is(err, errNotRelayed) {
			err = firstErr // it has the details
		}
	}
	if err != nil {
		return nil, fmt.Errorf("query %s: %w", nodeOf(serverID), err)
	}
	return reply, nil
}

func (n *Node) askDirectly(ctx context.Context, rt *runtime, serverID string, req *clusterpb.QueryRequest) (*clusterpb.QueryReply, error) {
	client, err := rt.peers.clientOf(serverID)
	if err != nil {
		return nil, err
	}
	defer time.AfterFunc(slowQuery, func() { rt.reach.doubt(serverID) }).Stop()
	reply, err := client.Query(ctx, req)
	if status.Code(err) == codes.Unavailable {
		rt.reach.doubt(serverID)
	}
	return reply, err
}

func (n *Node) askThroughLeader(ctx context.Context, rt *runtime, serverID string, req *clusterpb.QueryRequest) (*clusterpb.QueryReply, error) {
	leader := n.leaderServer()
	isThirdNode := leader != "" && leader != serverID && leader != n.ident.ServerID()
	if !isThirdNode || rt.reach.failing(leader) {
		return nil, errNotRelayed
	}
	client, err := rt.peers.clientOf(leader)
	if err != nil {
		return nil, err
	}
	reply, err := client.Query(ctx, &clusterpb.QueryRequest{Relay: req, RelayTo: serverID})
	if err != nil {
		return nil, err
	}
	if reply.Relayed == nil {
		return nil, errNotRelayed
	}
	return reply.Relayed, nil
}

// relay passes a query on to a member, and returns nil if that does not respond. A query takes at
// most one such hop. A server that has missed the leader's last probe is not asked, so that a dead
// node costs the caller no more time than without a relay.
func (n *Node) relay(ctx context.Context, serverID string, req *clusterpb.QueryRequest) *clusterpb.QueryReply {
	rt := n.rt.Load()
	if rt == nil || req.GetRelay() != nil || !n.isMember(serverID) {
		return nil
	}
	if round := n.membership.latest.Load(); round != nil && round.term == n.Term() && round.infos[serverID] == nil {
		return nil
	}
	reply, err := n.askDirectly(ctx, rt, serverID, req)
	if err != nil {
		return nil
	}
	return reply
}
