package xds

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/xds/session"
)

// goalOf returns the goal for a fleet's revision.
func (s *Server) goalOf(tenant, fleet string, revision uint64) goal {
	key := fleetKey{tenant, fleet}
	return goal{fleet: key, revision: revision, baseline: s.hub.baselineOf(key, revision)}
}

// baselineOf returns the baseline against which a revision is judged (see
// session.Moment.WithBaseline), or nil. Revision 0 asks for the state of the proxies rather than the
// progress of a change, so it has no baseline.
func (h *hub) baselineOf(key fleetKey, revision uint64) *session.Baseline {
	h.mu.Lock()
	state := h.state
	h.mu.Unlock()
	if state == nil || revision == 0 {
		return nil
	}
	// A revision that has passed its checks, or that was created by an automatic rollback,
	// is its own baseline.
	number := revision
	rollout, ok := state.Rollout(key.tenant, key.fleet, revision)
	if ok && rolloutstate.PhaseOf(rollout) != rolloutstate.Stable {
		number = rollout.From
	}
	fleet, _ := state.Fleet(key.tenant, key.fleet)
	if number == 0 || number > fleet.GetProof().GetSpread() {
		return nil
	}
	from, hasFrom := state.Revision(key.tenant, key.fleet, number)
	to, hasTo := state.Revision(key.tenant, key.fleet, revision)
	if !hasFrom || !hasTo {
		return nil
	}
	return &session.Baseline{Revision: from, ChangeIndex: to.Info.GetIndex()}
}

// Baseline lets the stream's session tell whether a rejection counts against a revision.
func (st *stream) Baseline(revision uint64) *session.Baseline {
	return st.server.hub.baselineOf(st.fleet.key, revision)
}

// RevisionBeforeCanary lets the stream's session check a gRPC client's listeners at the same stage as
// route configurations (see fsm.Delivery.Checked). It returns nil outside a rollout's canary step.
func (st *stream) RevisionBeforeCanary(revision uint64) *fsm.Revision {
	h := st.server.hub
	h.mu.Lock()
	state := h.state
	h.mu.Unlock()
	r, ok := state.Rollout(st.id.Tenant, st.id.Fleet, revision)
	if !ok || r.From == 0 {
		return nil
	}
	hasCanaries := r.Steps[0].GetStep().GetProxies() > 0
	inFirstStep := r.Step == 0 && !rolloutstate.HasSpread(r)
	if !hasCanaries || !inFirstStep {
		return nil
	}
	before, _ := state.Revision(r.Tenant, r.Fleet, r.From)
	return before
}
