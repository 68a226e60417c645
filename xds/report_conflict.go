package xds

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

// The state ignores a proxy whose ID belongs to another fleet (fsm.State.ProxyIDTaken). Its streams are
// on standby (agent.go) until the ID is free. They are still served: the proxy may have just moved,
// with the end of its old stream not yet recorded, and a refusal would let whoever claims an ID first
// cut its owner off.

const (
	// conflictCheck is how often unrecorded streams are compared with the state. Events cannot replace
	// this check, because those of proxies are dropped while the outbox is full.
	conflictCheck = time.Second
	// conflictLogInterval is the least time between two warnings about conflicts.
	conflictLogInterval = time.Minute
)

// resolveConflicts moves streams to and from standby as their IDs are taken and freed, and repeats
// ignored reports, until the context ends.
func (s *Server) resolveConflicts(ctx context.Context) {
	var logged time.Time
	for wait.Sleep(ctx, conflictCheck) {
		for _, st := range s.reporter.checkUnrecorded() {
			s.refreshStandby(st)
			if time.Since(logged) >= conflictLogInterval && s.reporter.idTaken(st.id) {
				logged = time.Now()
				st.log().Warn("the proxy's ID is in use in another fleet, so the proxy is served but not listed; "+
					"unless it has just moved, give it a unique ID (this message is rate-limited)", "peer", st.peer)
			}
		}
		s.reporter.repeatIgnored()
	}
}

// checkUnrecorded returns the unrecorded streams that are on standby, or should be.
func (r *reporter) checkUnrecorded() (standby []*stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.state.Load()
	for st := range r.unrecorded {
		switch row := r.proxyRow(st.id.Tenant, st.id.Proxy); {
		case state == nil || r.reporting(st):
		case st.standby.Load() || r.idTaken(st.id):
			standby = append(standby, st)
		case r.registered(state, st):
			delete(r.unrecorded, st)
		case row != nil && row.Fleet != st.id.Fleet:
			r.register(st) // the ID was taken only between two checks
		}
	}
	return standby
}

func (r *reporter) idTaken(id Identity) bool {
	state := r.state.Load()
	return state != nil && state.ProxyIDTaken(id.Tenant, id.Fleet, id.Proxy)
}
