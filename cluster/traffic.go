package cluster

import (
	"context"
	"errors"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// GatherTraffic is like Gather, for a query about live traffic. The error of a node that is too old
// for such queries matches errors.ErrUnsupported.
func (n *Node) GatherTraffic(ctx context.Context, q *trafficpb.Query) (answers []*trafficpb.Answer, failed map[string]error) {
	return gather(n, func(rt *runtime, serverID string) (*trafficpb.Answer, error) {
		return n.queryTraffic(ctx, rt, serverID, q)
	})
}

func (n *Node) queryTraffic(ctx context.Context, rt *runtime, serverID string, q *trafficpb.Query) (*trafficpb.Answer, error) {
	if serverID == n.ident.ServerID() {
		return n.answerTraffic(q), nil
	}
	reply, err := n.ask(ctx, rt, serverID, &clusterpb.QueryRequest{Traffic: q})
	if err != nil {
		return nil, err
	}
	if reply.Traffic != nil && q.GetRequests() != nil && reply.Traffic.GetRequests() == nil {
		return nil, errors.ErrUnsupported // the node ignored a field that it does not know
	}
	if reply.Traffic != nil {
		return reply.Traffic, nil
	}
	if err := errorOf(reply.Outcome); err != nil && reply.Outcome.GetCode() != string(fsm.CodeInvalid) {
		return nil, err
	}
	return nil, errors.ErrUnsupported // an older node sees an empty query
}

func (n *Node) answerTraffic(q *trafficpb.Query) *trafficpb.Answer {
	if n.deps.Traffic == nil {
		return &trafficpb.Answer{}
	}
	return n.deps.Traffic(q)
}
