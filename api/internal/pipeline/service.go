// Package pipeline reviews and proposes writes. It has no routes of its own. Every write of a
// revision, of endpoints or of a secret takes the same steps:
//
//	translate -> simulate -> review -> [probe] -> [prerequisite] -> propose -> review -> [probe]
//
// A handler only builds the command and states the caller's intent in a [Submission]. The safety
// checks compare the states before and after the command, so they do not depend on the route. Only
// those that can refuse a write precede the proposal; see package review.
//
// A change to Gateway API documents is translated on the receiving node; see package translation.
// Apply rejects the command if the fleet has changed in the meantime, and the node then translates it
// again. Likewise, the node repeats a review that has missed a pause or another safeguard of a rollout.
package pipeline

import (
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/fleetturn"
	"github.com/org/envoy-control-plane/internal/probe"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Traffic      *livetraffic.Service
	Resources    rest.Resources
	Translations *translation.Cache
	SiteLists    *sitelist.Cache
	Linter       *lint.Linter
	// Sealer is nil without a secrets key.
	Sealer seal.Sealer
	// Probes is nil if no write is probed.
	Probes probe.Sender
	// Turns is nil if there are no other nodes to consider.
	Turns fleetturn.Source
}

// Service runs the write pipeline.
type Service struct {
	node  *rest.Node
	deps  Deps
	turns fleetturn.Queue
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps, turns: fleetturn.Queue{Source: deps.Turns}}
}
