package client

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// StreamRoutesQuery selects TCP, TLS and UDP routes.
type StreamRoutesQuery struct {
	Fleet string
	// Search keeps the routes whose name, address, protocol or server names contain it.
	Search string
	// Window, Cursor and Limit are as in [SitesQuery].
	Window time.Duration
	Cursor string
	Limit  int
}

// StreamRoutes returns a page of the tenant's TCP, TLS and UDP routes, worst first.
func (c *Client) StreamRoutes(ctx context.Context, q StreamRoutesQuery) (*wire.StreamRoutes, error) {
	query := queryOf("fleet", q.Fleet, "search", q.Search, "window", duration(q.Window),
		"cursor", q.Cursor, "limit", pageLimit(q.Limit))
	return fetch[wire.StreamRoutes](ctx, c, c.ofTenant("stream-routes"), query)
}
