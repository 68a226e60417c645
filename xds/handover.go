package xds

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/internal/orphan"
	"github.com/org/envoy-control-plane/internal/wait"
)

// A node that is behind (Deps.Behind) cannot know whether another node is current, so its proxies
// find out. It ends their streams, and refuses each proxy for long enough to try the other nodes. A
// proxy that keeps returning has found none, and is served. It keeps its configuration meanwhile.
const (
	// The streams are ended in at most handoverSteps steps.
	handoverStep  = 100 * time.Millisecond
	handoverSteps = 80
	// refuseFor is how long a proxy is refused. The time between two attempts counts up to maxAttemptGap,
	// because the proxy may have spent it on another node.
	refuseFor     = 8 * time.Second
	maxAttemptGap = 3 * time.Second
	// searchEvery is how often a proxy is sent away: the other nodes may have regained their quorum.
	searchEvery = 2 * time.Minute
	// No new search begins while more than maxReturning proxies, and over a third of those sent away,
	// have kept returning for returningAfter. Otherwise a lost quorum would cause a reconnect storm.
	maxReturning   = 100
	returningAfter = time.Second
	// maxSearches limits memory. Further proxies are served.
	maxSearches = 100_000
)

// search is a proxy's attempt to reach another node.
type search struct {
	began, last time.Time
	refused     time.Duration
}

// handover sends proxies to other nodes while this one is behind.
type handover struct {
	server *Server
	active atomic.Bool

	mu       sync.Mutex
	searches map[Identity]*search
	starts   map[Identity]*start
	futile   bool // see maxReturning
}

func newHandover(s *Server) *handover {
	return &handover{server: s, searches: map[Identity]*search{}, starts: map[Identity]*start{}}
}

func errBehind() error { return status.Error(codes.Unavailable, orphan.NodeBehind) }

func (h *handover) run(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) {
		for perStep := 0; h.server.deps.Behind() && wait.Sleep(ctx, handoverStep); {
			perStep = max(perStep, h.server.Streams()/handoverSteps+1)
			h.active.Store(true)
			h.step(perStep, time.Now())
		}
		h.active.Store(false)
		h.mu.Lock()
		h.searches = map[Identity]*search{}
		h.starts = map[Identity]*start{}
		h.mu.Unlock()
	}
}

// step sends up to n more proxies away. It closes their connections too, because a load balancer
// chooses a node only for a new connection.
func (h *handover) step(n int, now time.Time) {
	s, peers := h.server, map[string]struct{}{}
	for _, st := range h.due(s.tracked(), n, now) {
		st.end(errBehind())
		peers[st.peer] = struct{}{}
	}
	for _, rpc := range s.trackedMetricStreams() {
		if h.refusesTelemetry(rpc.id) {
			endRPC(rpc, errBehind())
			peers[peerAddress(rpc.Context())] = struct{}{}
		}
	}
	if len(peers) > 0 {
		s.conns.closeSoon(peers)
	}
}

// due begins up to n searches, and returns the streams of all proxies that are being refused.
func (h *handover) due(open []*stream, n int, now time.Time) (due []*stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetStarts(now)
	returning := 0
	for id, x := range h.searches {
		if now.Sub(x.began) >= searchEvery {
			delete(h.searches, id)
		} else if x.refused >= returningAfter {
			returning++
		}
	}
	h.futile = returning > max(maxReturning, len(h.searches)/3)
	for _, st := range open {
		if now.Sub(st.session.Since) < startGrace {
			continue
		}
		if n > 0 && h.begin(st.id, now) {
			n--
		}
		if x := h.searches[st.id]; x != nil && x.refused < refuseFor {
			due = append(due, st)
		}
	}
	return due
}

// begin begins a search if the proxy has none and the limits allow it; h.mu is held.
func (h *handover) begin(id Identity, now time.Time) bool {
	if h.futile || len(h.searches) >= maxSearches || h.searches[id] != nil {
		return false
	}
	h.searches[id] = &search{began: now, last: now}
	return true
}

// refuses reports whether a new xDS stream that claims resources is refused.
func (h *handover) refuses(id Identity, now time.Time) bool {
	if !h.active.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.begin(id, now)
	x := h.searches[id]
	if x == nil {
		return false
	}
	x.refused += min(now.Sub(x.last), maxAttemptGap)
	x.last = now
	return x.refused < refuseFor
}

// refusesTelemetry reports whether a proxy must send its metrics and logs elsewhere. The node that
// serves its xDS stream always accepts them.
func (h *handover) refusesTelemetry(id Identity) bool {
	return h.active.Load() && h.server.reporter.streamsOf(id) == 0
}

// refuse returns the error for a refused stream, and closes its connection unless a starting
// proxy needs it.
func (h *handover) refuse(ctx context.Context, id Identity) error {
	if from := peerAddress(ctx); !h.awaitsRetry(id, from) {
		h.server.conns.closeSoon(map[string]struct{}{from: {}})
	}
	return errBehind()
}

func peerAddress(ctx context.Context) string {
	if from, ok := peer.FromContext(ctx); ok && from.Addr != nil {
		return from.Addr.String()
	}
	return ""
}
