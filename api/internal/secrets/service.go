// Package secrets manages a tenant's secrets and their previous versions. A secret is encrypted before
// it becomes a command, and no response contains its content. Secrets are not part of a revision, so
// no rollout catches a bad one: this package checks them before they are written.
package secrets

import (
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline  *pipeline.Service
	Resources rest.Resources
	// Sealer is nil without a secrets key.
	Sealer seal.Sealer
}

// Service serves secrets.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
