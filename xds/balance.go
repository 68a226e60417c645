package xds

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/wait"
)

// Load is the number of streams on a node. It comes from gossip and is a few seconds old.
type Load struct {
	Node    string
	Streams int
	// Open: the node accepts streams.
	Open bool
	// Queued is the number of new connections that wait for their handshake.
	Queued int
	// Region is empty for a node that has none.
	Region string
}

// maxQueued is the longest handshake queue of a node that keeps up. In a longer one, proxies may
// exceed their connect timeout, and their retries add to the load.
const maxQueued = 16

func (l Load) congested() bool { return l.Open && l.Queued > maxQueued }

// Queued returns the number of new connections that wait for their handshake.
func (s *Server) Queued() int { return int(s.queued.Load()) }

// Limits for moving streams to other nodes.
const (
	balanceEvery = time.Second
	// minMargin is the smallest margin. A node moves streams only if it has more than its fair
	// share plus a margin.
	minMargin = 10
	// The margin is 1/marginShare of the fair share, if that is more than minMargin.
	marginShare = 10
	// At most 1/moveShare of the margin moves in each balanceEvery. Loads may be moveShare/2
	// intervals old, and still no node falls below its share by more than half the margin.
	moveShare = 8
	maxMoved  = 100
	// stickyFor is how long a proxy that was moved is not moved again.
	stickyFor = 10 * time.Minute
)

// fairShare returns how many streams each open node would have if all had the same number. It is 0
// if no node is open.
func fairShare(loads []Load) int {
	streams, open := 0, 0
	for _, l := range loads {
		streams += l.Streams
		if l.Open {
			open++
		}
	}
	if open == 0 {
		return 0
	}
	return (streams + open - 1) / open
}

// margin returns how many streams a node may have beyond its fair share.
func margin(share int) int { return max(minMargin, share/marginShare) }

// moveRate returns how many streams a node may move in each balanceEvery.
func moveRate(share int) int { return min(max(1, margin(share)/moveShare), maxMoved) }

// reconnecting reports whether a node is congested or hands its streams over. No streams are moved
// then, because the reconnecting proxies need the capacity.
func reconnecting(loads []Load) bool {
	return slices.ContainsFunc(loads, func(l Load) bool {
		handsOver := !l.Open && l.Streams > minMargin
		return handsOver || l.congested()
	})
}

// streamsToMove returns how many streams a node should move away now, to even out the loads of its region.
func streamsToMove(loads []Load, self string) int {
	if reconnecting(loads) {
		return 0
	}
	return excess(balancedWith(loads, self), self)
}

// excess returns how many streams a node should move to the other nodes of a list in this interval.
func excess(loads []Load, self string) int {
	others := false
	own := 0
	for _, l := range loads {
		if l.Node == self {
			own = l.Streams
		} else if l.Open {
			others = true
		}
	}
	if !others {
		return 0
	}
	share := fairShare(loads)
	return min(max(0, own-share-margin(share)), moveRate(share))
}

// balancer moves streams away while the node has more than its fair share, and moves proxies to
// their own regions (region.go).
type balancer struct {
	server *Server
	// movedAt is when proxies were moved to even out the loads. moveShare and stickyFor bound its size.
	movedAt map[proxyKey]time.Time
	// tries has the proxies that were moved towards their region, and are not known to have arrived.
	tries map[proxyKey]tries
	// open has the region of each node that was open in the latest interval.
	open map[string]string
}

func newBalancer(s *Server) *balancer {
	return &balancer{server: s, movedAt: map[proxyKey]time.Time{}, tries: map[proxyKey]tries{}}
}

func (b *balancer) run(ctx context.Context) {
	for wait.Sleep(ctx, balanceEvery) {
		loads := b.server.deps.Loads()
		self := b.server.config.NodeID
		for i := range loads {
			if loads[i].Node == self {
				loads[i].Streams = b.server.Streams() // gossip is older
			}
		}
		now := time.Now()
		b.resetTries(loads, now)
		if !b.server.draining.Load() && !b.server.handover.active.Load() {
			// All kinds of moves lower this node's load, and they share one rate.
			moved := b.moveToRegions(loads, now)
			moved += b.moveMatching(excessAcrossRegions(loads, self)-moved, now, b.lacksHome)
			b.move(streamsToMove(loads, self)-moved, now)
		}
		b.server.metrics.fairShare.Set(float64(fairShare(balancedWith(loads, self))))
		b.server.metrics.remoteProxies.Set(float64(len(b.tries)))
	}
}

// move ends about n streams of any proxies.
func (b *balancer) move(n int, now time.Time) {
	b.moveMatching(n, now, func(*stream) bool { return true })
}

// moveMatching ends about n streams that match, and returns their number. All streams of a proxy are
// moved together.
func (b *balancer) moveMatching(n int, now time.Time, match func(*stream) bool) (moved int) {
	maps.DeleteFunc(b.movedAt, func(_ proxyKey, at time.Time) bool { return now.Sub(at) > stickyFor })
	if n <= 0 {
		return 0
	}
	peers := map[string]struct{}{}
	for key, streams := range b.proxies(match) {
		if moved >= n {
			break
		}
		if _, sticky := b.movedAt[key]; sticky || !settled(streams, now) || b.rollingOut(streams[0].id) {
			continue
		}
		b.movedAt[key] = now
		b.end(streams, errMoved(), peers)
		moved += len(streams)
	}
	if moved > 0 {
		b.server.conns.closeSoon(peers)
	}
	return moved
}

// proxies returns the open streams that match, by proxy.
func (b *balancer) proxies(match func(*stream) bool) map[proxyKey][]*stream {
	proxies := map[proxyKey][]*stream{}
	for _, st := range b.server.tracked() {
		if match(st) {
			key := proxyKey{st.id.Tenant, st.id.Proxy}
			proxies[key] = append(proxies[key], st)
		}
	}
	return proxies
}

// end ends a proxy's streams and adds their peers to a set. The caller closes those connections.
func (b *balancer) end(streams []*stream, reason error, peers map[string]struct{}) {
	for _, st := range streams {
		st.end(reason)
		peers[st.peer] = struct{}{}
	}
	b.server.metrics.moved.Add(float64(len(streams)))
}

// rollingOut reports whether a proxy's fleet is in a step of a rollout. A proxy that has just
// reconnected is pending for a moment, which would pause a step whose timeout has passed.
func (b *balancer) rollingOut(id Identity) bool {
	st := b.server.reporter.state.Load()
	if st == nil {
		return false
	}
	r, _ := st.Rollout(id.Tenant, id.Fleet, 0)
	return rolloutstate.IsProgressing(r) && r.GetFrom() > 0 && !rolloutstate.HasSpread(r)
}

// errMoved ends a stream so that an Envoy with several nodes in its bootstrap connects to the next one.
func errMoved() error {
	return status.Error(codes.Unavailable, "rebalancing: this control plane node has more than its share of streams; reconnect to another node")
}

// settled reports whether a proxy can be moved: its streams are not new, and nothing is in flight
// or due.
func settled(streams []*stream, now time.Time) bool {
	for _, st := range streams {
		if now.Sub(st.session.Since) < st.server.config.SettledAfter || !st.settled() {
			return false
		}
	}
	return true
}

func (st *stream) settled() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return !st.closed && !st.sending && st.at(time.Now()).Settled()
}
