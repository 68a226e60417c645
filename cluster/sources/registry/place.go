package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Placed returns an endpoint without an address, with what the source says about all endpoints of a service.
func Placed(spec *fsmpb.SourceSpec, service *fsmpb.SourceService) Endpoint {
	e := Endpoint{
		Weight: service.GetWeight(), Priority: spec.GetPriority(),
		Region: cmp.Or(service.GetRegion(), spec.GetRegion()), Zone: cmp.Or(service.GetZone(), spec.GetZone()),
	}
	if service.Priority != nil {
		e.Priority = service.GetPriority()
	}
	return e
}

// maxLookups bounds the names that are looked up at the same time.
const maxLookups = 16

// Lookup is what the DNS has of a host name.
type Lookup struct {
	Addresses []netip.Addr
	Err       error
}

// LookUp looks up host names: the IPv4 addresses, if there are some. An address stands for itself, and a name that does not exist has
// none.
func LookUp(ctx context.Context, hosts []string) map[string]Lookup {
	out, mu := make(map[string]Lookup, len(hosts)), sync.Mutex{}
	var group errgroup.Group
	group.SetLimit(maxLookups)
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		group.Go(func() error {
			found := lookUp(ctx, host)
			mu.Lock()
			defer mu.Unlock()
			out[host] = found
			return nil
		})
	}
	_ = group.Wait() // each host has its own error
	return out
}

func lookUp(ctx context.Context, host string) Lookup {
	if ip, err := netip.ParseAddr(host); err == nil {
		return Lookup{Addresses: []netip.Addr{ip.Unmap()}}
	}
	for _, family := range []string{"ip4", "ip6"} {
		found, err := net.DefaultResolver.LookupNetIP(ctx, family, host)
		if missing, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !missing.IsNotFound) {
			return Lookup{Err: lookupError(host, missing)}
		}
		for i := range found {
			found[i] = found[i].Unmap()
		}
		if len(found) > 0 {
			return Lookup{Addresses: found}
		}
	}
	return Lookup{}
}

// lookupError replaces the resolver's error, which may be nil. Its message contains a local port and
// one of several servers, which would change the status each time.
func lookupError(host string, cause *net.DNSError) error {
	reason := "the DNS query failed"
	switch {
	case cause == nil:
	case cause.IsNotFound:
		reason = "no such host"
	case cause.IsTimeout:
		reason = "the DNS server is not responding"
	}
	return fmt.Errorf("look up %.100s: %s", host, reason)
}
