package session

import (
	"time"

	"github.com/org/envoy-control-plane/xds/content"
)

// Due is the result of Next: either a response to send, or the times at which to call Next again.
type Due struct {
	Frame *content.Frame // nil if nothing is due
	Nonce Nonce
	// Wake is when a closed gate times out, or zero if none will. Heartbeat is when the next
	// heartbeat is due, in nanoseconds since the Unix epoch, or 0 if there is none.
	Wake      time.Time
	Heartbeat int64
}

// Next chooses the next response that is due and puts it in flight. view is the revision that the
// proxy should have. The order is make-before-break:
//
//  1. new and changed clusters, keeping the removed ones for now
//  2. endpoints and all other types that are never gated, keeping the removed extensions
//  3. listeners, once the proxy has ACKed the clusters
//  4. routes, once it has ACKed the listeners
//  5. removal of listeners
//  6. removal of extensions, which listeners and clusters may have used
//  7. removal of clusters, once the proxy has ACKed the extensions that may have used them
//
// No step waits longer than GateTimeout for an ACK. A NACK also opens the gate, so the valid
// remainder of the change is sent. Only removals wait, indefinitely, while the proxy rejects the change
// or may use the resources (removal.go).
func (s *Session) Next(view *content.View, now time.Time) Due {
	g := gates{Moment: s.At(view, now)}
	g.endBurstIfDue()
	g.resendRejected()
	f := g.heartbeat() // first, so that constant changes cannot starve heartbeats
	if f == nil {
		f = g.nextResponse()
	}
	if f == nil {
		f = g.heartbeat() // nextResponse may have found that the proxy already has some resources
	}
	if f != nil {
		return Due{Frame: f, Nonce: Nonce{s.Number, s.nonces}}
	}
	if s.isolations != nil {
		g.recordDelivered()
	}
	if s.host.Starting() {
		if g.triedStable() {
			s.learn(Started{})
			return s.Next(s.host.NextView(), now)
		}
		g.wakeBy(now.Add(g.config.WarmingGrace / 4))
	}
	if s.again {
		s.again = false
		return s.Next(view, now)
	}
	return Due{Wake: g.wake, Heartbeat: g.heartbeatAt}
}

// gates decides which response is due next. It uses one view for all types: with a newer view for
// the later types, a proxy could receive routes before their clusters.
type gates struct {
	Moment

	wake        time.Time // see Due
	heartbeatAt int64
}

func (g *gates) nextResponse() *content.Frame {
	clusters, listeners := g.role(content.RoleCluster), g.role(content.RoleListener)
	subscribed := clusters
	if clusters == nil {
		clusters = g.unaskedClusters()
	}
	if f := g.offer(clusters, g.Aggregated(), true); f != nil {
		return f
	}
	clustersPending := g.awaitsAck(clusters)
	if clusters == nil {
		clustersPending = g.mayAskForClusters()
	}
	var extensions *typeState // nil unless their removal must wait
	for _, t := range g.types {
		if t.kind.Role != content.RoleFree {
			continue
		}
		if t.kind.IsExtension() && g.Aggregated() {
			if listeners.subscribesToManagers() {
				continue
			}
			if g.Protocol == content.Delta { // the state-of-the-world protocol cannot remove extensions
				extensions = t
			}
			// Listeners and routes must not overtake the extensions that wait behind managers.
			clustersPending = clustersPending || t.withholds() && g.awaitsAck(t)
		}
		if f := g.offer(t, t == extensions, true); f != nil {
			return f
		}
		if g.warming(t, subscribed) {
			t.requireRefresh()
			return g.offer(t, false, true)
		}
	}
	if f := g.offer(listeners, g.Aggregated(), !clustersPending || listeners.startsWithoutClusters(clusters)); f != nil {
		return f
	}
	listenersPending := g.awaitsAck(listeners) || clustersPending && g.gated(listeners)
	routesPending := false
	for _, t := range g.types {
		if t.kind.Role != content.RoleRoute {
			continue
		}
		if f := g.offer(t, false, !clustersPending && !listenersPending || t.startsWithoutClusters(clusters)); f != nil {
			return f
		}
		routesPending = routesPending || g.awaitsAck(t) || g.gated(t)
	}
	extensionsHeld := listeners.subscribesToManagers()
	if !g.Aggregated() || clustersPending || listenersPending || routesPending || extensionsHeld || g.rejectsChange() ||
		g.reconnecting(clusters) || g.stale() > 0 {
		return nil
	}
	if f := g.offer(listeners, false, true); f != nil {
		return f
	}
	if g.isolations != nil && g.retainsOlder() {
		return nil
	}
	if !g.reconnecting(extensions) {
		if f := g.offer(extensions, false, true); f != nil {
			return f
		}
	}
	if g.mayRejectExtension() {
		return nil
	}
	return g.offer(clusters, false, true)
}

// subscribesToManagers reports whether the proxy is loading a listener with discovered managers. Envoy
// asks for each in a request of its own, and then ACKs the listener. Until then it is sent no extensions:
// a NACK would end its wait for the remaining managers. This gate has no timeout, because the proxy could
// not process a response any sooner.
func (t *typeState) subscribesToManagers() bool {
	return t != nil && t.state() == stateInFlight && t.inFlight.frame.NeedsManagers
}

// withholds reports whether the response in flight has only the first part of a change.
func (t *typeState) withholds() bool {
	return t.state() == stateInFlight && t.inFlight.frame.To.Partial
}

// mayAskForClusters reports whether the stream may still subscribe to clusters. If Envoy's stream
// breaks while its clusters are warming, the next stream subscribes to listeners and routes
// immediately, but to clusters only after they have warmed.
func (g *gates) mayAskForClusters() bool {
	opens := g.Since.Add(g.config.GateTimeout)
	if !g.Aggregated() || !g.now.Before(opens) {
		return false
	}
	g.wakeBy(opens)
	return true
}

// reconnecting reports whether the proxy has just reconnected and may not have subscribed to all of
// its types yet. Its routes or listeners may still refer to the resources of t that would be removed.
func (g *gates) reconnecting(t *typeState) bool {
	over := g.Since.Add(g.config.WarmingGrace)
	if t == nil || !t.resumed || !g.now.Before(over) ||
		g.role(content.RoleListener) != nil && g.role(content.RoleRoute) != nil {
		return false
	}
	g.wakeBy(over)
	return true
}

// startsWithoutClusters reports whether the proxy has no resources of this type yet and has not
// subscribed to clusters. In that case nothing can break, and the proxy may need this type to learn
// which clusters to request.
func (t *typeState) startsWithoutClusters(clusters *typeState) bool {
	return t != nil && clusters == nil && !t.resumed
}

// gated reports whether the type has a response that waits at a closed gate.
func (g *gates) gated(t *typeState) bool {
	return t != nil && t.state() == stateGated && t.waiting.To != t.sent
}

// awaitsAck reports whether later steps must wait for the ACK or NACK of this type's response.
func (g *gates) awaitsAck(t *typeState) bool {
	if t == nil || !t.awaitsAnswer() {
		return false
	}
	opens := t.inFlight.since.Add(g.config.GateTimeout)
	if !g.now.Before(opens) {
		return false
	}
	g.wakeBy(opens)
	return true
}

// overtake abandons the response in flight if newer content is due and the proxy has not responded
// within GateTimeout, and reports whether it did. Envoy does not ACK while its clusters are
// warming, but it does process the next response. If newer content had to wait for the ACK, a
// rollback could never reach a proxy whose DNS server is unresponsive. Afterwards, it is unknown
// how much of the abandoned response the proxy applied. Removals never overtake, because a rollback
// may need the resources that they remove. The exception is clusters that were sent unasked: it is
// unknown which of them the proxy has accepted, so the one that never warms is among those kept.
func (g *gates) overtake(t *typeState, keepRemoved bool) bool {
	now, sent := t.current(g.view), t.inFlight.frame.To
	removesUnasked := t == g.unasked && !keepRemoved && sent != sent.Base
	isUnchanged := now == sent.Base && t.forced == nil && !t.refresh
	if now == nil || isUnchanged && !removesUnasked {
		return false
	}
	if opens := t.inFlight.since.Add(g.config.GateTimeout); g.now.Before(opens) {
		g.wakeBy(opens)
		return false
	}
	g.rememberUnsubscribed(t)
	g.addToBacklog(t)
	t.abandon()
	return true
}

// wakeBy ensures that Next is called again no later than the given time.
func (g *gates) wakeBy(at time.Time) {
	if g.wake.IsZero() || at.Before(g.wake) {
		g.wake = at
	}
}

// warming reports whether the proxy's clusters are still warming after its last stream broke, which
// shows as a subscription to endpoints but not to clusters. The proxy then needs the endpoints
// again, whatever versions it claims.
func (g *gates) warming(t, clusters *typeState) bool {
	if !t.kind.IsEndpoints() || clusters != nil || !g.Aggregated() || !t.nothingSent() {
		return false
	}
	due := g.Since.Add(g.config.WarmingGrace)
	if !g.now.Before(due) {
		return !t.sent.Empty()
	}
	g.wakeBy(due)
	return false
}

// nothingSent reports whether no response of this type was sent because the proxy was up to date.
func (t *typeState) nothingSent() bool {
	return !t.awaitsAnswer() && t.last.sentAt == 0 && t.sent != nil
}

// offer returns the next response of a type, or nil if none is due or the gate is closed. If
// keepRemoved is true, the response does not remove any resources yet.
func (g *gates) offer(t *typeState, keepRemoved, gateOpen bool) *content.Frame {
	if t == nil || t.awaitsAnswer() && (!gateOpen || !g.overtake(t, keepRemoved)) {
		return nil
	}
	var f *content.Frame
	if iso := g.isolationOf(t); iso != nil {
		f = g.nextIsolated(t, iso, keepRemoved)
	} else {
		f = g.nextFrame(t, g.view, keepRemoved)
	}
	if f == nil {
		return nil
	}
	switch deadline := g.catchUpDeadline(); {
	case !deadline.IsZero() && !f.Empty():
		g.wakeBy(deadline)
	case gateOpen:
		return g.startResponse(t, f, g.now)
	case g.Protocol == content.Delta && f.Misses():
		return g.startMissed(t, f, g.now)
	}
	return nil
}
