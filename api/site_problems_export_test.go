package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
)

// SiteReports returns the problems of the default tenant's sites, and those that probes add.
func (s *Server) SiteReports(ctx context.Context) (known, probed sitelist.Report) {
	st := s.deps.Cluster.State()
	return s.siteProblems(ctx, st, "default", nil), s.probeIdleSites(ctx, st, "default", nil)
}
