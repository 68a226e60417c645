// Package fleets manages tenants and fleets, and reads their configuration: revisions with their
// resources and documents, the differences between them, rollouts, and the explanation of a request.
// Package changes has the writes that create revisions.
package fleets

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline     *pipeline.Service
	Proxies      *proxies.Service
	Traffic      *livetraffic.Service
	Resources    rest.Resources
	Translations *translation.Cache
	// Archive is nil without a database.
	Archive Archive
}

// Archive is the part of api.Archive that has the revisions which the state no longer holds.
type Archive interface {
	Revision(ctx context.Context, tenant, fleet string, n uint64) (*fsm.Revision, error)
}

// Service serves tenants, fleets, revisions and rollouts.
type Service struct {
	node *rest.Node
	deps Deps
	// steps counts the proxies of a rollout's step once for concurrent requests.
	steps *rest.Coalescer[proxies.Target, wire.RolloutStep]
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps, steps: rest.NewCoalescer[proxies.Target, wire.RolloutStep]()}
}
