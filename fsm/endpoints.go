package fsm

import (
	"bytes"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// putEndpoints stores what is written by hand.
func (t *transition) putEndpoints(c *fsmpb.PutEndpoints) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	if c.Service == "" || len(c.Hash) == 0 {
		return nil, Refusal(CodeInvalid, "endpoints need a service and a hash")
	}
	row, exists := t.Endpoints(c.Tenant, c.Service)
	if err := t.requireVersion("service", c.Service, c.ExpectVersion, row.GetVersion()); err != nil {
		return nil, err
	}
	old, all := WrittenByHand(row), portionsOf(row)
	if from := FollowedBy(row); from != nil && c.Place == fsmpb.EndpointsPart_PLACE_UNSPECIFIED {
		return nil, Refusal(CodeHasSource, "service %q gets its endpoints from the source %q: `ecpctl endpoints put` and `rollback` put others beside them (--add), or in their place (--instead)", c.Service, from[0])
	}
	if old != nil && bytes.Equal(old.Hash, c.Hash) && all[0].Place == c.Place {
		return unchanged(), nil
	}
	if err := t.writableForTraffic(); err != nil {
		return nil, err
	}
	part := &fsmpb.EndpointsPart{Place: c.Place, Hash: c.Hash, Index: t.index, At: t.stamp, By: t.by}
	if t.level >= LevelRevocations {
		part.Within = c.Within
	}
	if err := t.storePortions(c.Tenant, c.Service, with(all, newPortion(part, c.Body))); err != nil {
		return nil, err
	}
	if old != nil {
		t.keepPast(&fsmpb.Past{Endpoints: old})
	}
	row, _ = t.Endpoints(c.Tenant, c.Service)
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Endpoints: c.Body, Data: &fsmpb.Event_EndpointsPut{
		EndpointsPut: &fsmpb.EndpointsPut{Service: c.Service, Version: row.Version},
	}})
	return &fsmpb.Result{Created: !exists}, nil
}

// deleteEndpoints removes what is written by hand. What sources have found stays.
func (t *transition) deleteEndpoints(c *fsmpb.DeleteEndpoints) (*fsmpb.Result, *Error) {
	if err := t.needTenant(c.GetTenant()); err != nil {
		return nil, err
	}
	row, ok := t.Endpoints(c.Tenant, c.Service)
	if !ok {
		return nil, Refusal(CodeEndpointsNotFound, "tenant %q has no endpoints of %q", c.Tenant, c.Service)
	}
	old, all := WrittenByHand(row), portionsOf(row)
	if old == nil {
		return nil, Refusal(CodeHasSource, "service %q gets all its endpoints from the source %q: take it out there", c.Service, FollowedBy(row)[0])
	}
	if err := t.writableForTraffic(); err != nil {
		return nil, err
	}
	if !hasOthers(all, "") {
		if err := t.inUse(c.Tenant, fsmpb.Reference_ENDPOINTS, c.Service); err != nil && !c.Force {
			return nil, err
		}
	}
	if err := t.storePortions(c.Tenant, c.Service, without(all, "")); err != nil {
		return nil, err
	}
	t.keepPast(&fsmpb.Past{Endpoints: old})
	t.emit(&fsmpb.Event{Tenant: c.Tenant, Data: &fsmpb.Event_EndpointsDeleted{
		EndpointsDeleted: &fsmpb.EndpointsDeleted{Service: c.Service},
	}})
	return &fsmpb.Result{}, nil
}
