// Package sitehealth shows the sites and stream routes of a fleet with their health, and probes them.
// The leader judges all sites periodically and publishes the results. Any node continues from those
// if they are outdated, so the reads also work without a quorum. Package sitelist has the rules.
package sitehealth

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/fleets"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/internal/probe"
)

// Deps are the dependencies of a [Service].
type Deps struct {
	Fleets     *fleets.Service
	Secrets    *secrets.Service
	Traffic    *livetraffic.Service
	SiteLists  *sitelist.Cache
	Judgements *sitelist.Board
	// Probes is nil if no site is probed.
	Probes probe.Sender
}

// Service serves the health of sites.
type Service struct {
	node         *rest.Node
	deps         Deps
	failingSites *failingSites
}

// New returns a Service.
func New(node *rest.Node, deps Deps) *Service {
	return &Service{node: node, deps: deps, failingSites: newFailingSites()}
}

// Collectors returns the metrics that [Service.WatchSites] keeps current.
func (s *Service) Collectors() []prometheus.Collector { return []prometheus.Collector{s.failingSites} }
