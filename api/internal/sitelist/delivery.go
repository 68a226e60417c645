package sitelist

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// IsDelivered reports whether a site's last change is known to have reached all proxies. The pending
// changes of other sites do not count, or no site of a busy fleet would ever be delivered.
func (l *Live) IsDelivered(list *List, site *explain.Site) bool {
	f, _ := l.State.Fleet(l.Tenant, l.Fleet)
	complete := f.GetProof().GetSpread()
	before, ok := l.State.Revision(l.Tenant, l.Fleet, complete)
	if complete == 0 || !ok {
		return false
	}
	for _, after := range l.stepsAfter(complete) {
		touched := list.touchedSites(before, after)
		if _, changed := touched[site.Host]; changed || touched == nil {
			return false
		}
		before = after
	}
	return true
}

// stepsAfter returns revisions that lead from an earlier one to the latest. Recent revisions are
// single steps, because [Live.AddChanges] needs the same comparisons. A longer way is one step.
func (l *Live) stepsAfter(earlier uint64) (steps []*fsm.Revision) {
	latest := l.Revision.Info.GetRevision()
	for n := earlier + 1; n <= latest; n++ {
		rev, kept := l.State.Revision(l.Tenant, l.Fleet, n)
		if !kept || latest-earlier > maxChanges {
			return []*fsm.Revision{l.Revision}
		}
		steps = append(steps, rev)
	}
	return steps
}

// UnboundPort returns why no proxy has opened any port of a site, or "".
func (l *Live) UnboundPort(site *explain.Site) (reason string) {
	for _, name := range site.Listeners {
		if reason = l.Listeners.Unbound(name); reason == "" {
			break
		}
	}
	return reason
}

// RejectsCertificate reports whether a proxy is known to reject one of a site's certificates.
func (l *Live) RejectsCertificate(site *explain.Site) bool {
	return l.rejectedCertificate(site).health == wire.TrafficFailing
}
