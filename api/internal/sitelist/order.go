package sitelist

import (
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// orderLifetime is the time for which a node reuses the order of a long list of sites. The figures on
// each page are always current.
const orderLifetime = 2 * time.Second

// Order groups sites by health, worst first. Each group is sorted by host.
type Order [7][]*explain.Site

// rank returns the index of a health value in an Order.
func rank(health string) int {
	return slices.Index([]string{
		wire.TrafficFailing, wire.TrafficDegraded, wire.SiteSlow, wire.TrafficNoData, wire.SiteMaintenance,
		wire.TrafficHealthy, wire.TrafficIdle,
	}, health)
}

// Order groups sites that are sorted by host. It does not need latencies.
func (l *Live) Order(sites []*explain.Site) *Order {
	var out Order
	for _, site := range sites {
		t := l.trend(site, site.Statistics)
		health := l.count(site.Statistics, l.Log.Sites[site.Host], &t).health
		if site.Maintenance {
			health = wire.SiteMaintenance
		}
		row := wire.SiteTraffic{Health: l.fault(site).worsen(health)}
		l.amendSite(site, &row)
		i := rank(row.Health)
		out[i] = append(out[i], site)
	}
	return &out
}

// Load returns the requests per second and the percentage of errors that Site would report. Like Order,
// it does not need latencies.
func (l *Live) Load(site *explain.Site) (perSecond, errorPercent float64, measured bool) {
	x := l.figures(site, site.Statistics, l.Log.Sites[site.Host])
	if x.ErrorPercent == nil {
		return 0, 0, false
	}
	return x.RequestsPerSecond, *x.ErrorPercent, true
}

type recentOrder struct {
	order  *Order
	window time.Duration
	at     time.Time
}

// KeepOrder remembers the order of all the list's sites for RecentOrder.
func (l *List) KeepOrder(order *Order, window time.Duration, now time.Time) {
	l.order.Store(&recentOrder{order, window, now})
}

// RecentOrder returns the order that was last kept, or nil if that is too old or for another window.
func (l *List) RecentOrder(window time.Duration, now time.Time) *Order {
	if r := l.order.Load(); r != nil && r.window == window && now.Sub(r.at) < orderLifetime {
		return r.order
	}
	return nil
}
