package nearest

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// maxPriority is the highest priority that Envoy accepts.
const maxPriority = 128

// Place is the part of a locality that the ranking reads.
type Place struct{ Region, Zone string }

// PlaceOf returns the place of a proxy's locality, which may be nil.
func PlaceOf(l *fsmpb.Locality) Place { return Place{l.GetRegion(), l.GetZone()} }

// Proxy is all that the ranking reads of a proxy.
type Proxy struct {
	Place

	// GRPC means that it is a gRPC client, which ignores localities without a weight.
	GRPC bool
}

// ProxyOf describes a proxy by its locality, which may be nil, and its build.
func ProxyOf(l *fsmpb.Locality, build string) Proxy {
	return Proxy{Place: PlaceOf(l), GRPC: proxyless.IsGRPC(build)}
}

// weightOf returns the weight in a field of an encoded message, or 0 if it has none.
func weightOf(message []byte, field protowire.Number) uint64 {
	return encoded.Uint(encoded.Last(message, field), encoded.WrappedValue)
}

// placeOfGroup returns the place of an encoded LocalityLbEndpoints.
func placeOfGroup(group []byte) Place {
	locality := encoded.Last(group, encoded.LocalityPlace)
	return Place{encoded.Text(locality, encoded.PlaceRegion), encoded.Text(locality, encoded.PlaceZone)}
}

// Relevant returns the part of a place on which the preference depends.
func (p Preference) Relevant(at Place) Place {
	if p == Region {
		return Place{Region: at.Region}
	}
	return at
}

// distance says how far an endpoint is from a proxy.
type distance uint64

const (
	sameZone distance = iota
	sameRegion
	elsewhere
	// distances is the number of distances.
	distances
)

// distance compares two places. Some providers repeat the names of zones in each region, so equal zones
// count only if the regions do not differ. A region may be unknown, because an EndpointSlice has only a zone.
func (p Preference) distance(proxy, endpoint Place) distance {
	bothHaveRegions := proxy.Region != "" && endpoint.Region != ""
	hasSameZone := proxy.Zone != "" && proxy.Zone == endpoint.Zone
	switch {
	case bothHaveRegions && proxy.Region != endpoint.Region:
		return elsewhere
	case p == Zone && hasSameZone:
		return sameZone
	case bothHaveRegions:
		return sameRegion
	}
	return elsewhere
}

// Rank returns the endpoints for a derived name, as a proxy gets them. assignment is the result
// of [fsm.ServedEndpoints], and index that of the endpoints. The distance divides each stored priority, so
// a near standby still comes after a distant primary. The new priorities have no gaps, which gRPC rejects.
// If there would be more than Envoy accepts, the stored ones stay.
func Rank(name string, assignment []byte, index uint64, proxy Proxy) (body []byte, version string) {
	_, p := Split(name)
	distanceOf := func(group []byte) distance { return p.distance(proxy.Place, placeOfGroup(group)) }
	if proxy.GRPC {
		distanceOf = joinUnweighted(assignment, distanceOf)
	}
	orderOf := func(group []byte) uint64 {
		stored := encoded.Uint(group, encoded.LocalityPriority)
		return stored*uint64(distances) + uint64(distanceOf(group))
	}
	var orders []uint64
	for group := range encoded.Values(assignment, encoded.AssignmentLocalities) {
		orders = append(orders, orderOf(group))
	}
	slices.Sort(orders)
	orders = slices.Compact(orders)

	rest := encoded.Without(assignment, encoded.AssignmentName)
	if len(orders) <= maxPriority+1 {
		rest = encoded.Replace(rest, func(group []byte) []byte {
			priority, _ := slices.BinarySearch(orders, orderOf(group))
			return withPriority(group, priority)
		}, encoded.AssignmentLocalities)
	}
	body = append(encoded.Append(nil, encoded.AssignmentName, []byte(name)), rest...)
	return body, fsm.Version(index, fsm.ResourceHash(body, nil, 0))
}

// joinUnweighted returns distances with which no locality without a weight has a priority to itself. gRPC
// drops such a locality, and would then reject the gap. It joins the farthest locality with a weight in
// its stored priority, so that a standby stays a standby.
func joinUnweighted(assignment []byte, distanceOf func(group []byte) distance) func(group []byte) distance {
	farthest := map[uint64]distance{} // by stored priority
	for group := range encoded.Values(assignment, encoded.AssignmentLocalities) {
		if weightOf(group, encoded.LocalityWeight) > 0 {
			stored := encoded.Uint(group, encoded.LocalityPriority)
			farthest[stored] = max(farthest[stored], distanceOf(group))
		}
	}
	return func(group []byte) distance {
		joined, canJoin := farthest[encoded.Uint(group, encoded.LocalityPriority)]
		if canJoin && weightOf(group, encoded.LocalityWeight) == 0 {
			return joined
		}
		return distanceOf(group)
	}
}

func withPriority(group []byte, priority int) []byte {
	out := encoded.Without(group, encoded.LocalityPriority)
	if priority == 0 {
		return out
	}
	out = protowire.AppendTag(out, encoded.LocalityPriority, protowire.VarintType)
	return protowire.AppendVarint(out, uint64(priority))
}
