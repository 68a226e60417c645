package sitehealth

import (
	"context"
	"errors"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
)

// probeSite probes a site's present backends. It writes nothing, but needs the operator role, because
// its requests bypass logins and allow lists.
func (s *Service) probeSite(c *rest.Call) (*rest.Response, error) {
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return nil, err
	}
	c.RecordState(st)
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, err
	}
	host, err := s.resolveHost(c, st, c.Param("host"))
	if err != nil {
		return nil, err
	}
	tenant, fleet := c.Param("tenant"), c.Param("fleet")
	f, exists := st.Fleet(tenant, fleet)
	if !exists {
		return nil, rest.FleetNotFound(tenant, fleet)
	}
	if f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_OFF || s.deps.Probes == nil {
		return nil, problem.New(wire.CodeNoProbe, "probes are turned off in fleet %s; to allow them, run: ecpctl create fleet %s --probe report", fleet, fleet)
	}
	plan, err := preflight.ForSite(preflight.Latest(st, tenant, fleet), host)
	switch {
	case errors.Is(err, preflight.ErrNoSite):
		return nil, problem.New(wire.CodeSiteNotFound, "fleet %q does not serve site %q", fleet, host)
	case plan == nil:
		return nil, problem.New(wire.CodeNoProbe, "site %s has no backend whose addresses the control plane knows", host)
	}

	c.EndTurn()
	s.deps.Traffic.LogProbe(c, fleet, plan)
	ctx, cancel := context.WithTimeout(c.Ctx, probe.MaxTime)
	defer cancel()
	result, err := plan.Results(ctx, s.deps.Probes)
	if err != nil {
		return nil, problem.New(wire.CodeNoProbe, "cannot probe site %s: %v", host, err)
	}
	s.deps.Traffic.ShareProbe(c.Ctx, tenant, fleet, plan.Probed())
	return &rest.Response{Body: result}, nil
}
