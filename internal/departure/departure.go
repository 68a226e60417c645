// Package departure decides which disconnected proxies are not expected to return, and has the leader
// record them as retired. A retired proxy no longer counts against its fleet's availability. The list of
// problems and the metrics use the same rules.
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
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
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

// Verdict explains the absence of a disconnected proxy.
type Verdict int

// The verdicts.
const (
	// Reconnecting means that the proxy has only just disconnected.
	Reconnecting Verdict = iota
	// Missing means that nothing explains the absence.
	Missing
	// InLostZone means that the proxy's whole zone is missing.
	InLostZone
	// Replaced means that a new proxy has taken the place of one without an agent.
	Replaced
	// Removed means that the proxy's machine was drained, unenrolled or removed by an autoscaler.
	Removed
	// ScaledDown means that a proxy without an agent has stayed away while the rest of its fleet serves.
	ScaledDown
)

// isExpected reports whether the proxy is expected to return.
func (v Verdict) isExpected() bool { return v == Reconnecting || v == Missing || v == InLostZone }

// Departure is a disconnected proxy.
type Departure struct {
	Proxy   *fsmpb.Proxy
	Verdict Verdict
}

// Fleet is one fleet's proxies at a point in time.
type Fleet struct {
	State        *fsm.State
	Tenant, Name string
	Now          time.Time
	// EnvoyDown reports whether an ephemeral agent is online without an Envoy. Its machine then still
	// exists. It is called only for the agents of disconnected proxies.
	EnvoyDown func(*fsmpb.Agent) bool
}

// Departures returns the fleet's disconnected proxies, sorted by ID.
func (f Fleet) Departures() []Departure {
	c := f.takeCensus()
	replaced := f.replaced(c)
	departures := make([]Departure, len(c.departed))
	for i, row := range c.departed {
		departures[i] = Departure{Proxy: row, Verdict: f.judge(row, replaced[row], c.lost[zoneOf(row)])}
	}
	return departures
}

// CountReplaced returns the number of departures with the verdict Replaced. It does not call EnvoyDown.
func (f Fleet) CountReplaced() int { return len(f.replaced(f.takeCensus())) }

// Retirable returns the IDs of the disconnected proxies that are not retired yet, and are not expected
// to return. It returns none for a fleet without a connected proxy, which is an outage.
func (f Fleet) Retirable() []string {
	c := f.takeCensus()
	if !c.anyConnected {
		return nil
	}
	replaced := f.replaced(c)
	var ids []string
	for _, row := range c.departed {
		if row.GetRetiredAt() == 0 && !f.judge(row, replaced[row], c.lost[zoneOf(row)]).isExpected() {
			ids = append(ids, row.GetId())
		}
	}
	return ids
}

// MayBeAway reports whether a machine is drained, or may have been removed by an autoscaler. For
// envoyDown, see [Fleet].
func MayBeAway(agent *fsmpb.Agent, envoyDown func(*fsmpb.Agent) bool) bool {
	return agent.GetDrain() != nil || agent.GetEphemeral() && !envoyDown(agent)
}

// census has the facts about a fleet on which all verdicts depend.
type census struct {
	departed []*fsmpb.Proxy
	// arrivals has the log time of each proxy's first connection, sorted.
	arrivals     []int64
	anyConnected bool
	// lost is empty without a connected proxy, because the whole fleet is then lost.
	lost map[zone]bool
}

func (f Fleet) takeCensus() census {
	var c census
	occupied := map[zone]bool{}
	for row := range f.State.ProxiesOf(f.Tenant, f.Name) {
		c.arrivals = append(c.arrivals, row.GetFirstSeen())
		if len(row.GetStreams()) > 0 {
			occupied[zoneOf(row)] = true
		} else {
			c.departed = append(c.departed, row)
		}
	}
	slices.Sort(c.arrivals)
	c.anyConnected = len(occupied) > 0
	if c.anyConnected {
		c.lost = lostZones(c.departed, occupied)
	}
	return c
}

// judge guesses whether a proxy was stopped on purpose. In a lost zone, that takes an explicit statement.
func (f Fleet) judge(row *fsmpb.Proxy, replaced, zoneLost bool) Verdict {
	if replaced {
		return Replaced
	}
	left := time.Unix(0, row.GetChangedAt())
	agent := agentstatus.AgentOf(f.State, row)
	unenrolled := agent == nil && row.GetEnrolment() != ""
	retired := row.GetRetiredAt() != 0
	// Such a proxy probably still runs, with an outdated configuration.
	lockedOut := row.GetDismissed() || fsm.ExpiresSoon(row.GetCredential(), left)
	switch {
	case f.Now.Sub(left) < reconnectGrace:
		return Reconnecting
	case unenrolled || agent.GetDrain() != nil:
		return Removed
	case zoneLost && !retired:
		return InLostZone
	case MayBeAway(agent, f.EnvoyDown):
		return Removed
	case agent != nil:
		return Missing
	case retired, !lockedOut && f.Now.Sub(left) >= scaledDownAfter:
		return ScaledDown
	}
	return Missing
}

// replaced lets each arrival of a new proxy replace one departed proxy that never had an agent.
func (f Fleet) replaced(c census) map[*fsmpb.Proxy]bool {
	var retired, inLostZones, others []*fsmpb.Proxy
	for _, row := range c.departed {
		switch {
		case row.GetEnrolment() != "" || agentstatus.AgentOf(f.State, row) != nil:
		case row.GetRetiredAt() != 0:
			retired = append(retired, row)
		case c.lost[zoneOf(row)]:
			inLostZones = append(inLostZones, row)
		default:
			others = append(others, row)
		}
	}
	used, arrivals := splitArrivals(c.arrivals, retired)
	replaced := map[*fsmpb.Proxy]bool{}
	arrivals = match(others, arrivals, replaced)

	// A recent arrival may belong to a redeployment in another zone, whose old proxy is still running.
	settled, _ := slices.BinarySearch(arrivals, f.Now.Add(-replacementOverlap).UnixNano())
	spare := match(inLostZones, arrivals[:settled], replaced)

	// The record of a retired proxy does not say why it was retired, and a scale-up can follow a scale-down.
	remaining := slices.Concat(used, spare, arrivals[settled:])
	slices.Sort(remaining)
	match(retired, remaining, replaced)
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

// splitArrivals sets aside, from sorted arrivals, one for each retired proxy that an arrival can have
// replaced. Otherwise, one new proxy would replace another departed one at every check. The unused
// arrivals stay sorted.
func splitArrivals(arrivals []int64, retired []*fsmpb.Proxy) (used, unused []int64) {
	// In this order, each proxy takes the latest possible arrival in one pass from the end.
	slices.SortFunc(retired, func(a, b *fsmpb.Proxy) int {
		return cmp.Or(cmp.Compare(b.GetRetiredAt(), a.GetRetiredAt()), cmp.Compare(replaceableFrom(b), replaceableFrom(a)))
	})
	last := len(arrivals) - 1
	for _, row := range retired {
		for ; last >= 0 && arrivals[last] > row.GetRetiredAt(); last-- {
			unused = append(unused, arrivals[last])
		}
		if last >= 0 && arrivals[last] >= replaceableFrom(row) {
			used = append(used, arrivals[last])
			last--
		}
	}
	slices.Reverse(unused)
	return used, slices.Concat(arrivals[:last+1], unused)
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
