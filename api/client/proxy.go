package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"

	"github.com/org/envoy-control-plane/api/wire"
)

// ProxyQuery selects proxies. Empty fields select all.
type ProxyQuery struct {
	Fleet string
	// Status is wire.StatusConnected or wire.StatusDisconnected. wire.SyncSynced, wire.SyncPending and
	// wire.SyncRejected select among the connected proxies.
	Status string
	// Search holds search terms. Each must occur in the proxy's ID, address, build, region, zone or
	// labels.
	Search string
	// Exact is a pointer so that queries remain comparable.
	Exact *ProxyFilter
}

// ProxyFilter selects proxies by exact values. A nil field selects all proxies, and an empty value
// selects those without such a value. Disconnected proxies have no node and no revision.
type ProxyFilter struct {
	Zone     *string
	Build    *string
	Node     *string
	Revision *string
	// Labels have the form NAME=VALUE. A proxy must match all of them.
	Labels []string
	Region *string
}

func (q ProxyQuery) query() url.Values {
	query := queryOf("fleet", q.Fleet, "status", q.Status, "search", q.Search)
	f := q.Exact
	if f == nil {
		return query
	}
	values := map[string]*string{"region": f.Region, "zone": f.Zone, "build": f.Build, "node": f.Node, "revision": f.Revision}
	for name, value := range values {
		if value != nil {
			query.Set(name, *value)
		}
	}
	for _, label := range f.Labels {
		query.Add("label", label)
	}
	return query
}

// Proxies lists the tenant's proxies by ID.
func (c *Client) Proxies(ctx context.Context, q ProxyQuery) iter.Seq2[wire.Proxy, error] {
	return pages[wire.Proxy](ctx, c, c.ofTenant("proxies"), q.query(), rowsPerPage)
}

// ProxyGroups counts the selected proxies for each value of a key, which is "region", "zone",
// "build", "node", "fleet", "revision" or "label:NAME".
func (c *Client) ProxyGroups(ctx context.Context, by string, q ProxyQuery) iter.Seq2[wire.ProxyGroup, error] {
	query := q.query()
	query.Set("by", by)
	// The nodes count all proxies for each page, so the pages are as large as possible.
	return pages[wire.ProxyGroup](ctx, c, c.ofTenant("proxy-groups"), query, wire.MaxLimit)
}

// Rejections lists the current rejections (NACKs) from connected proxies, grouped by error message.
// An empty fleet selects all fleets.
func (c *Client) Rejections(ctx context.Context, fleet string) iter.Seq2[wire.RejectionGroup, error] {
	return pages[wire.RejectionGroup](ctx, c, c.ofTenant("rejections"), queryOf("fleet", fleet), rowsPerPage)
}

// Expiries lists the certificates of connected proxies and secrets, earliest expiry first.
func (c *Client) Expiries(ctx context.Context) iter.Seq2[wire.Expiry, error] {
	return pages[wire.Expiry](ctx, c, c.ofTenant("expiries"), nil, rowsPerPage)
}

// GetProxy returns a proxy.
func (c *Client) GetProxy(ctx context.Context, id string) (*wire.Proxy, error) {
	return fetch[wire.Proxy](ctx, c, c.ofTenant("proxies", id), nil)
}

// DeleteProxy deletes the record of a disconnected proxy.
func (c *Client) DeleteProxy(ctx context.Context, id string) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("proxies", id), "")
}

// ProxyConfig returns a proxy's desired configuration and, if known, its actual configuration. If
// content is true, the result includes the content of the resources.
func (c *Client) ProxyConfig(ctx context.Context, id string, content bool) (*wire.ProxyConfig, error) {
	query := queryOf("content", "false")
	if content {
		query = nil
	}
	return fetch[wire.ProxyConfig](ctx, c, c.ofTenant("proxies", id, "config"), query)
}

// RetryProxy resends the resources of type typ that a proxy rejected. An empty typ selects all
// types.
func (c *Client) RetryProxy(ctx context.Context, id, typ string) (*wire.Retried, error) {
	return send[wire.Retried](ctx, c, http.MethodPost, c.ofTenant("proxies", id, "retry"), queryOf("type", typ), nil)
}
