package api

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
)

const (
	// maxGather is the timeout of one query to all nodes.
	maxGather = 5 * time.Second
	// maxPeerWait is the total time that a list, or a status without wait, waits for another node.
	// Slower nodes are listed as missing, and the status is not converged.
	maxPeerWait = time.Second
	// peerSilence is how long a check of all tenants waits for a node that responds to none of its
	// queries. It spans two, so that one slow query does not lose the node for the other tenants.
	peerSilence = 2 * trafficTimeout
)

// limitPeerWait applies maxPeerWait to lists and statuses, so that a hung node cannot stall them. Waits,
// writes and the reads of one object, which clients poll, need complete data more than a quick response.
func (c *call) limitPeerWait() {
	isList := strings.HasPrefix(c.route.Operation, "list")
	isStatus := slices.Contains([]string{"getFleetStatus", "getRollout", "getStatus"}, c.route.Operation)
	if (isList || isStatus) && !c.waits {
		c.ctx = peerwait.With(c.ctx, maxPeerWait)
	}
}

// isPartial reports whether maxPeerWait has cut a node off. Unlike one that refuses connections, it may be
// merely slow and still have proxies, so the read must not conclude anything from their absence.
func isPartial(ctx context.Context, missingNodes int) bool {
	return missingNodes > 0 && peerwait.From(ctx).Exhausted()
}

// gather asks all nodes, for a bounded time.
func (s *Server) gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, maxGather)
	defer cancel()
	return s.deps.Cluster.Gather(ctx, q)
}

// missing describes the nodes that failed a query, and any others, once each.
func missing(failed map[string]error, others ...string) []wire.MissingNode {
	nodes := append(slices.Collect(maps.Keys(failed)), others...)
	slices.Sort(nodes)
	var out []wire.MissingNode
	for _, node := range slices.Compact(nodes) {
		out = append(out, wire.MissingNode{Node: node, Reason: "it does not answer"})
	}
	return out
}
