package xds

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

// The state records the types of a proxy that does not ask for both clusters and listeners. Canaries are
// chosen by them. They also tell an Envoy with static clusters from one whose clusters are warming.

// allTypesAfter is how long after its start a stream has normally asked for all types that it needs. Envoy
// asks for listeners when its clusters have warmed.
const allTypesAfter = 30 * time.Second

func (st *stream) isEnvoy() bool { return strings.HasPrefix(st.about.GetBuild(), "envoy/") }

// publishTypes updates subscribedTypes; st.mu is held.
func (st *stream) publishTypes() {
	var urls []string
	for url := range st.session.Subscriptions() {
		urls = append(urls, url)
	}
	if st.session.IsWarming() {
		urls = append(urls, fsm.TypeCluster) // it is sent them unasked
	}
	st.subscribedTypes.Store(&urls)
}

// showsNoCDS reports whether the first request of a type suggests that an Envoy does not use CDS on this
// stream. A starting one asks for listeners only after its clusters, and a reconnecting one does the same
// unless it is warming. The record must say so before the proxy's next reconnect, which may come sooner
// than allTypesAfter: a record without types would keep it pending forever. st.mu is held.
func (st *stream) showsNoCDS(r *session.Request) bool {
	if r.TypeURL != fsm.TypeListener || !st.isEnvoy() || st.session.Subscription(fsm.TypeCluster) != nil {
		return false
	}
	isStarting := st.fresh && len(r.Initial) == 0 && r.Version == ""
	isUnknown := st.earlierRecord() == nil && st.server.stale.Load() == 0 // a stale state may lack the record
	return isStarting || isUnknown
}

func (st *stream) startReportingTypes() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.typesDue = true
	st.reportTypes()
}

// reportTypes reports the stream's types if that is due, unless they are known already. A warming proxy
// lacks one that it will ask for. st.mu is held.
func (st *stream) reportTypes() {
	if !st.typesDue || st.closed || st.standby.Load() || st.session.IsWarming() {
		return
	}
	var types []string
	for url := range st.session.Subscriptions() {
		if content.KindOf(url).Known() {
			types = append(types, url)
		}
	}
	asksForBoth := slices.Contains(types, fsm.TypeCluster) && slices.Contains(types, fsm.TypeListener)
	if !st.session.Aggregated() || asksForBoth {
		types = nil
	}
	r := st.server.reporter
	known := r.proxyRow(st.id.Tenant, st.id.Proxy).GetTypes()
	if st.reportedTypes != nil {
		known = st.reportedTypes.Types // the state may not have them yet
	}
	if slices.Equal(types, known) {
		return
	}
	st.reportedTypes = &fsmpb.ProxyReport_Asks{Types: types}
	p := reportOf(st)
	p.Report = &fsmpb.ProxyReport_Asks_{Asks: st.reportedTypes}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepIfUnrecorded(st, "", p)
	r.enqueue(p)
}

// earlierRecord returns the proxy's record, or nil if it had none before this stream.
func (st *stream) earlierRecord() *fsmpb.Proxy {
	r := st.server.reporter
	row := r.proxyRow(st.id.Tenant, st.id.Proxy)
	for _, s := range row.GetStreams() {
		isThisStream := s.Node == r.config.NodeID && s.NodeStart == r.nodeStart() && s.Number == st.session.Number
		if isThisStream && s.Since == row.FirstSeen {
			return nil
		}
	}
	return row
}

// UsesCDS implements session.Host. Only a record from before this stream is evidence.
// A proxy that also has streams of single services may get its clusters on one of those.
func (st *stream) UsesCDS(usesLDS bool) bool {
	row := st.earlierRecord()
	if !st.isEnvoy() || row == nil {
		return false
	}
	if slices.ContainsFunc(row.Streams, func(s *fsmpb.Stream) bool { return !s.Aggregated }) {
		return false
	}
	if len(row.Types) == 0 {
		return usesLDS
	}
	return slices.Contains(row.Types, fsm.TypeCluster) && st.asksOnlyFor(row.Types)
}

// asksOnlyFor reports whether recorded types can be those of this stream's predecessor. A proxy may divide
// its types among several aggregated streams, and the record then has those of the last one to report.
// st.mu is held.
func (st *stream) asksOnlyFor(types []string) bool {
	for url := range st.session.Subscriptions() {
		if content.KindOf(url).Known() && !slices.Contains(types, url) {
			return false
		}
	}
	return true
}
