package admin

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

func (s *Service) getClusterKeys(c *rest.Call, st *fsm.State) (any, error) {
	if s.deps.Keys == nil {
		return wire.ClusterKeys{Keys: []wire.ClusterKey{}}, nil
	}
	ctx, cancel := context.WithTimeout(c.Ctx, rest.GatherTimeout)
	defer cancel()
	return s.deps.Keys(ctx, st), nil
}
