// Package proxies serves proxies, their rejections and a fleet's status. The state has a record of
// each proxy, but what a proxy has acknowledged is not replicated, so reads ask all nodes.
package proxies

import (
	"time"

	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/orphan"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Agents       *agents.Service
	Resources    rest.Resources
	Translations *translation.Cache
	SiteLists    *sitelist.Cache
	Linter       *lint.Linter
	// DefaultPoll is the polling interval of requests that wait.
	DefaultPoll time.Duration
	// Downtime is the last one of this node.
	Downtime orphan.Downtime
}

// Service serves proxies and a fleet's status.
type Service struct {
	node *rest.Node
	deps Deps

	// These ask the nodes once for concurrent requests that want the same.
	statuses *rest.Coalescer[Target, wire.FleetStatus]
	censuses *rest.Coalescer[string, census]
	progress *rest.Coalescer[Target, bool]
	lacking  *rest.Coalescer[Target, []wire.MissingSecret]
	rejected *rest.Coalescer[Target, *wire.Dependents]
	unused   *rest.Coalescer[UnusedQuery, []wire.UnusedResource]
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{
		node:     node,
		deps:     deps,
		statuses: rest.NewCoalescer[Target, wire.FleetStatus](),
		censuses: rest.NewCoalescer[string, census](),
		progress: rest.NewCoalescer[Target, bool](),
		lacking:  rest.NewCoalescer[Target, []wire.MissingSecret](),
		rejected: rest.NewCoalescer[Target, *wire.Dependents](),
		unused:   rest.NewCoalescer[UnusedQuery, []wire.UnusedResource](),
	}
}
