// Package livetraffic serves a fleet's live traffic and its request log. Both exist only in the memory
// of the nodes that the proxies report to, so every read asks all nodes, and names those that do not
// respond. The results of probes reach the other nodes through the same query.
package livetraffic

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	// Judgements records the results of probes.
	Judgements *sitelist.Board
	// Traffic and TrafficRows are the functions in api.Deps. Both may be nil.
	Traffic     func(context.Context, *trafficpb.Query) ([]*trafficpb.Answer, map[string]error)
	TrafficRows func(tenant string, fleets []string) int
}

// Service serves live traffic and the request log.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
