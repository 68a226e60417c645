package dns

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/org/envoy-control-plane/cluster/sources/internal/entries"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
	"github.com/org/envoy-control-plane/internal/outbound"
)

const (
	// A name is asked for again when its records have expired, but within these bounds.
	minPause, maxPause = time.Second, 5 * time.Minute
	// retryAfter is the pause after a failure, and after an answer without records.
	retryAfter = 5 * time.Second
	// maxAsked is how many questions are asked at the same time.
	maxAsked = 100
	// maxMissed is the number of consecutive responses that must lack an address before it is removed,
	// because some servers return a different subset each time. These queries are minPause apart.
	maxMissed = 3
	// maxPriority is the highest one that Envoy takes.
	maxPriority = 128
)

// Resolver asks DNS servers.
type Resolver struct {
	spec    *fsmpb.SourceSpec
	servers []string
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	asked   chan struct{} // capacity maxAsked
}

// Open makes a Resolver. It asks the servers of the source, or those of the node, which the operator of the nodes has chosen.
func Open(t registry.Target) (registry.Registry, error) {
	r := &Resolver{spec: t.Spec, servers: t.Spec.GetServers(), dial: t.Guard.DialContext, asked: make(chan struct{}, maxAsked)}
	if len(r.servers) > 0 {
		return r, nil
	}
	var err error
	r.servers, err = outbound.OwnResolvers()
	r.dial = (&net.Dialer{}).DialContext
	return r, err
}

// Follow implements registry.Registry.
func (r *Resolver) Follow(ctx context.Context, tell func(...registry.Answer)) error {
	return registry.Each(ctx, r.spec, tell, r.follow)
}

// placed is like [registry.Placed]. Records have nothing from which to read a locality.
func (r *Resolver) placed(s *fsmpb.SourceService) registry.Endpoint {
	e := registry.Placed(r.spec, s)
	e.Region, e.Zone = locality.Instance{}.Resolve(e.Region, e.Zone)
	return e
}

func (r *Resolver) follow(ctx context.Context, s *fsmpb.SourceService, tell func(registry.Answer)) {
	known, hosts := memory{}, &entries.Resolver{}
	repeats := 0
	for ctx.Err() == nil {
		found, pause := r.find(ctx, s, hosts)
		switch {
		case found.Err != nil:
			pause = retryAfter
		case found.Unavailable:
			clear(known)
		default:
			found.Endpoints = ranked(registry.Placed(r.spec, s).Priority, known.add(found.Endpoints))
			// The repeats are limited, because some address is always missing if the server returns subsets.
			if repeats++; known.unconfirmed() && repeats < maxMissed {
				pause = minPause
			} else {
				repeats = 0
			}
		}
		tell(found)
		registry.Pause(ctx, max(pause, minPause))
	}
}

// memory has the endpoints of a service by address.
type memory map[netip.AddrPort]*remembered

type remembered struct {
	registry.Endpoint

	missed int // in how many answers since it was in one
}

// add takes an answer, and returns the endpoints that the service has now.
func (m memory) add(found []registry.Endpoint) (out []registry.Endpoint) {
	for address, e := range m {
		if e.missed++; e.missed == maxMissed {
			delete(m, address)
		}
	}
	for _, e := range found {
		m[e.Address] = &remembered{Endpoint: e}
	}
	for _, address := range slices.SortedFunc(maps.Keys(m), netip.AddrPort.Compare) {
		out = append(out, m[address].Endpoint)
	}
	return out
}

// unconfirmed reports whether an address was missing from the last response and is not removed yet.
func (m memory) unconfirmed() bool {
	for _, e := range m {
		if e.missed > 0 {
			return true
		}
	}
	return false
}

// ranked numbers the priorities of SRV records from first on: they can be higher than Envoy takes.
func ranked(first uint32, all []registry.Endpoint) []registry.Endpoint {
	var priorities []uint32
	for _, e := range all {
		priorities = append(priorities, e.Priority)
	}
	slices.Sort(priorities)
	priorities = slices.Compact(priorities)
	for i := range all {
		rank, _ := slices.BinarySearch(priorities, all[i].Priority)
		all[i].Priority = min(first+uint32(rank), maxPriority)
	}
	return all
}

// find returns a service's endpoints, with the priorities of their records, and when to query again.
func (r *Resolver) find(ctx context.Context, s *fsmpb.SourceService, hosts *entries.Resolver) (registry.Answer, time.Duration) {
	if s.GetSrv() == "" {
		return r.findHost(ctx, s)
	}
	records, pause, err := r.ask(ctx, s.GetSrv(), dns.TypeSRV)
	if err != nil {
		return registry.Answer{Service: s.GetName(), Err: err}, 0
	}
	var all []entries.Entry
	for _, record := range records {
		srv, ok := record.(*dns.SRV)
		if !ok {
			continue
		}
		if srv.Target == "." && len(records) == 1 { // RFC 2782
			return registry.Answer{Service: s.GetName(), Unavailable: true}, pause
		}
		e := entries.Entry{Endpoint: r.placed(s), Host: srv.Target, Port: strconv.Itoa(int(srv.Port))}
		e.Priority, e.Weight = uint32(srv.Priority), cmp.Or(e.Weight, uint32(srv.Weight))
		all = append(all, e)
	}
	// If several records lead to one address, the last one counts. Servers send them in any order.
	slices.SortFunc(all, func(a, b entries.Entry) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Weight, b.Weight), cmp.Compare(a.Host, b.Host))
	})
	lookups, expires := r.lookUpAll(ctx, entries.Hosts(all))
	out := hosts.Resolve(s.GetName(), all, lookups)
	if registry.Placed(r.spec, s).Weight == 0 { // a configured weight is that of each endpoint
		divideWeights(out.Endpoints, targetsOf(all, hosts))
	}
	return out, min(pause, expires)
}

// findHost is find for a service with a host name and a port.
func (r *Resolver) findHost(ctx context.Context, s *fsmpb.SourceService) (registry.Answer, time.Duration) {
	out := registry.Answer{Service: s.GetName()}
	port, err := strconv.ParseUint(s.GetPort(), 10, 16)
	if err != nil || port == 0 {
		out.Err = fmt.Errorf("%q is not a valid port for %s", s.GetPort(), s.GetHost())
		return out, 0
	}
	found, expires := r.lookUp(ctx, s.GetHost())
	for _, ip := range found.Addresses {
		e := r.placed(s)
		e.Address, e.Priority = netip.AddrPortFrom(ip, uint16(port)), 0
		out.Endpoints = append(out.Endpoints, e)
	}
	out.Err = found.Err
	return out, expires
}

// lookUpAll looks up hosts concurrently, and returns when the first result expires.
func (r *Resolver) lookUpAll(ctx context.Context, hosts []string) (map[string]registry.Lookup, time.Duration) {
	out, first := map[string]registry.Lookup{}, maxPause
	var mu sync.Mutex
	var working sync.WaitGroup
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		working.Go(func() {
			found, expires := r.lookUp(ctx, host)
			mu.Lock()
			defer mu.Unlock()
			out[host], first = found, min(first, expires)
		})
	}
	working.Wait()
	return out, first
}

// lookUp returns the IPv4 addresses of a host, or its IPv6 addresses if it has none.
func (r *Resolver) lookUp(ctx context.Context, host string) (out registry.Lookup, expires time.Duration) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		var records []dns.RR
		if records, expires, out.Err = r.ask(ctx, host, kind); out.Err != nil {
			return out, retryAfter
		}
		for _, record := range records {
			var ip netip.Addr
			switch x := record.(type) {
			case *dns.A:
				ip, _ = netip.AddrFromSlice(x.A)
			case *dns.AAAA:
				ip, _ = netip.AddrFromSlice(x.AAAA)
			}
			out.Addresses = append(out.Addresses, ip.Unmap())
		}
		if len(out.Addresses) > 0 {
			break
		}
	}
	return out, expires
}
