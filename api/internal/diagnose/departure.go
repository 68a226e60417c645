package diagnose

import (
	"cmp"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A proxy without an agent does not say whether it has crashed or was removed, and its record stays for
// days. These rules keep redeployments and scale-downs from being a problem for that long.
const (
	// replacementOverlap is how long a proxy may keep running after its replacement has connected.
	replacementOverlap = 5 * time.Minute
	// scaledDownAfter is how long a departure is a problem. It leaves time for an alert or a cron job.
	scaledDownAfter = 15 * time.Minute
)

// missingProxies returns those of a fleet's disconnected proxies that are worth listing. scaledDown is
// set if none of them is expected to return.
func (t *tenantCheckup) missingProxies(fleet string, departed []*fsmpb.Proxy) (missing []*fsmpb.Proxy, scaledDown bool) {
	departed = t.withoutReplaced(fleet, departed)
	for _, row := range departed {
		if t.shouldReturn(row) {
			missing = append(missing, row)
		}
	}
	if len(missing) == 0 {
		return departed, true
	}
	return missing, false
}

func (t *tenantCheckup) shouldReturn(row *fsmpb.Proxy) bool {
	// Such a proxy probably still runs, with an outdated configuration.
	lockedOut := row.GetDismissed() || fsm.ExpiresSoon(row.GetCredential(), time.Unix(0, row.GetChangedAt()))
	return lockedOut || agents.ForProxy(t.st, row) != nil || t.age(row.GetChangedAt()) < scaledDownAfter
}

// withoutReplaced lets each new proxy of a fleet replace one departed proxy that has no agent.
func (t *tenantCheckup) withoutReplaced(fleet string, departed []*fsmpb.Proxy) (left []*fsmpb.Proxy) {
	var arrivals []int64
	for row := range t.st.ProxiesOf(t.tenant, fleet) {
		arrivals = append(arrivals, row.GetFirstSeen())
	}
	slices.Sort(arrivals)
	// The latest come first, so that an old scale-down does not use up the arrivals of a redeployment.
	slices.SortFunc(departed, func(a, b *fsmpb.Proxy) int { return cmp.Compare(replaceableFrom(b), replaceableFrom(a)) })
	for _, row := range departed {
		last := len(arrivals) - 1
		hasSuccessor := last >= 0 && arrivals[last] >= replaceableFrom(row)
		if hasSuccessor && agents.ForProxy(t.st, row) == nil {
			arrivals = arrivals[:last]
		} else {
			left = append(left, row)
		}
	}
	return left
}

// replaceableFrom returns the earliest log time at which a departed proxy's replacement can have
// connected. Proxies that were started together do not replace each other.
func replaceableFrom(row *fsmpb.Proxy) int64 {
	return max(row.GetFirstSeen()+int64(reconnectGrace), row.GetChangedAt()-int64(replacementOverlap))
}
