package xds

import "github.com/org/envoy-control-plane/fsm/fsmpb"

// The state ignores the reports of a proxy for whose record it has no room. Rollouts do not protect such
// a proxy, so its reports are repeated once there is room.

// latestReports has a stream's latest verdict for each type URL, and its subscribed types under "".
type latestReports map[string]*fsmpb.ProxyReport

// keepIfUnrecorded keeps a report that the state may ignore; r.mu is held.
func (r *reporter) keepIfUnrecorded(st *stream, url string, p *fsmpb.ProxyReport) {
	kept, unrecorded := r.unrecorded[st]
	if !unrecorded {
		return
	}
	if kept == nil {
		kept = latestReports{}
		r.unrecorded[st] = kept
	}
	kept[url] = p
}

// repeatIgnored reports the streams without a record again, if their tenant has room. That may suffice
// for only one of thousands, so one call repeats at most a batch.
func (r *reporter) repeatIgnored() {
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.state.Load()
	if state == nil || state.Index() < r.appliedIndex {
		return // the reports may only seem ignored
	}
	if last, _ := state.NodeStart(r.config.NodeID); last.GetStart() != r.nodeStart() {
		return // the state ignores all reports of this process
	}
	hasRoom := map[string]bool{}
	for st, kept := range r.unrecorded {
		if len(r.queue) >= maxBatchReports {
			return
		}
		if r.reporting(st) || st.standby.Load() || r.registered(state, st) {
			continue
		}
		tenant := st.id.Tenant
		if _, checked := hasRoom[tenant]; !checked {
			hasRoom[tenant] = state.CanRecordProxy(tenant)
		}
		if hasRoom[tenant] {
			r.register(st)
			for _, p := range kept {
				r.enqueue(p)
			}
		}
	}
}
