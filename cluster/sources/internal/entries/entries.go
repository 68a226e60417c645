// Package entries turns the entries that a registry lists for a service into endpoints. A bad entry
// is skipped and named; it never blocks the others.
package entries

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

// Entry is an instance as a registry lists it.
type Entry struct {
	// Endpoint has everything but the address.
	registry.Endpoint

	// Host is an IP address or a host name. Port is not validated yet.
	Host, Port string
	// Excluded means that the instance was deliberately taken out of service.
	Excluded bool
	// Unhealthy means that the instance does not pass its checks.
	Unhealthy bool
	// Unverified means that the instance's checks have never been readable.
	Unverified bool
}

// Hosts returns the hosts that must be looked up for some entries.
func Hosts(all []Entry) (hosts []string) {
	for _, e := range all {
		if e.Host != "" {
			hosts = append(hosts, e.Host)
		}
	}
	return hosts
}

// Resolver resolves the entries of one service. It remembers the addresses of the hosts in the last
// result, which remain in use while their lookups fail. The zero value is ready for use.
type Resolver struct {
	last map[string][]netip.Addr
}

// Resolve returns the result for a service, given the lookups of the entries' hosts.
func (r *Resolver) Resolve(service string, all []Entry, lookups map[string]registry.Lookup) registry.Answer {
	out, known := registry.Answer{Service: service}, map[string][]netip.Addr{}
	var failure error
	for _, e := range all {
		found, problem := lookups[e.Host], ""
		port, err := strconv.ParseUint(e.Port, 10, 16)
		switch {
		case err != nil || port == 0:
			found, problem = registry.Lookup{}, "was skipped: it has no valid port"
		case found.Err != nil && len(r.last[e.Host]) > 0:
			found.Addresses, problem = r.last[e.Host], fmt.Sprintf("keeps its last address (%v)", found.Err)
		case found.Err != nil:
			problem = fmt.Sprintf("was skipped (%v)", found.Err)
		case len(found.Addresses) == 0:
			problem = "was skipped: it has no address"
		}
		if problem != "" && !e.Excluded && !e.Unhealthy {
			out.Notes = append(out.Notes, fmt.Sprintf("entry %.100q %s", e.Host, problem))
			if failure == nil {
				failure = found.Err
			}
		}
		for _, ip := range found.Addresses {
			known[e.Host] = found.Addresses
			switch e.Address = netip.AddrPortFrom(ip, uint16(port)); {
			case e.Excluded:
				out.Excluded = append(out.Excluded, e.Address)
			case e.Unhealthy:
				out.Unhealthy = append(out.Unhealthy, e.Address)
			default:
				out.Endpoints = append(out.Endpoints, e.Endpoint)
				if e.Unverified {
					out.Unverified = append(out.Unverified, e.Address)
				}
			}
		}
	}
	r.last = known
	if len(out.Endpoints) == 0 {
		out.Err = failure // a DNS outage does not mean that the service is empty
	}
	return out
}

// Addresses returns the addresses that a host has in the last result.
func (r *Resolver) Addresses(host string) []netip.Addr {
	return r.last[host]
}
