package client

import (
	"context"
	"net/url"

	"github.com/org/envoy-control-plane/api/wire"
)

// ReportQuery selects the time range and filters of a report on the client's tenant.
type ReportQuery = wire.ReportQuery

func reportValues(q ReportQuery) url.Values {
	return queryOf("fleet", q.Fleet, "kind", q.Kind, "by", q.By, "interval", q.Interval,
		"name", q.Name, "proxy", q.Proxy, "labels", q.Labels, "group", q.Group,
		"since", instant(q.Since), "until", instant(q.Until), "limit", pageLimit(q.Limit), "cursor", q.Cursor)
}

func report[T any](ctx context.Context, c *Client, name string, q ReportQuery) (*wire.Report[T], error) {
	return fetch[wire.Report[T]](ctx, c, c.ofTenant("reports", name), reportValues(q))
}

// ReportChanges returns one page of the report on who changed what and when, newest first.
func (c *Client) ReportChanges(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedChange], error) {
	return report[wire.ReportedChange](ctx, c, "changes", q)
}

// ReportConvergence returns one page of the report on how long revisions took to reach their
// proxies, newest first.
func (c *Client) ReportConvergence(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedConvergence], error) {
	return report[wire.ReportedConvergence](ctx, c, "convergence", q)
}

// ReportRejections returns one page of the report on rejections (NACKs), most frequent first.
func (c *Client) ReportRejections(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedRejections], error) {
	return report[wire.ReportedRejections](ctx, c, "rejections", q)
}

// ReportProxies returns one page of proxy counts by build, newest first.
func (c *Client) ReportProxies(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedProxies], error) {
	return report[wire.ReportedProxies](ctx, c, "proxies", q)
}

// ReportAvailability returns one page of fleet availability by month or day, newest first.
func (c *Client) ReportAvailability(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedAvailability], error) {
	return report[wire.ReportedAvailability](ctx, c, "availability", q)
}

// ReportMetrics returns one page of a proxy metric's values over time, newest first.
func (c *Client) ReportMetrics(ctx context.Context, q ReportQuery) (*wire.Report[wire.ReportedMetric], error) {
	return report[wire.ReportedMetric](ctx, c, "metrics", q)
}
