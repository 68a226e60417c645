package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// MaxWait is the maximum value of StatusQuery.Wait.
const MaxWait = 5 * time.Minute

// Fleets lists the tenant's fleets by name.
func (c *Client) Fleets(ctx context.Context) iter.Seq2[wire.Fleet, error] {
	return pages[wire.Fleet](ctx, c, c.ofTenant("fleets"), nil, rowsPerPage)
}

// FleetsWithSecret lists the tenant's fleets that use the named secret.
func (c *Client) FleetsWithSecret(ctx context.Context, name string) iter.Seq2[wire.Fleet, error] {
	return pages[wire.Fleet](ctx, c, c.ofTenant("fleets"), url.Values{"secret": {name}}, rowsPerPage)
}

// GetFleet returns a fleet.
func (c *Client) GetFleet(ctx context.Context, name string) (*wire.Fleet, error) {
	return fetch[wire.Fleet](ctx, c, c.ofTenant("fleets", name), nil)
}

// PutFleet creates a fleet or replaces its labels, and its settings unless they are nil.
func (c *Client) PutFleet(ctx context.Context, name string, in wire.FleetPut) (*wire.FleetWritten, error) {
	return send[wire.FleetWritten](ctx, c, http.MethodPut, c.ofTenant("fleets", name), nil, in)
}

// PatchFleet updates the fields that are set in the patch and leaves the others unchanged.
func (c *Client) PatchFleet(ctx context.Context, name string, in wire.FleetPatch) (*wire.FleetWritten, error) {
	return send[wire.FleetWritten](ctx, c, http.MethodPatch, c.ofTenant("fleets", name), nil, in)
}

// DeleteFleet deletes a fleet. While proxies are connected, force is required; those proxies keep
// their configuration.
func (c *Client) DeleteFleet(ctx context.Context, name string, force bool) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("fleets", name), flag(force))
}

// StatusQuery holds the options for [Client.FleetStatus].
type StatusQuery struct {
	// Revision is the revision to check. Zero means each proxy's current target revision.
	Revision uint64
	// Wait delays the response until every connected proxy is synced, one rejects the revision, or
	// the time expires. It is capped at MaxWait.
	Wait time.Duration
}

// FleetStatus returns the sync status of a fleet's proxies for a revision.
func (c *Client) FleetStatus(ctx context.Context, fleet string, q StatusQuery) (*wire.FleetStatus, error) {
	r := &request{method: http.MethodGet, path: c.ofTenant("fleets", fleet, "status"), wait: min(q.Wait, MaxWait)}
	r.query = queryOf("revision", number(q.Revision))
	if r.wait > 0 {
		r.query.Set("wait", r.wait.String())
	}
	var out wire.FleetStatus
	err := c.do(ctx, r, &out)
	return orNil(&out, err)
}
