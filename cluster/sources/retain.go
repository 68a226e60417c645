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
	by     map[netip.AddrPort][]arrival
	pruned time.Time
}

type arrival struct {
	service string
	at      time.Time
}

// record notes the addresses in a result that the service does not have yet.
func (r *arrivals) record(now time.Time, a registry.Answer, stored []registry.Endpoint) {
	if r.by == nil {
		r.by = map[netip.AddrPort][]arrival{}
	}
	if now.Sub(r.pruned) >= reuseWindow {
		r.pruned = now
		maps.DeleteFunc(r.by, func(_ netip.AddrPort, all []arrival) bool {
			return now.Sub(all[len(all)-1].at) >= reuseWindow
		})
	}
	known := addressesOf(stored)
	for _, e := range a.Endpoints {
		if !known[e.Address] {
			others := slices.DeleteFunc(r.by[e.Address], func(x arrival) bool { return x.service == a.Service })
			r.by[e.Address] = append(others, arrival{a.Service, now})
		}
	}
}

// reused reports whether an address that a service no longer reports has gone to another service.
func (r *arrivals) reused(now time.Time, service string, address netip.AddrPort) bool {
	var own time.Time
	all := r.by[address]
	if i := slices.IndexFunc(all, func(x arrival) bool { return x.service == service }); i >= 0 {
		own = all[i].at
	}
	return slices.ContainsFunc(all, func(x arrival) bool {
		return x.service != service && now.Sub(x.at) < reuseWindow && (x.at.Equal(now) || x.at.Sub(own) > sharedWithin)
	})
}

// idleAddresses counts how often the services of a source list an address as unhealthy or excluded.
// Such an instance gets no traffic of its own, but it may already accept connections. The zero value
// is ready for use.
type idleAddresses struct {
	n map[netip.AddrPort]int
}

// count adds the addresses in a result if delta is 1, and removes them if it is -1.
func (x *idleAddresses) count(a registry.Answer, delta int) {
	if x.n == nil {
		x.n = map[netip.AddrPort]int{}
	}
	for _, address := range slices.Concat(a.Unhealthy, a.Excluded) {
		if x.n[address] += delta; x.n[address] == 0 {
			delete(x.n, address)
		}
	}
}

// moved reports whether only other services list an address that is missing from a result. A failed
// result says nothing about that.
func (x *idleAddresses) moved(a registry.Answer, address netip.AddrPort) bool {
	return x.n[address] > 0 && a.Err == nil && !containsAddress(a.Unhealthy, address)
}

// containsAddress searches one of a result's lists, which tell has sorted.
func containsAddress(sorted []netip.AddrPort, address netip.AddrPort) bool {
	_, found := slices.BinarySearchFunc(sorted, address, netip.AddrPort.Compare)
	return found
}

// missing divides the stored endpoints that a result lacks. Those that are explicitly out of
// service, or now belong to another service, are only counted. The rest may be retained.
func (f *follower) missing(now time.Time, a registry.Answer, stored []registry.Endpoint) (retainable []registry.Endpoint, excluded int) {
	reported := addressesOf(a.Endpoints)
	f.mu.Lock()
	defer f.mu.Unlock()
	// A result that arrived in the meantime is already counted in idle, and may be why an address is there.
	latest := f.answers[a.Service]
	for _, e := range stored {
		switch {
		case reported[e.Address]:
		case containsAddress(a.Excluded, e.Address), a.Unavailable,
			f.arrivals.reused(now, a.Service, e.Address), f.idle.moved(latest, e.Address):
			excluded++
		default:
			retainable = append(retainable, e)
		}
	}
	return retainable, excluded
}

func addressesOf(all []registry.Endpoint) map[netip.AddrPort]bool {
	out := make(map[netip.AddrPort]bool, len(all))
	for _, e := range all {
		out[e.Address] = true
	}
	return out
}
