package xds

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

// rejected reports a rejection. It returns false if the proxy has too many rejections, or for too
// many types.
func (r *reporter) rejected(st *stream, x *fsmpb.ProxyReport_Rejected) bool {
	x.Version, x.Resources = cutText(x.Version), firstNames(x.Resources)
	p := reportOf(st)
	p.Report = &fsmpb.ProxyReport_Rejected_{Rejected: x}
	if known := r.rejections(st); len(known) >= session.MaxTypes && !hasRejection(known, x.TypeUrl) {
		return false
	}
	return r.queueVerdict(st, x.TypeUrl, p)
}

// Bounds of the names that are stored with a rejection, by number and size.
const (
	maxRejectedNames = 256
	maxRejectedBytes = 16 << 10
)

// firstNames returns the names that are stored with a rejection.
func firstNames(names []string) []string {
	size := 0
	for i, name := range names {
		if size += len(name); i == maxRejectedNames || size > maxRejectedBytes {
			return names[:i]
		}
	}
	return names
}

// reportAgain reports a rejection from an earlier stream again. The state may have forgotten it
// when the proxy connected, and the proxy has still not recovered.
func (r *reporter) reportAgain(st *stream, x *fsmpb.Rejection) {
	r.rejected(st, &fsmpb.ProxyReport_Rejected{
		TypeUrl: x.TypeUrl, Version: x.Version, Detail: x.Detail, Revision: x.Revision, Resources: x.Resources,
	})
}

// rejection returns the proxy's last rejection of a type, nil if there is none or the proxy has
// recovered.
func (r *reporter) rejection(st *stream, url string) *fsmpb.Rejection {
	r.mu.Lock()
	x := r.unreported[st.id][url]
	r.mu.Unlock()
	if x != nil {
		return &fsmpb.Rejection{TypeUrl: url, Version: x.Version, Detail: x.Detail, Revision: x.Revision, Resources: x.Resources}
	}
	for _, x := range slices.Concat(r.rejections(st), st.pastRejections) {
		if x.TypeUrl == url {
			return x
		}
	}
	return nil
}

func (r *reporter) recovered(st *stream, k *content.Kind, revision uint64) {
	p := reportOf(st)
	p.Report = &fsmpb.ProxyReport_Recovered_{Recovered: &fsmpb.ProxyReport_Recovered{
		TypeUrl: k.URL, Revision: revision,
	}}
	r.queueVerdict(st, k.URL, p)
}

// rejections returns the proxy's rejections in the state.
func (r *reporter) rejections(st *stream) []*fsmpb.Rejection {
	if r.idTaken(st.id) {
		return nil
	}
	return r.proxyRow(st.id.Tenant, st.id.Proxy).GetRejections()
}

func hasRejection(known []*fsmpb.Rejection, url string) bool {
	return slices.ContainsFunc(known, func(x *fsmpb.Rejection) bool { return x.TypeUrl == url })
}

// queueVerdict queues a rejection or a recovery. If the queue is long, it replaces older ones of
// the same type.
func (r *reporter) queueVerdict(st *stream, url string, p *fsmpb.ProxyReport) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if st.standby.Load() {
		st.holdVerdict(url, p)
		return false
	}
	r.remember(url, p)
	r.keepIfUnrecorded(st, url, p)
	if r.deps.Cluster == nil {
		return true
	}
	if !r.admitVerdict(url, p, time.Now()) {
		return false
	}
	if len(r.queue) > collapseAbove {
		r.dropQueued(st.session.Number, func(old *fsmpb.ProxyReport) bool {
			return old.GetRejected().GetTypeUrl() == url || old.GetRecovered().GetTypeUrl() == url
		})
	}
	r.enqueue(p)
	return true
}

// remember keeps a rejection until it is in the state or the proxy recovers; r.mu is held.
func (r *reporter) remember(url string, p *fsmpb.ProxyReport) {
	key := Identity{Tenant: p.Tenant, Fleet: p.Fleet, Proxy: p.Id}
	if x := p.GetRejected(); x != nil {
		if r.unreported[key] == nil {
			r.unreported[key] = map[string]*fsmpb.ProxyReport_Rejected{}
		}
		r.unreported[key][url] = x
		return
	}
	if delete(r.unreported[key], url); len(r.unreported[key]) == 0 {
		delete(r.unreported, key)
	}
}
