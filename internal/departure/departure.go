// Package departure decides which disconnected proxies are not expected to return, and has the leader
// record them as retired. A retired proxy no longer counts against its fleet's availability.
//
// A proxy without an agent does not say whether it has crashed or was removed, and its record stays for
// days. These rules keep redeployments and scale-downs from counting as an outage for that long. A wrong
// guess corrects itself: if a retired proxy returns, its whole absence counts.
package departure

import (
	"cmp"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// reconnectGrace is how long a proxy may be disconnected, as it is during a restart.
	reconnectGrace = 30 * time.Second
	// replacementOverlap is how long a proxy may keep running after its replacement has connected.
	replacementOverlap = 5 * time.Minute
	// scaledDownAfter is how long a proxy that was not replaced is expected to return.
	scaledDownAfter = 15 * time.Minute
	// minZoneSize is the number of proxies from which an empty zone is an outage, not a scale-down.
	minZoneSize = 10
)

// Fleet is one fleet's proxies at a point in time.
type Fleet struct {
	State        *fsm.State
	Tenant, Name string
	Now          time.Time
	// EnvoyDown reports whether an ephemeral agent is online without an Envoy. Its machine then still
	// exists. It is called only for the agents of disconnected proxies.
	EnvoyDown func(*fsmpb.Agent) bool
}

// Retirable returns the IDs of the disconnected proxies that are not retired yet, and are not expected
// to return. It returns none for a fleet without a connected proxy, which is an outage.
func (f Fleet) Retirable() []string {
	var departed []*fsmpb.Proxy
	var arrivals []int64
	occupied := map[zone]bool{}
	for row := range f.State.ProxiesOf(f.Tenant, f.Name) {
		arrivals = append(arrivals, row.GetFirstSeen())
		if len(row.GetStreams()) > 0 {
			occupied[zoneOf(row)] = true
		} else {
			departed = append(departed, row)
		}
	}
	if len(occupied) == 0 {
		return nil
	}
	lost := lostZones(departed, occupied)
	replaced := f.replaced(departed, arrivals, lost)
	var ids []string
	for _, row := range departed {
		if row.GetRetiredAt() != 0 {
			continue
		}
		if replaced[row] || f.scaledDown(row, lost[zoneOf(row)]) {
			ids = append(ids, row.GetId())
		}
	}
	return ids
}

// agentOf returns the agent that runs a proxy, or nil.
func (f Fleet) agentOf(row *fsmpb.Proxy) *fsmpb.Agent {
	agent, _ := f.State.Access().Agent(f.Tenant, row.GetId())
	if agent.GetFleet() != f.Name {
		return nil
	}
	return agent
}

// scaledDown reports whether a disconnected proxy was probably stopped on purpose. In a lost zone, that
// takes an explicit statement.
func (f Fleet) scaledDown(row *fsmpb.Proxy, zoneLost bool) bool {
	left := time.Unix(0, row.GetChangedAt())
	if f.Now.Sub(left) < reconnectGrace {
		return false
	}
	agent := f.agentOf(row)
	removed := agent == nil && row.GetEnrolment() != ""
	switch {
	case removed || agent.GetDrain() != nil:
		return true
	case zoneLost:
		return false
	case agent != nil:
		return agent.GetEphemeral() && !f.EnvoyDown(agent)
	}
	// Such a proxy probably still runs, with an outdated configuration.
	lockedOut := row.GetDismissed() || fsm.ExpiresSoon(row.GetCredential(), left)
	return !lockedOut && f.Now.Sub(left) >= scaledDownAfter
}

// replaced lets each arrival of a new proxy replace one departed proxy that never had an agent.
func (f Fleet) replaced(departed []*fsmpb.Proxy, arrivals []int64, lost map[zone]bool) map[*fsmpb.Proxy]bool {
	var retired, inLostZones, others []*fsmpb.Proxy
	for _, row := range departed {
		switch {
		case row.GetEnrolment() != "" || f.agentOf(row) != nil:
		case row.GetRetiredAt() != 0:
			retired = append(retired, row)
		case lost[zoneOf(row)]:
			inLostZones = append(inLostZones, row)
		default:
			others = append(others, row)
		}
	}
	slices.Sort(arrivals)
	arrivals = unusedArrivals(arrivals, retired)
	replaced := map[*fsmpb.Proxy]bool{}
	arrivals = match(others, arrivals, replaced)

	// A recent arrival may belong to a redeployment in another zone, whose old proxy is still running.
	settled, _ := slices.BinarySearch(arrivals, f.Now.Add(-replacementOverlap).UnixNano())
	match(inLostZones, arrivals[:settled], replaced)
	return replaced
}

// match marks one departed proxy as replaced for each of the sorted arrivals, and returns the others.
func match(departed []*fsmpb.Proxy, arrivals []int64, replaced map[*fsmpb.Proxy]bool) []int64 {
	// The latest come first, so that an old outage does not use up the arrivals of a redeployment.
	slices.SortFunc(departed, func(a, b *fsmpb.Proxy) int { return cmp.Compare(replaceableFrom(b), replaceableFrom(a)) })
	for _, row := range departed {
		last := len(arrivals) - 1
		if last >= 0 && arrivals[last] >= replaceableFrom(row) {
			arrivals = arrivals[:last]
			replaced[row] = true
		}
	}
	return arrivals
}

// unusedArrivals removes, from sorted arrivals, one for each retired proxy that an arrival can have
// replaced. Otherwise, one new proxy would replace another departed one at every check.
func unusedArrivals(arrivals []int64, retired []*fsmpb.Proxy) []int64 {
	// In this order, each proxy takes the latest possible arrival in one pass from the end.
	slices.SortFunc(retired, func(a, b *fsmpb.Proxy) int {
		return cmp.Or(cmp.Compare(b.GetRetiredAt(), a.GetRetiredAt()), cmp.Compare(replaceableFrom(b), replaceableFrom(a)))
	})
	var unused []int64
	last := len(arrivals) - 1
	for _, row := range retired {
		for ; last >= 0 && arrivals[last] > row.GetRetiredAt(); last-- {
			unused = append(unused, arrivals[last])
		}
		if last >= 0 && arrivals[last] >= replaceableFrom(row) {
			last--
		}
	}
	slices.Reverse(unused)
	return slices.Concat(arrivals[:last+1], unused)
}

// replaceableFrom returns the earliest log time at which a departed proxy's replacement can have
// connected. Proxies that were started together do not replace each other.
func replaceableFrom(row *fsmpb.Proxy) int64 {
	return max(row.GetFirstSeen()+int64(reconnectGrace), row.GetChangedAt()-int64(replacementOverlap))
}

// zone identifies an availability zone. Zone names can repeat across regions.
type zone struct{ region, name string }

func zoneOf(row *fsmpb.Proxy) zone {
	return zone{region: row.GetLocality().GetRegion(), name: row.GetLocality().GetZone()}
}

// lostZones returns the zones without a connected proxy that had at least minZoneSize expected proxies
// when the last one left.
func lostZones(departed []*fsmpb.Proxy, occupied map[zone]bool) map[zone]bool {
	emptySince := map[zone]int64{}
	for _, row := range departed {
		if z := zoneOf(row); z.name != "" && !occupied[z] {
			emptySince[z] = max(emptySince[z], row.GetChangedAt())
		}
	}
	size := map[zone]int{}
	lost := map[zone]bool{}
	for _, row := range departed {
		z := zoneOf(row)
		since, empty := emptySince[z]
		wasExpected := row.GetRetiredAt() == 0 || row.GetRetiredAt() > since
		if empty && wasExpected {
			size[z]++
			lost[z] = size[z] >= minZoneSize
		}
	}
	return lost
}
