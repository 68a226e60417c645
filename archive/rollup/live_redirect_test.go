package rollup

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestNotModifiedIsNoRedirect(t *testing.T) {
	const route = "envoy.virtual_host=shop envoy.route=p"
	for _, withLabels := range []bool{true, false} {
		c := newCollector(t)
		s := c.open(t, "p1")
		end := noon.Add(time.Second)
		for i, at := range []time.Time{noon, end} {
			n := float64(i)
			if withLabels {
				take(t, s, at, counted("vhost.route.upstream_rq_xx", route+" envoy.response_code_class=3", 5*n),
					counted("vhost.route.upstream_rq", route+" envoy.response_code=304", 3*n),
					counted("vhost.route.upstream_rq", route+" envoy.response_code=302", 2*n))
			} else {
				take(t, s, at, counted("vhost.shop.route.p.upstream_rq_3xx", "", 5*n), counted("vhost.shop.route.p.upstream_rq_304", "", 3*n))
			}
		}
		q := &trafficpb.Query{
			Tenant: "default", Fleets: []string{"edge"}, TimelineSlot: traffic.TimelineSlot(end),
			Rows: &trafficpb.Selection{Routes: true, WindowMs: 30_000},
		}
		routes := traffic.MergeRoutes([]*trafficpb.Answer{{Fleets: c.live.Answer(q, end)}})["edge"]
		if got := routes.Trend([]string{"shop.route.p"}).Latest; got != (traffic.Outcomes{Successes: 5, Redirects: 2}) {
			t.Errorf("with labels: %t: %+v", withLabels, got)
		}
	}
}
