// Package changes serves the writes that create a revision of a fleet: change sets, bundles,
// rollbacks, reverts and the commands that control a rollout. A handler builds the command, submits
// it to package pipeline, and describes the result. Warnings about valid but suspicious
// configuration come from package lint.
package changes

import (
	"github.com/org/envoy-control-plane/api/internal/fleets"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/internal/translation"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline     *pipeline.Service
	Fleets       *fleets.Service
	Secrets      *secrets.Service
	Resources    rest.Resources
	Translations *translation.Cache
	// Sealer is nil without a secrets key.
	Sealer seal.Sealer
	// Archive is nil without a database.
	Archive fleets.Archive
}

// Service serves the writes of a fleet's configuration.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
