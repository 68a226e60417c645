package fsm

import (
	"cmp"
	"math"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// The parts of a service's endpoints are stored concatenated (portion.go). That is a valid
// ClusterLoadAssignment, but not a correct one. Envoy uses the first of two equal addresses,
// whatever their priorities, and only one weight of two equal localities. gRPC rejects both, and
// also gaps between priorities. The parts are therefore merged for serving and display. Apply never
// depends on the result.

// Field numbers in ClusterLoadAssignment and the messages in it. count.go has more.
const (
	assignmentName      = 1
	localityName        = 1
	localityWeight      = 3
	localityPriority    = 5
	lbEndpointEndpoint  = 1
	lbEndpointWeight    = 4
	endpointAddress     = 1
	endpointAdditional  = 4
	additionalAddress   = 1
	addressSocket       = 1
	socketAddressHost   = 2
	socketAddressPort   = 3
	wrappedIntegerValue = 1
)

// ServedVersion returns the version of a service's endpoints in xDS.
//
// Merged endpoints have the stored version with a leading zero. That distinguishes them from the
// concatenation, which a proxy may have received from a node that does not merge. Such a node
// compares only the hash, so it does not replace the merged endpoints of a delta client.
func ServedVersion(e *fsmpb.Endpoints) string {
	if needsMerge(e) {
		return "0" + e.Version
	}
	return e.GetVersion()
}

// IsMerged reports whether a version is that of merged endpoints.
func IsMerged(version string) bool { return len(version) > 1 && version[0] == '0' && version[1] != '-' }

// ServedEndpoints returns the ClusterLoadAssignment that proxies receive. If it was merged, sources
// has the source of each endpoint, in order, with "" for manual ones. Otherwise body is the stored
// one. The merge follows these rules:
//
//   - An address is served once, at its best priority. At equal priority, the first part wins.
//   - Equal localities at the same priority become one, with the sum of their weights. A locality's
//     weight shrinks in proportion to the endpoints that it loses, and empty localities are dropped.
//   - Priorities are renumbered from 0, without gaps.
//   - All other fields, such as the policy of manual endpoints, are unchanged.
func ServedEndpoints(e *fsmpb.Endpoints) (body []byte, sources []string) {
	if !needsMerge(e) {
		return e.GetBody(), nil
	}
	var all []*locality
	var other []byte
	for _, p := range servedPortions(portionsOf(e)) {
		for f := range wireFields(p.body) {
			if f.is(assignmentEndpoints) {
				all = append(all, parseLocality(f.bytes, p.Source))
			} else if !f.is(assignmentName) {
				other = append(other, f.raw...)
			}
		}
	}
	dropDuplicates(all)
	all = combineLocalities(all)
	renumberPriorities(all)
	limitWeights(all)
	body = appendBytesField(make([]byte, 0, len(e.Body)), assignmentName, []byte(e.Service))
	for _, l := range all {
		body = appendBytesField(body, assignmentEndpoints, l.encode())
		for _, x := range l.endpoints {
			sources = append(sources, x.source)
		}
	}
	return append(body, other...), sources
}

// needsMerge reports whether endpoints cannot be served as they are stored. It allocates nothing.
func needsMerge(e *fsmpb.Endpoints) bool {
	parts := e.GetParts()
	if len(parts) > 1 && parts[0].Place != fsmpb.EndpointsPart_INSTEAD {
		return true
	}
	if len(parts) == 1 && parts[0].Source != "" {
		return skipsPriority(e.Body)
	}
	// Manual endpoints are served as written, unless they were kept from a source. In that case
	// they are a concatenation, which repeats the name.
	names := 0
	for f := range wireFields(e.GetBody()) {
		if f.is(assignmentName) {
			names++
		}
	}
	return names > 1
}

// skipsPriority reports whether a source's localities, which are sorted by priority, leave a gap.
func skipsPriority(body []byte) bool {
	next := uint64(0)
	for f := range wireFields(body) {
		if !f.is(assignmentEndpoints) {
			continue
		}
		priority := findField(f.bytes, localityPriority).integer
		if priority > next {
			return true
		}
		next = max(next, priority+1)
	}
	return false
}

// markDiscovered prepares a source's endpoints for being kept as manual ones. It repeats the name,
// so that needsMerge recognizes them even if there is nothing else to concatenate them with.
func (t *transition) markDiscovered(service string, body []byte) []byte {
	if t.level < LevelPreconditions {
		return body
	}
	return append(appendBytesField(nil, assignmentName, []byte(service)), body...)
}

// locality is a partly decoded LocalityLbEndpoints.
type locality struct {
	name             []byte // encoded Locality
	priority, weight uint64
	endpoints        []lbEndpoint
	// external is true if the endpoints are not in lb_endpoints, as with LEDS. Such a locality
	// cannot be combined with another.
	external bool
	other    []byte // all other fields
}

// lbEndpoint is an encoded LbEndpoint.
type lbEndpoint struct {
	body   []byte
	weight uint64 // at least 1
	source string
}

func parseLocality(b []byte, source string) *locality {
	l := &locality{}
	for f := range wireFields(b) {
		switch {
		case f.is(localityName):
			l.name = f.bytes
		case f.is(localityEndpoints):
			weight := findField(f.bytes, lbEndpointWeight, wrappedIntegerValue).integer
			l.endpoints = append(l.endpoints, lbEndpoint{f.bytes, max(1, uint64(uint32(weight))), source})
		case f.is(localityWeight):
			l.weight = uint64(uint32(findField(f.bytes, wrappedIntegerValue).integer))
		case f.number == localityPriority:
			l.priority = f.integer
		default:
			l.external = l.external || f.is(localityList) || f.is(localityCollection)
			l.other = append(l.other, f.raw...)
		}
	}
	// Without a weight, a locality would get no traffic. The weight of an unnamed one is only a
	// placeholder. Both get the weight that a source would give them.
	if l.weight == 0 || len(l.name) == 0 && !l.external {
		l.weight = max(1, l.endpointWeights())
	}
	return l
}

func (l *locality) endpointWeights() (sum uint64) {
	for _, e := range l.endpoints {
		sum += e.weight
	}
	return sum
}

func (l *locality) encode() []byte {
	b := appendBytesField(nil, localityName, l.name)
	for _, e := range l.endpoints {
		b = appendBytesField(b, localityEndpoints, e.body)
	}
	b = appendWeight(b, localityWeight, l.weight)
	return append(appendIntegerField(b, localityPriority, l.priority), l.other...)
}

// hostAddress identifies an address: by IP and port if it has them, and otherwise by its encoding.
type hostAddress struct {
	socket  netip.AddrPort
	encoded string
}

// appendAddresses appends all addresses of the endpoint; a dual-stack endpoint has several.
func (e lbEndpoint) appendAddresses(to []hostAddress) []hostAddress {
	for f := range wireFields(findField(e.body, lbEndpointEndpoint).bytes) {
		if f.is(endpointAdditional) {
			f = findField(f.bytes, additionalAddress)
		} else if !f.is(endpointAddress) {
			continue
		}
		socket := findField(f.bytes, addressSocket).bytes
		ip, err := netip.ParseAddr(string(findField(socket, socketAddressHost).bytes))
		if port := findField(socket, socketAddressPort).integer; err == nil && port > 0 {
			to = append(to, hostAddress{socket: netip.AddrPortFrom(ip, uint16(port))})
		} else {
			to = append(to, hostAddress{encoded: string(f.bytes)})
		}
	}
	return to
}

// dropDuplicates removes the endpoints whose address is also at a better priority, or earlier at
// the same one.
func dropDuplicates(all []*locality) {
	taken := map[hostAddress]bool{}
	var addresses []hostAddress
	byPriority := func(a, b *locality) int { return cmp.Compare(a.priority, b.priority) }
	for _, l := range slices.SortedStableFunc(slices.Values(all), byPriority) {
		before := l.endpointWeights()
		l.endpoints = slices.DeleteFunc(l.endpoints, func(e lbEndpoint) bool {
			addresses = e.appendAddresses(addresses[:0])
			if slices.ContainsFunc(addresses, func(a hostAddress) bool { return taken[a] }) {
				return true
			}
			for _, a := range addresses {
				taken[a] = true
			}
			return false
		})
		if after := l.endpointWeights(); after < before {
			l.weight = max(1, uint64(math.Round(float64(l.weight)*float64(after)/float64(before))))
		}
	}
}

// combineLocalities combines equal localities at the same priority, and drops the empty ones.
func combineLocalities(all []*locality) (out []*locality) {
	type place struct {
		name     string
		priority uint64
	}
	known := map[place]*locality{}
	for _, l := range all {
		at := place{string(l.name), l.priority}
		switch first := known[at]; {
		case l.external:
			out = append(out, l)
		case len(l.endpoints) == 0:
		case first == nil:
			known[at], out = l, append(out, l)
		default:
			first.endpoints, first.other = append(first.endpoints, l.endpoints...), append(first.other, l.other...)
			first.weight += l.weight
		}
	}
	return out
}

func renumberPriorities(all []*locality) {
	used := make([]uint64, len(all))
	for i, l := range all {
		used[i] = l.priority
	}
	slices.Sort(used)
	used = slices.Compact(used)
	for _, l := range all {
		rank, _ := slices.BinarySearch(used, l.priority)
		l.priority = uint64(rank)
	}
}

// limitWeights scales weights down where their sum exceeds 32 bits, which Envoy and gRPC reject.
func limitWeights(all []*locality) {
	scale := func(weight, sum uint64) uint64 {
		if sum <= math.MaxUint32 {
			return weight
		}
		return max(1, weight/(sum/math.MaxInt32+1)) // one bit is left for rounding up
	}
	sums := map[uint64]uint64{}
	for _, l := range all {
		sums[l.priority] += l.weight
	}
	for _, l := range all {
		l.weight = scale(l.weight, sums[l.priority])
		sum := l.endpointWeights()
		for i, e := range l.endpoints {
			if weight := scale(e.weight, sum); weight != e.weight {
				l.endpoints[i].body = appendWeight(slices.Clip(e.body), lbEndpointWeight, weight) // the last value wins
			}
		}
	}
}

func appendWeight(b []byte, number protowire.Number, weight uint64) []byte {
	return appendBytesField(b, number, appendIntegerField(nil, wrappedIntegerValue, weight))
}
