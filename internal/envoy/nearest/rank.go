package nearest

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// maxPriority is the highest priority that Envoy accepts.
const maxPriority = 128

// Place is the part of a locality that the ranking reads.
type Place struct{ Region, Zone string }

// PlaceOf returns the place of a proxy's locality, which may be nil.
func PlaceOf(l *fsmpb.Locality) Place { return Place{l.GetRegion(), l.GetZone()} }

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

// Rank returns the endpoints for a derived name, as a proxy at a place gets them. assignment is the result
// of [fsm.ServedEndpoints], and index that of the endpoints. The distance divides each stored priority, so
// a near standby still comes after a distant primary. The new priorities have no gaps, which gRPC rejects.
// If there would be more than Envoy accepts, the stored ones stay.
func Rank(name string, assignment []byte, index uint64, proxy Place) (body []byte, version string) {
	_, p := Split(name)
	orderOf := func(group []byte) uint64 {
		stored := encoded.Uint(group, encoded.LocalityPriority)
		return stored*uint64(distances) + uint64(p.distance(proxy, placeOfGroup(group)))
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

func withPriority(group []byte, priority int) []byte {
	out := encoded.Without(group, encoded.LocalityPriority)
	if priority == 0 {
		return out
	}
	out = protowire.AppendTag(out, encoded.LocalityPriority, protowire.VarintType)
	return protowire.AppendVarint(out, uint64(priority))
}
