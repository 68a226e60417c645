package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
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
)

// limitPeerWait applies maxPeerWait to every read that does not ask to wait, so that a hung node cannot
// stall the others. Waits and writes need complete data more than a quick response.
func (c *call) limitPeerWait() {
	if c.route.Method == http.MethodGet && !c.waits {
		c.ctx = peerwait.With(c.ctx, maxPeerWait)
	}
}

// isPartial reports whether a read with maxPeerWait lacks some nodes. They may be merely slow and still
// have proxies, so the read must not conclude anything from what the other nodes do not report.
func isPartial(ctx context.Context, missingNodes int) bool {
	return missingNodes > 0 && peerwait.From(ctx) != nil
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
