package client

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// TrafficOptions select a fleet's live traffic. The zero value uses the server's defaults.
type TrafficOptions struct {
	// Window is between 30 seconds and 5 minutes. The default is each proxy's latest metrics interval.
	Window time.Duration
	// Search keeps the clusters and listeners whose names contain it.
	Search string
	// Limit is the maximum number of clusters, and of listeners.
	Limit int
}

// FleetTraffic returns a fleet's live traffic by cluster and listener, worst first.
func (c *Client) FleetTraffic(ctx context.Context, fleet string, o TrafficOptions) (*wire.FleetTraffic, error) {
	var limit string
	if o.Limit != 0 {
		limit = strconv.Itoa(o.Limit)
	}
	query := queryOf("window", duration(o.Window), "search", o.Search, "limit", limit)
	return fetch[wire.FleetTraffic](ctx, c, c.ofTenant("fleets", fleet, "traffic"), query)
}

// TrafficSummaries returns a page of summaries for the named fleets, or for all fleets if none is
// named. cursor is empty, or Next of the previous page.
func (c *Client) TrafficSummaries(ctx context.Context, cursor string, fleets ...string) (*wire.TrafficSummaries, error) {
	query := queryOf("cursor", cursor, "fleets", strings.Join(fleets, ","))
	return fetch[wire.TrafficSummaries](ctx, c, c.ofTenant("traffic"), query)
}

// TrafficTimeline returns the requests and errors of the last five minutes. If fleet is empty, it sums
// all fleets that the caller may see.
func (c *Client) TrafficTimeline(ctx context.Context, fleet string) (*wire.TrafficTimeline, error) {
	return fetch[wire.TrafficTimeline](ctx, c, c.ofTenant("traffic", "timeline"), queryOf("fleet", fleet))
}
