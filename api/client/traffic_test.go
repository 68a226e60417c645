package client_test

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// readTraffic reads the traffic and the route map of the fleet "edge", which has no proxies.
func readTraffic(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	traffic, err := c.FleetTraffic(ctx, "edge", client.TrafficOptions{Window: time.Minute, Search: "a", Limit: 5})
	must(t, err)
	summaries, err := c.TrafficSummaries(ctx, "", "edge")
	must(t, err)
	if traffic.Health != wire.TrafficNoData || len(summaries.Items) != 1 || summaries.Items[0].Fleet != "edge" {
		t.Errorf("got the traffic %+v and the summaries %+v", traffic, summaries)
	}
	timeline, err := c.TrafficTimeline(ctx, "edge")
	must(t, err)
	if timeline.Intervals == nil || len(timeline.Intervals) != 0 {
		t.Errorf("got the timeline %+v, want an empty list without metrics", timeline)
	}
	routes, err := c.RouteMap(ctx, "edge", client.RouteMapQuery{Revision: 2, Search: "shop", Limit: 5})
	must(t, err)
	if routes.Revision != 2 {
		t.Errorf("got the route map %+v, want revision 2", routes)
	}
}
