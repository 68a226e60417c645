package xds

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/session"
)

// canaries reports the open streams of a rollout's canaries. Unlike the counts in the same answer,
// it includes starting and replaced proxies.
func (s *Server) canaries(q *fsmpb.RolloutQuery, baseline *session.Baseline) (out []*fsmpb.ProxySync) {
	now := time.Now()
	for _, st := range s.hub.streamsOf(q.GetTenant(), q.GetCanaries()) {
		st.mu.Lock()
		if !st.closed && !st.standby.Load() && st.id.Fleet == q.GetFleet() {
			at := st.at(now).WithBaseline(baseline)
			p := at.Sync(q.GetRevision())
			p.Proxy, p.AppliedMs = st.id.Proxy, at.SinceApplied().Milliseconds()
			out = append(out, p)
		}
		st.mu.Unlock()
	}
	return out
}

// A disconnection is normally reported only after ProxyGrace. A rollout cannot wait that long: it
// would stall behind a canary that left before the change, and a crashing revision would reach one
// successor after another.

// reportDepartures reports the deferred disconnections of some proxies.
func (r *reporter) reportDepartures(tenant string, ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		r.reportDeferred(proxyKey{tenant, id}, nil)
	}
}

// onTrial reports whether a revision has yet to pass the current step of its fleet's rollout.
func (r *reporter) onTrial(id Identity, revision uint64) bool {
	state := r.state.Load()
	if state == nil {
		return false
	}
	f, _ := state.Fleet(id.Tenant, id.Fleet)
	if revision <= f.GetProof().GetSpread() {
		return false
	}
	rollout, _ := state.RunningRollout(f)
	return rollout.GetTrial() != nil && revision >= rollout.Trial.First
}

// reportStableStart reports that a known proxy has started and receives its assigned revision
// first, as when that is the baseline. Any other start is reported when the proxy leaves the baseline, or
// by reportUnfinishedStart. r.mu is held.
func (r *reporter) reportStableStart(st *stream) {
	if !st.fresh || st.justStarted.Load() || r.proxyRow(st.id.Tenant, st.id.Proxy) == nil {
		return
	}
	r.enqueue(restartOf(st))
}

// reportUnfinishedStart reports the start of a proxy whose stream has ended before it accepted the
// baseline. The baseline need not be stable, so it may have crashed the proxy. This must precede the
// report of the stream's end, which replaces the revision that the previous process had.
func (r *reporter) reportUnfinishedStart(st *stream) {
	if st.justStarted.Load() {
		r.restarted(st)
	}
}

func restartOf(st *stream) *fsmpb.ProxyReport {
	p := reportOf(st)
	p.Report = &fsmpb.ProxyReport_Restarted_{Restarted: &fsmpb.ProxyReport_Restarted{}}
	return p
}
