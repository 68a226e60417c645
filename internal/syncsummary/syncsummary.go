// Package syncsummary shortens the nodes' reports of how far a fleet's proxies are.
//
// Nearly all proxies of a fleet are synced with the same revision, and the state already records
// which proxy is connected to which node. A node therefore lists only the exceptions, and sends a
// checksum of the other proxies' IDs. The reader takes those IDs from its state. The state lags
// behind the connections, so the reader compares the checksum and, if it differs, asks for full
// reports. A summary thus never leads to another result than a full report would. Some proxy of a
// large fleet is always connecting or leaving, so a node also names those.
package syncsummary

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Sync is how far a proxy, or one of its streams, is with a revision.
type Sync struct {
	Proxy    string
	State    fsmpb.ProxySync_State
	Revision uint64
	// Detail says why the proxy is not synced. It may be nil if the proxy is synced.
	Detail *fsmpb.ProxySync
}

// SyncOf converts a node's report of a proxy.
func SyncOf(p *fsmpb.ProxySync) Sync {
	return Sync{Proxy: p.GetProxy(), State: p.GetState(), Revision: p.GetRevision(), Detail: p}
}

// merge combines two reports of one proxy with [fsm.WorseSync]. It passes copies, which stay on the
// stack, because a Detail may be nil or shared.
func merge(a, b Sync) Sync {
	first := &fsmpb.ProxySync{State: a.State, Revision: a.Revision}
	second := &fsmpb.ProxySync{State: b.State, Revision: b.Revision}
	worse := fsm.WorseSync(first, second)
	merged := a
	if worse == second {
		merged = b
	}
	merged.Revision = worse.Revision
	return merged
}

// message returns the report as a node sends it. It may change s.Detail.
func (s Sync) message() *fsmpb.ProxySync {
	p := s.Detail
	if p == nil {
		p = &fsmpb.ProxySync{}
	}
	p.Proxy = s.Proxy
	p.State = s.State
	p.Revision = s.Revision
	return p
}

// ByProxy returns the worst stream of each proxy, by the proxy's ID.
func ByProxy(streams []Sync) map[string]*fsmpb.ProxySync {
	proxies := make(map[string]*fsmpb.ProxySync, len(streams))
	for _, s := range streams {
		proxies[s.Proxy] = fsm.WorseSync(proxies[s.Proxy], s.message())
	}
	return proxies
}

// Report returns a node's report of its streams of one fleet, in no particular order. With
// summarize, it omits the proxies that are synced with the most common revision, except the unsettled
// ones, whose records may be outdated.
func Report(streams []Sync, summarize bool, unsettled ...string) *fsmpb.FleetAnswer {
	usual := usualRevision(streams)
	isUnsettled := make(map[string]bool, len(unsettled))
	for _, id := range unsettled {
		isUnsettled[id] = true
	}
	isUsual := func(s Sync) bool {
		isSynced := s.State == fsmpb.ProxySync_SYNCED && s.Revision == usual
		return summarize && isSynced && !isUnsettled[s.Proxy]
	}
	listed := map[string]*fsmpb.ProxySync{}
	for _, s := range streams {
		if !isUsual(s) {
			listed[s.Proxy] = fsm.WorseSync(listed[s.Proxy], s.message())
		}
	}
	hashes := make([]uint64, 0, len(streams)-len(listed))
	for _, s := range streams {
		if !isUsual(s) {
			continue
		}
		if other, ok := listed[s.Proxy]; ok {
			listed[s.Proxy] = fsm.WorseSync(other, s.message())
		} else {
			hashes = append(hashes, xxhash.Sum64String(s.Proxy))
		}
	}
	out := &fsmpb.FleetAnswer{Proxies: make([]*fsmpb.ProxySync, 0, len(listed))}
	for _, p := range listed {
		out.Proxies = append(out.Proxies, p)
	}
	if len(hashes) == 0 {
		return out
	}
	out.Omitted = &fsmpb.OmittedProxies{Revision: usual}
	for id := range isUnsettled {
		if listed[id] == nil {
			out.Omitted.Departed = append(out.Omitted.Departed, id)
		}
	}
	slices.Sort(hashes)
	for _, hash := range slices.Compact(hashes) { // a proxy may have several streams
		out.Omitted.Count++
		out.Omitted.Checksum += hash
	}
	return out
}

// usualRevision returns the revision with which most streams are synced.
func usualRevision(streams []Sync) (usual uint64) {
	counts := map[uint64]int{}
	for _, s := range streams {
		if s.State == fsmpb.ProxySync_SYNCED {
			counts[s.Revision]++
		}
	}
	for revision, n := range counts {
		if n > counts[usual] {
			usual = revision
		}
	}
	return usual
}
