package xds

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/session"
)

// Limits for the verdicts (rejections and recoveries) of one proxy, because each one is replicated:
// paceBurst at once, then one in each paceInterval.
const (
	paceBurst    = 20
	paceInterval = time.Second
)

// pace limits how often the verdicts of a proxy are reported. A client can make the server send
// rejected resources again and again, but must not cause as many writes. Reconnecting does not help,
// because the limit is that of the proxy, not of a stream.
type pace struct {
	spent float64 // part of the burst that is used
	at    time.Time
	// delayed are the newest verdicts beyond the limit, by type.
	delayed map[string]*report
}

// spend uses up one verdict. It returns false if the limit is reached.
func (p *pace) spend(now time.Time) bool {
	p.spent = max(0, p.spent-now.Sub(p.at).Seconds()/paceInterval.Seconds())
	p.at = now
	if p.spent > paceBurst-1 {
		return false
	}
	p.spent++
	return true
}

// admitVerdict reports whether a verdict can be queued now. If not, it is delayed, and replaces an
// older one of its type; r.mu is held.
func (r *reporter) admitVerdict(url string, v *fsmpb.ProxyReport, now time.Time) bool {
	key := proxyKey{v.Tenant, v.Id}
	p := r.paces[key]
	if p == nil {
		p = &pace{at: now, delayed: map[string]*report{}}
		r.paces[key] = p
	}
	if p.spend(now) {
		delete(p.delayed, url)
		return true
	}
	if _, ok := p.delayed[url]; ok || len(p.delayed) < session.MaxTypes {
		p.delayed[url] = r.newReport(v)
	}
	r.metrics.reports.WithLabelValues("paced").Inc()
	return false
}

// releaseDelayed queues delayed verdicts as far as the limits allow. It also forgets rejections
// that are in the state, and proxies that have been quiet.
func (r *reporter) releaseDelayed(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, some := range r.unreported {
		row := r.proxyRow(key.Tenant, key.Proxy)
		for url, x := range some {
			if row.GetFleet() != key.Fleet || slices.ContainsFunc(row.GetRejections(), func(known *fsmpb.Rejection) bool {
				return known.TypeUrl == url && known.Version == x.Version && known.Revision == x.Revision
			}) {
				delete(some, url)
			}
		}
		if len(some) == 0 {
			delete(r.unreported, key)
		}
	}
	for key, p := range r.paces {
		for url, v := range p.delayed {
			if !p.spend(now) {
				break
			}
			delete(p.delayed, url)
			r.push(v)
		}
		if len(p.delayed) == 0 && now.Sub(p.at) > paceBurst*paceInterval {
			delete(r.paces, key)
		}
	}
}
