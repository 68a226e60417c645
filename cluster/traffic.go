package cluster

import (
	"context"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// GatherTraffic is like Gather, for a query about live traffic.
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
	return reply.GetTraffic(), errorOf(reply.GetOutcome())
}

func (n *Node) answerTraffic(q *trafficpb.Query) *trafficpb.Answer {
	if n.deps.Traffic == nil {
		return &trafficpb.Answer{}
	}
	return n.deps.Traffic(q)
}
