package rest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
)

const (
	// GatherTimeout is the timeout of one query to all nodes.
	GatherTimeout = 5 * time.Second
	// MaxPeerWait is the total time that a list, or a status without wait, waits for another node.
	// Slower nodes are listed as missing, and the status is not converged.
	MaxPeerWait = time.Second
)

// IsPartial reports whether MaxPeerWait has cut a node off. Unlike one that refuses connections, it may be
// merely slow and still have proxies, so the read must not conclude anything from their absence.
func IsPartial(ctx context.Context, missingNodes int) bool {
	return missingNodes > 0 && peerwait.From(ctx).Exhausted()
}

// Gather sends a query to all nodes, and waits for at most [GatherTimeout].
func (n *Node) Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, GatherTimeout)
	defer cancel()
	return n.Cluster.Gather(ctx, q)
}

// MissingNodes describes the nodes that failed a query, and any others, once each.
func MissingNodes(failed map[string]error, others ...string) []wire.MissingNode {
	nodes := append(slices.Collect(maps.Keys(failed)), others...)
	slices.Sort(nodes)
	var out []wire.MissingNode
	for _, node := range slices.Compact(nodes) {
		reason := "it does not answer"
		if isUnknownQuery(failed[node]) {
			reason = "it runs an older version, which cannot report this; finish the upgrade"
		}
		out = append(out, wire.MissingNode{Node: node, Reason: reason})
	}
	return out
}

// isUnknownQuery reports whether a node is too old for a query. Released nodes have no code for that
// case, so only the message identifies it.
func isUnknownQuery(err error) bool {
	refusal, ok := errors.AsType[*fsm.Error](err)
	return ok && refusal.Code == fsm.CodeInvalid && refusal.Detail == "unknown query"
}
