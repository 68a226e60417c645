package sources

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

const (
	// reuseWindow is how long an address counts as new in a service. Services are watched separately,
	// so the new owner of an address may report it before the old owner's loss arrives.
	reuseWindow = time.Minute
	// sharedWithin is the interval within which services that share their instances report a new one.
	sharedWithin = 2 * time.Second
)

// arrivals records when addresses recently appeared in the services of one source. The zero value
// is ready for use.
type arrivals struct {
	by        map[netip.AddrPort][]arrival
	unhealthy map[string][]netip.AddrPort // by service, from its last result
	pruned    time.Time
}

type arrival struct {
	service string
	at      time.Time
	healthy bool
}

// record notes the addresses in a result that the service does not have yet. That includes unhealthy
// ones, because a new instance may accept connections long before it passes its checks.
func (r *arrivals) record(now time.Time, a registry.Answer, stored []registry.Endpoint) {
	if r.by == nil {
		r.by, r.unhealthy = map[netip.AddrPort][]arrival{}, map[string][]netip.AddrPort{}
	}
	if now.Sub(r.pruned) >= reuseWindow {
		r.pruned = now
		maps.DeleteFunc(r.by, func(_ netip.AddrPort, all []arrival) bool {
			return now.Sub(all[len(all)-1].at) >= reuseWindow
		})
	}
	known := addressesOf(stored)
	add := func(address netip.AddrPort, healthy bool) {
		if !known[address] {
			others := slices.DeleteFunc(r.by[address], func(x arrival) bool { return x.service == a.Service })
			r.by[address] = append(others, arrival{a.Service, now, healthy})
		}
	}
	for _, address := range a.Unhealthy {
		if !containsAddress(r.unhealthy[a.Service], address) {
			add(address, false)
		}
	}
	for _, e := range a.Endpoints {
		add(e.Address, true)
	}
	if a.Err == nil {
		r.unhealthy[a.Service] = a.Unhealthy
	}
}

// reused reports whether an address that a service no longer reports has gone to another service.
// An address that is unhealthy in both services is taken to be a shared instance that fails.
func (r *arrivals) reused(now time.Time, a registry.Answer, address netip.AddrPort) bool {
	var own time.Time
	all := r.by[address]
	if i := slices.IndexFunc(all, func(x arrival) bool { return x.service == a.Service }); i >= 0 {
		own = all[i].at
	}
	return slices.ContainsFunc(all, func(x arrival) bool {
		return x.service != a.Service && now.Sub(x.at) < reuseWindow &&
			(x.at.Equal(now) || x.at.Sub(own) > sharedWithin) && (x.healthy || !containsAddress(a.Unhealthy, address))
	})
}

// missing divides the stored endpoints that a result lacks. Those that are explicitly out of
// service, or now belong to another service, are only counted. The rest may be retained.
func (r *arrivals) missing(now time.Time, a registry.Answer, stored []registry.Endpoint) (retainable []registry.Endpoint, excluded int) {
	reported := addressesOf(a.Endpoints)
	for _, e := range stored {
		switch {
		case reported[e.Address]:
		case containsAddress(a.Excluded, e.Address), a.Unavailable, r.reused(now, a, e.Address):
			excluded++
		default:
			retainable = append(retainable, e)
		}
	}
	return retainable, excluded
}

// containsAddress searches one of a result's lists, which tell has sorted.
func containsAddress(sorted []netip.AddrPort, address netip.AddrPort) bool {
	_, found := slices.BinarySearchFunc(sorted, address, netip.AddrPort.Compare)
	return found
}

func addressesOf(all []registry.Endpoint) map[netip.AddrPort]bool {
	out := make(map[netip.AddrPort]bool, len(all))
	for _, e := range all {
		out[e.Address] = true
	}
	return out
}
