// Package access manages who may use the API: role bindings, API tokens and revocations. Callers
// cannot grant a role that they do not have themselves. Package authn verifies the tokens.
package access

import (
	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/rest"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	// Tokens is nil if authentication is disabled, or if a custom authenticator replaces it.
	Tokens *authn.Authenticator
	// Grafana and TrustDomain are the settings in api.Config, which whoami returns.
	Grafana, TrustDomain string
}

// Service serves role bindings, tokens and revocations.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
