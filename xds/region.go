package xds

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// xDS has no redirect. To move a proxy to its own region, a node ends its streams, and the proxy
// tries its next address or its load balancer chooses again. If that leads to another remote node,
// that node does the same. The proxy may be unable to reach its region's nodes at all, so each node
// counts its tries and backs off.
const (
	// quickTries is how many times a node moves a proxy without waiting.
	quickTries = 3
	// The wait before each further try doubles from minTryWait to maxTryWait.
	minTryWait = 10 * time.Second
	maxTryWait = time.Hour
	// passOnAfter replaces Config.SettledAfter for a proxy that arrived with its configuration. Such a
	// proxy may have to pass several nodes, and is not in the middle of its start.
	passOnAfter = 3 * time.Second
	// forgetTriesAfter is much longer than maxTryWait, because a proxy also waits on other nodes.
	forgetTriesAfter = 24 * time.Hour
	// maxRemoteProxies limits memory. Further proxies stay where they are.
	maxRemoteProxies = 100_000
	// maxShares limits the streams of a region's nodes to a multiple of the cluster's fair share.
	maxShares = 2
)

// tries are a node's attempts to move one proxy to its region.
type tries struct {
	region string
	count  int
	last   time.Time
}

// due reports whether the wait after the last try has passed.
func (t tries) due(now time.Time) bool {
	if t.count < quickTries {
		return true
	}
	wait := minTryWait
	for i := quickTries; i < t.count && wait < maxTryWait; i++ {
		wait *= 2
	}
	return now.Sub(t.last) >= min(wait, maxTryWait)
}

// regionOf returns the region of a node, or "" if it has none or is unknown.
func regionOf(loads []Load, node string) string {
	for _, l := range loads {
		if l.Node == node {
			return l.Region
		}
	}
	return ""
}

// balancedWith returns the nodes with which a node shares its streams: those of its region, or all
// if it has none.
func balancedWith(loads []Load, self string) []Load {
	region := regionOf(loads, self)
	if region == "" {
		return loads
	}
	return slices.DeleteFunc(slices.Clone(loads), func(l Load) bool { return l.Region != region })
}

// excessAcrossRegions is like streamsToMove, but for the share of the whole cluster. It is 0 for a node
// without a region, for which the two are the same.
func excessAcrossRegions(loads []Load, self string) int {
	if regionOf(loads, self) == "" || reconnecting(loads) {
		return 0
	}
	return excess(loads, self)
}

// lacksHome reports whether a proxy has no region with an open node. Only such proxies are balanced
// across regions. moveToRegions moves only the others, so neither undoes the other's moves.
func (b *balancer) lacksHome(st *stream) bool {
	for _, region := range b.open {
		if region != "" && region == st.region() {
			return false
		}
	}
	return true
}

// roomInOtherRegions returns how many more streams the open nodes of each other region can take. It
// omits the regions that can take none. A node without a region gets no result, because it may be in
// any of them.
func roomInOtherRegions(loads []Load, self string) map[string]int {
	own := regionOf(loads, self)
	if own == "" {
		return nil
	}
	limit := maxShares * fairShare(loads)
	room := map[string]int{}
	for _, l := range loads {
		elsewhere := l.Region != "" && l.Region != own
		if l.Open && elsewhere {
			room[l.Region] += limit - l.Streams
		}
	}
	maps.DeleteFunc(room, func(_ string, streams int) bool { return streams <= 0 })
	return room
}

// moveToRegions ends the streams of proxies that belong to other regions, and returns their number.
func (b *balancer) moveToRegions(loads []Load, now time.Time) (moved int) {
	room := roomInOtherRegions(loads, b.server.config.NodeID)
	if len(room) == 0 || reconnecting(loads) {
		return 0
	}
	peers := map[string]struct{}{}
	limit := moveRate(fairShare(loads))
	for key, streams := range b.proxies(func(st *stream) bool { return room[st.region()] > 0 }) {
		if moved >= limit {
			break
		}
		region := streams[0].region()
		earlier, known := b.tries[key]
		mayTry := earlier.due(now) && (known || len(b.tries) < maxRemoteProxies)
		if !mayTry || room[region] <= 0 {
			continue
		}
		if !mayPassOn(streams, now) || b.rollingOut(streams[0].id) {
			continue
		}
		b.tries[key] = tries{region: region, count: earlier.count + 1, last: now}
		b.end(streams, errRemote(), peers)
		room[region] -= len(streams)
		moved += len(streams)
	}
	if moved > 0 {
		b.server.conns.closeSoon(peers)
	}
	return moved
}

// resetTries forgets the tries that no longer suggest that a proxy cannot reach its region: a node
// has opened there, or the proxy has arrived.
func (b *balancer) resetTries(loads []Load, now time.Time) {
	open := map[string]string{}
	reopened := map[string]bool{}
	for _, l := range loads {
		if !l.Open {
			continue
		}
		open[l.Node] = l.Region
		if b.open[l.Node] != l.Region {
			reopened[l.Region] = true
		}
	}
	b.open = open
	maps.DeleteFunc(b.tries, func(key proxyKey, t tries) bool {
		expired := now.Sub(t.last) > forgetTriesAfter
		return expired || reopened[t.region] || b.hasArrived(key, t.region)
	})
}

// hasArrived reports whether a proxy is connected, and only to open nodes of a region.
func (b *balancer) hasArrived(key proxyKey, region string) bool {
	state := b.server.reporter.state.Load()
	if state == nil {
		return false
	}
	row, _ := state.Proxy(key.tenant, key.proxy)
	remote := func(s *fsmpb.Stream) bool { return b.open[s.GetNode()] != region }
	return len(row.GetStreams()) > 0 && !slices.ContainsFunc(row.GetStreams(), remote)
}

// mayPassOn reports whether a proxy can be moved towards its region now. Its streams must be
// confirmed (stale.go), or hasArrived could take an earlier visit for the result of this try.
func mayPassOn(streams []*stream, now time.Time) bool {
	for _, st := range streams {
		minAge := st.server.config.SettledAfter
		if st.resumed {
			minAge = min(minAge, passOnAfter)
		}
		if now.Sub(st.session.Since) < minAge {
			return false
		}
		if !st.settled() || !st.confirmed() {
			return false
		}
	}
	return true
}

// region returns the region of the proxy's locality, or "" if it has none.
func (st *stream) region() string { return st.about.GetLocality().GetRegion() }

func errRemote() error {
	return status.Error(codes.Unavailable,
		"rebalancing: a control plane node in this proxy's region is available; reconnect to another node")
}
