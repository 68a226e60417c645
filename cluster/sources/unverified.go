package sources

import (
	"net/netip"
	"slices"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

// withholdUnverified treats new instances whose checks have never been readable as unhealthy.
//
// Stored endpoints stay, because a new leader has not read any checks yet. If most of a service's
// instances are unverified, the registry or its token is the likelier cause, and none is withheld:
// otherwise a deployment would leave the service with few endpoints, or none.
func withholdUnverified(a registry.Answer, stored []registry.Endpoint) registry.Answer {
	instances := len(a.Endpoints) + len(a.Unhealthy)
	if len(a.Unverified) == 0 || 2*len(a.Unverified) > instances {
		return a
	}
	serving := addressesOf(stored)
	withheld := slices.DeleteFunc(slices.Clone(a.Unverified), func(address netip.AddrPort) bool { return serving[address] })
	if len(withheld) == 0 {
		return a
	}
	a.Endpoints = slices.DeleteFunc(slices.Clone(a.Endpoints), func(e registry.Endpoint) bool {
		return containsAddress(withheld, e.Address)
	})
	a.Unhealthy = slices.Concat(a.Unhealthy, withheld)
	slices.SortFunc(a.Unhealthy, netip.AddrPort.Compare)
	a.Notes = slices.Concat([]string{"new instances get no traffic until their health checks can be read"}, a.Notes)
	return a
}
