//go:build linux

package agent

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	edsService = "nodes"
	// resolveInterval is how often Envoy itself would resolve the names in a STRICT_DNS cluster.
	resolveInterval = 5 * time.Second
)

// resolveLoop keeps the addresses in the EDS files current. It is separate from the sync loop,
// which can be stuck on unreachable nodes.
func (a *Agent) resolveLoop(ctx context.Context) {
	for ok := true; ok; ok = sleep(ctx, resolveInterval, a.nodesChanged) {
		a.resolveNodes(ctx)
	}
}

// resolveNodes looks up the nodes and updates the EDS file of every instance. A name that cannot be
// resolved keeps its previous addresses.
func (a *Agent) resolveNodes(ctx context.Context) {
	a.mu.Lock()
	nodes := a.enrolment.nodes()
	a.mu.Unlock()
	results := make([][]string, len(nodes))
	var lookups sync.WaitGroup
	for n, node := range nodes {
		lookups.Go(func() { results[n] = resolve(ctx, node) })
	}
	lookups.Wait()
	_ = a.update(func(s *State) { // update reports its error.
		previous := s.Resolved
		s.Resolved = map[string][]string{}
		for n, node := range nodes {
			if s.Resolved[node] = results[n]; len(results[n]) == 0 {
				s.Resolved[node] = previous[node]
			}
		}
		var err error
		for _, i := range s.Instances {
			err = errors.Join(err, a.writeEndpointsLocked(i))
		}
		a.reportLocked("update the node addresses", err)
	})
}

// resolve returns the sorted IP addresses of host:port, each with the port, or nil on failure.
func resolve(ctx context.Context, address string) (resolved []string) {
	ctx, cancel := context.WithTimeout(ctx, resolveInterval)
	defer cancel()
	host, port, _ := net.SplitHostPort(address)
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // The sync loop reports unreachable nodes.
	for _, ip := range ips {
		resolved = append(resolved, net.JoinHostPort(ip, port))
	}
	slices.Sort(resolved)
	return resolved
}

// setEndpoints points an instance's xDS cluster at the given LbEndpoint messages, or at the nodes if
// there are none. Envoy's open stream is not affected.
func (a *Agent) setEndpoints(i *Instance, endpoints ...object) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	i.endpoints = endpoints
	return a.writeEndpointsLocked(i)
}

func (a *Agent) writeEndpointsLocked(i *Instance) error {
	endpoints := i.endpoints
	if len(endpoints) == 0 {
		endpoints = nodeEndpoints(a.state.Resolved)
	}
	return writeShared(a.layout, i.path(edsFile), object{"resources": []object{{
		"@type": envoyfile.TypeEndpoints, "cluster_name": edsService, "endpoints": []object{{"lb_endpoints": endpoints}},
	}}})
}

func nodeEndpoints(resolved map[string][]string) []object {
	endpoints := []object{}
	all := slices.Concat(slices.Collect(maps.Values(resolved))...)
	slices.Sort(all)
	for _, address := range slices.Compact(all) {
		if at, err := netip.ParseAddrPort(address); err == nil {
			socket := object{"address": at.Addr().String(), "port_value": at.Port()}
			endpoints = append(endpoints, object{"endpoint": object{"address": object{"socket_address": socket}}})
		}
	}
	return endpoints
}
