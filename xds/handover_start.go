package xds

import (
	"maps"
	"time"
)

// A proxy that has just started may have had a newer configuration than a node that is behind, so such
// a node refuses it too. The proxy serves no traffic meanwhile, so it must be admitted soon if it finds
// no other node.
//
// Its requests do not show whether it has been searching since its last attempt, or was served elsewhere
// and has restarted again. Its connection does, because that ends with the process. So the node leaves
// the connection open, and admits a proxy that is still waiting on it some time later.
const (
	// refuseStartFor is how long a proxy without a configuration is refused on one connection.
	refuseStartFor = 2 * time.Second
	// A proxy's first retries are less than quickRetry apart. Their connections are closed, so that a
	// load balancer chooses again.
	quickRetry = time.Second
	// maxStartConnections admits a proxy that never reuses a connection, as behind some HTTP/2 proxies.
	maxStartConnections = 20
	// startGrace is how long an admitted proxy has to load its configuration before it is sent away.
	startGrace = 5 * time.Second
)

// start describes the latest attempts of a proxy without a configuration.
type start struct {
	// peer identifies the latest connection, which was first used at the time connected.
	peer            string
	connected, last time.Time
	// connections counts those since the proxy was last admitted.
	connections int
	// keepOpen means that the proxy's next attempt should use the same connection.
	keepOpen bool
}

// refusesStart reports whether a new xDS stream that claims no resources is refused. rotates means
// that the proxy has several addresses of nodes, which it tries in turn.
func (h *handover) refusesStart(id Identity, peer string, rotates bool, now time.Time) bool {
	if !h.active.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.starts[id]
	if x == nil {
		if len(h.starts) >= maxSearches {
			return false
		}
		x = &start{}
		h.starts[id] = x
	}
	reused := x.peer == peer && !x.connected.IsZero()
	if !reused {
		x.peer = peer
		x.connected = now
		x.connections++
	}
	refused := now.Sub(x.connected) < refuseStartFor && x.connections < maxStartConnections
	// A new connection restarts the wait, which would only delay a proxy that has tried the other nodes.
	triedOthers := rotates && reused
	x.keepOpen = refused && (triedOthers || now.Sub(x.last) >= quickRetry)
	x.last = now
	if !refused {
		x.connections = 0
		// The proxy may have missed a current node, so an earlier search must not excuse it from the next.
		delete(h.searches, id)
	}
	return refused
}

// awaitsRetry reports whether a connection must stay open for the next attempt of a starting proxy.
func (h *handover) awaitsRetry(id Identity, peer string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.starts[id]
	return x != nil && x.peer == peer && x.keepOpen
}

// forgetStarts forgets the proxies that have stopped trying; h.mu is held.
func (h *handover) forgetStarts(now time.Time) {
	maps.DeleteFunc(h.starts, func(_ Identity, x *start) bool { return now.Sub(x.last) >= searchEvery })
}
