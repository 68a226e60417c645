package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/peerwait"
)

func getClusterKeys(s *Server, c *call, st *fsm.State) (any, error) {
	if s.deps.Keys == nil {
		return wire.ClusterKeys{Keys: []wire.ClusterKey{}}, nil
	}
	// This status decides whether a key rotation may take its next step.
	ctx, cancel := context.WithTimeout(peerwait.Without(c.ctx), maxGather)
	defer cancel()
	return s.deps.Keys(ctx, st), nil
}
