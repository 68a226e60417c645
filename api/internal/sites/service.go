// Package sites changes the sites of `ecpctl expose`, one at a time or as a set. Package site plans the
// documents. This package submits them as one bundle, and runs the steps for certificates and
// credentials around it. Package sitehealth lists the sites.
package sites

import (
	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/changes"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/internal/translation"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Pipeline     *pipeline.Service
	Changes      *changes.Service
	Secrets      *secrets.Service
	Certificates *certificates.Service
	Translations *translation.Cache
	// Sealer is nil without a secrets key.
	Sealer seal.Sealer
}

// Service serves the writes of sites.
type Service struct {
	node *rest.Node
	deps Deps
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps}
}
