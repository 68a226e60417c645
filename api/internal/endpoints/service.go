// Package endpoints manages the endpoints of a tenant's services, their previous versions, and the
// sources that discover them. Endpoints are not part of a revision: a write takes effect immediately,
// in every fleet that uses the service.
package endpoints

import (
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/secrets"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline  *pipeline.Service
	Secrets   *secrets.Service
	Traffic   *livetraffic.Service
	Resources rest.Resources
}

// Service serves endpoints and sources.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
