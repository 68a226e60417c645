// Package diagnose finds the problems that `ecpctl status` lists. A checkup reads the other subjects
// with the caller's permissions, and changes nothing. The leader also runs one periodically, for the
// metric ecp_problem. Package diagnosis defines the codes.
package diagnose

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/history"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitehealth"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	History      *history.Service
	Proxies      *proxies.Service
	Certificates *certificates.Service
	SiteHealth   *sitehealth.Service
	Translations *translation.Cache
	// PlanRevert fails if a revision cannot be undone alone. It writes nothing.
	PlanRevert func(ctx context.Context, st *fsm.State, tenant, fleet string, revision uint64) (*fsmpb.ChangeFleet, error)
	// Version and Commit identify the node's build.
	Version, Commit string
	// Stale and Diagnose are the functions in api.Deps. Both may be nil.
	Stale    func() bool
	Diagnose func(context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node)
}

// Service serves the list of problems.
type Service struct {
	node     *rest.Node
	deps     Deps
	problems *diagnosis.Reporter

	grpcTargets grpcTargetCache
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps, problems: diagnosis.NewReporter(node.Log)}
}

// Collectors returns the metrics that [Service.WatchProblems] keeps current.
func (s *Service) Collectors() []prometheus.Collector { return []prometheus.Collector{s.problems} }
