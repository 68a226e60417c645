package dns

import (
	"math"
	"net/netip"
	"strconv"

	"github.com/org/envoy-control-plane/cluster/sources/internal/entries"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

// target is an SRV record, with the number of endpoints that it stands for.
type target struct {
	priority          uint32
	weight, endpoints float64
}

// targetsOf returns the record that counts for each address, which is the last one that leads to it.
func targetsOf(records []entries.Entry, hosts *entries.Resolver) map[netip.AddrPort]*target {
	targets := map[netip.AddrPort]*target{}
	for _, record := range records {
		port, err := strconv.ParseUint(record.Port, 10, 16)
		if err != nil || port == 0 {
			continue
		}
		t := &target{priority: record.Priority, weight: float64(max(1, record.Weight))}
		for _, ip := range hosts.Addresses(record.Host) {
			targets[netip.AddrPortFrom(ip, uint16(port))] = t
		}
	}
	for _, t := range targets {
		t.endpoints++
	}
	return targets
}

// divideWeights divides the weight of each SRV record among its addresses, so that a target's share
// does not depend on their number (RFC 2782).
//
// The sum of the weights at a priority decides the source's share beside other sources, so it stays
// what it would be without the division. Weights are integers, which makes small ones approximate.
func divideWeights(endpoints []registry.Endpoint, targets map[netip.AddrPort]*target) {
	type sums struct{ undivided, divided, highest float64 }
	priorities := map[uint32]sums{}
	counted := map[*target]bool{}
	for _, t := range targets {
		if counted[t] {
			continue
		}
		counted[t] = true
		s := priorities[t.priority]
		s.undivided += t.weight * t.endpoints
		s.divided += t.weight
		s.highest = max(s.highest, t.weight/t.endpoints)
		priorities[t.priority] = s
	}
	for i, e := range endpoints {
		t := targets[e.Address]
		s := priorities[t.priority]
		scale := min(s.undivided/s.divided, math.MaxUint16/s.highest) // higher weights would be capped
		weight := max(1, math.Round(t.weight/t.endpoints*scale))
		if weight != t.weight { // a weight of 0 already stands for 1
			endpoints[i].Weight = uint32(weight)
		}
	}
}
