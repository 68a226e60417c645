package rest

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// FleetOf returns the fleet in the request path.
func FleetOf(c *Call, st *fsm.State) (*fsmpb.Fleet, error) {
	if _, err := TenantOf(c, st); err != nil {
		return nil, err
	}
	f, ok := st.Fleet(c.Param("tenant"), c.Param("fleet"))
	if !ok {
		return nil, FleetNotFound(c.Param("tenant"), c.Param("fleet"))
	}
	return f, nil
}

// FleetNotFound returns the error for a fleet that does not exist, or that the caller may not see.
func FleetNotFound(tenant, fleet string) error {
	return problem.New(wire.CodeFleetNotFound, "tenant %q has no fleet %q", tenant, fleet)
}

// TenantOf returns the tenant that the path names.
func TenantOf(c *Call, st *fsm.State) (*fsmpb.Tenant, error) {
	t, ok := st.Tenant(c.Param("tenant"))
	if !ok {
		return nil, TenantNotFound(c.Param("tenant"))
	}
	return t, nil
}

// TenantNotFound returns the error for a tenant that does not exist, or that the caller may not
// see.
func TenantNotFound(name string) error {
	return problem.New(wire.CodeTenantNotFound, "there is no tenant %q", name)
}
