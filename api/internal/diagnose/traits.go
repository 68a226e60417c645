package diagnose

import (
	"math"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxCoincidence is the highest probability with which as many healthy proxies, picked at random, may
// share a trait that is worth mentioning.
const maxCoincidence = 0.001

// trait is a property that can set some of a fleet's proxies apart.
type trait struct {
	// phrase precedes the value in a cause.
	phrase string
	// of returns "" if a proxy has no single value.
	of func(*fsmpb.Proxy) string
}

// sharedTraits describes the zone, build and node that the affected proxies share and the fleet's healthy
// ones do not. Each description begins with "; ", so that the result can be appended to a cause.
func sharedTraits(affected, healthy []*fsmpb.Proxy) (text string) {
	if len(affected) < 2 || len(healthy) == 0 {
		return ""
	}
	for _, t := range []trait{
		{phrase: "all are in zone ", of: func(row *fsmpb.Proxy) string { return row.GetLocality().GetZone() }},
		{phrase: "all run ", of: (*fsmpb.Proxy).GetBuild},
		{phrase: "all are connected to node ", of: soleNode},
	} {
		value := t.of(affected[0])
		if value == "" || t.count(affected, value) < len(affected) {
			continue
		}
		healthyShare := float64(t.count(healthy, value)) / float64(len(healthy))
		if math.Pow(healthyShare, float64(len(affected))) <= maxCoincidence {
			text += "; " + t.phrase + value
		}
	}
	return text
}

func (t trait) count(rows []*fsmpb.Proxy, value string) (n int) {
	for _, row := range rows {
		if t.of(row) == value {
			n++
		}
	}
	return n
}

// soleNode returns the node that has all of a proxy's streams, or "".
func soleNode(row *fsmpb.Proxy) string {
	streams := row.GetStreams()
	isElsewhere := func(s *fsmpb.Stream) bool { return s.GetNode() != streams[0].GetNode() }
	if len(streams) == 0 || slices.ContainsFunc(streams, isElsewhere) {
		return ""
	}
	return streams[0].GetNode()
}
