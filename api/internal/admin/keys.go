package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

func getClusterKeys(s *Server, c *call, st *fsm.State) (any, error) {
	if s.deps.Keys == nil {
		return wire.ClusterKeys{Keys: []wire.ClusterKey{}}, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, maxGather)
	defer cancel()
	return s.deps.Keys(ctx, st), nil
}
