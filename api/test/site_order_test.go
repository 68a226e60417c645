package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

// TestSiteOrder reads all pages of each order. A long list takes another path than a short one.
func TestSiteOrder(t *testing.T) {
	t.Parallel()
	for _, idle := range []int{1, 60} {
		t.Run(fmt.Sprint(idle, " idle sites"), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
				d.Traffic = siteTraffic(map[string][2]float64{
					"blog.route.rest": {20, 0}, "cdn.route.rest": {1000, 0}, "shop.route.rest": {90, 10}, "wiki.route.rest": {1, 1},
				}, nil)
			}).withFleet()
			var idleNames []string
			for i := range idle {
				idleNames = append(idleNames, fmt.Sprintf("idle%02d", i))
			}
			r.putWebEndpoint()
			r.change(web, rawSites(append([]string{"wiki", "plain", "shop", "cdn", "blog"}, idleNames...)...))
			for order, want := range map[string]string{
				"health":  "wiki shop * plain blog cdn IDLE",
				"name":    "* blog cdn IDLE plain shop wiki",
				"traffic": "cdn shop blog wiki IDLE * plain",
				"errors":  "wiki shop cdn blog IDLE * plain",
			} {
				want = strings.Replace(want, "IDLE", strings.Join(idleNames, " "), 1)
				if got := r.sitesInOrder(order); got != want {
					t.Errorf("by %s: got %s, want %s", order, got, want)
				}
			}

			first := decoded[wire.Sites](r.get(siteListPath+"?order=name&limit=2"), 200)
			if blog := first.Items[1].Traffic; blog.RequestsPerSecond != 2 || blog.P50Ms == nil {
				t.Errorf("the figures of a page sorted by name: %+v", blog)
			}
			r.get(siteListPath + "?order=traffic&cursor=" + first.Next).refused(wire.CodeInvalidCursor)
			r.get(siteListPath+"?order=size").refused(wire.CodeInvalidParameter, "query.order")
		})
	}
}

func (r *rig) sitesInOrder(order string) string {
	var names []string
	for cursor := ""; ; {
		page := decoded[wire.Sites](r.get(siteListPath+"?limit=3&order="+order+"&cursor="+cursor), 200)
		for _, s := range page.Items {
			names = append(names, strings.TrimSuffix(s.Host, ".test"))
		}
		cursor = page.Next
		if cursor == "" {
			return strings.Join(names, " ")
		}
	}
}
