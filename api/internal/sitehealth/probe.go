package api

import (
	"context"
	"errors"
	"log/slog"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
)

// probeSite probes a site's present backends. It writes nothing, but needs the operator role, because
// its requests bypass logins and allow lists.
func (s *Server) probeSite(c *call) (*answer, error) {
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return nil, err
	}
	c.reflect(st)
	if _, err := tenantOf(c, st); err != nil {
		return nil, err
	}
	tenant, fleet, host := c.param("tenant"), c.param("fleet"), names.Site(c.param("host"))
	f, exists := st.Fleet(tenant, fleet)
	if !exists {
		return nil, errNoFleet(tenant, fleet)
	}
	if f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_OFF || s.deps.Probes == nil {
		return nil, refuse(wire.CodeNoProbe, "probes are turned off in fleet %s; to allow them, run: ecpctl create fleet %s --probe report", fleet, fleet)
	}
	plan, err := preflight.ForSite(preflight.Latest(st, tenant, fleet), host)
	switch {
	case errors.Is(err, preflight.ErrNoSite):
		return nil, refuse(wire.CodeSiteNotFound, "fleet %q does not serve site %q", fleet, host)
	case plan == nil:
		return nil, refuse(wire.CodeNoProbe, "site %s has no backend whose addresses the control plane knows", host)
	}

	c.endTurn()
	s.logProbe(c, fleet, plan)
	ctx, cancel := context.WithTimeout(c.ctx, probe.MaxTime)
	defer cancel()
	result, err := plan.Results(ctx, s.deps.Probes)
	if err != nil {
		return nil, refuse(wire.CodeNoProbe, "cannot probe site %s: %v", host, err)
	}
	s.shareProbe(c.ctx, tenant, fleet, plan.Probed())
	return &answer{body: result}, nil
}

// logProbe is the only record of a probe whose write is refused.
func (s *Server) logProbe(c *call, fleet string, plan *preflight.Plan) {
	s.log.LogAttrs(c.ctx, slog.LevelInfo, "probing backends",
		slog.String("tenant", c.param("tenant")), slog.String("fleet", fleet), slog.Any("targets", plan.Targets()),
		slog.String("by", c.principal.Shown()), slog.String("address", c.address), slog.String("request_id", c.id))
}
