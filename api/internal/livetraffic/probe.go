package livetraffic

import (
	"context"
	"log/slog"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// LogProbe logs who has probed which backends. It is the only record of a probe whose write is
// refused.
func (s *Service) LogProbe(c *rest.Call, fleet string, plan *preflight.Plan) {
	s.node.Log.LogAttrs(c.Ctx, slog.LevelInfo, "probing backends",
		slog.String("tenant", c.Param("tenant")), slog.String("fleet", fleet), slog.Any("targets", plan.Targets()),
		slog.String("by", c.Principal.Shown()), slog.String("address", c.Address), slog.String("request_id", c.ID))
}

// shareProbeTimeout limits the time for which a hung node delays the response after a failed probe.
const shareProbeTimeout = time.Second

// ShareProbe tells all nodes, and so the leader, about backends that a probe has found dead or repaired.
func (s *Service) ShareProbe(ctx context.Context, tenant, fleet string, probed []preflight.ProbedBackend) {
	now := time.Now()
	news := s.deps.Judgements.PutProbed(tenant, fleet, sitelist.EncodeProbed(probed, now), now)
	if len(news) == 0 {
		return
	}
	// The probe may have used up the request's time.
	ctx, cancel := context.WithTimeout(peerwait.Without(context.WithoutCancel(ctx)), shareProbeTimeout)
	defer cancel()
	s.Gather(ctx, &trafficpb.Query{Tenant: tenant, Fleets: []string{fleet}, Probed: news})
}
