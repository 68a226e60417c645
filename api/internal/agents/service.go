// Package agents manages the machines that run ecp-agent: their join tokens, their enrolment, drains
// and Envoy upgrades. The state holds only the enrolments, so reads ask all nodes for the agents'
// latest reports.
package agents

import (
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	// NewToken returns a join token without its secret. It is nil if enrolment is disabled.
	NewToken func() (agentapi.Token, error)
}

// Service serves join tokens, agents and Envoy upgrades.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
