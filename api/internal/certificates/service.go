// Package certificates manages issuers and the certificates that the leader orders from them, and
// lists everything that expires. It orders no certificates itself; cluster/certificates does.
package certificates

import (
	"context"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline *pipeline.Service
	Secrets  *secrets.Service
	Agents   *agents.Service
	// Sealer is nil without a secrets key.
	Sealer seal.Sealer
	// Directories are the URLs of the ACME directories that issuers may use.
	Directories []string
	// RegisterAccount and CloseAccount are the functions in api.Deps. Both may be nil.
	RegisterAccount func(ctx context.Context, issuer *fsmpb.Issuer, account *fsmpb.Account) error
	CloseAccount    func(ctx context.Context, issuer *fsmpb.IssuerSpec, old *fsmpb.Account) error
}

// Service serves issuers, managed certificates and expiries.
type Service struct {
	node *rest.Node
	deps Deps
	// bundles caches the results of bundleValidities, by the hash of the document.
	bundles *lru.Cache[string, *fsmpb.Certificate]
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	bundles, _ := lru.New[string, *fsmpb.Certificate](maxCachedBundles) // fails only for a size that is not positive
	return &Service{node: node, deps: deps, bundles: bundles}
}
