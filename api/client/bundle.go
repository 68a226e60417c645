package client

import (
	"context"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
)

// Apply writes a change set, endpoints and secrets as one command: if any part is rejected, nothing
// is written. fleet may be empty if the bundle has only endpoints and secrets. With
// [ChangeOptions.Create], a missing fleet is created as part of the same command.
func (c *Client) Apply(ctx context.Context, fleet string, b wire.Bundle, o ChangeOptions) (*wire.Applied, error) {
	return c.sendBundle(ctx, "apply", fleet, b, o)
}

// DiffBundle is like a dry run of [Client.Apply], but requires only the viewer role. It skips the
// secrets that the caller may not write.
func (c *Client) DiffBundle(ctx context.Context, fleet string, b wire.Bundle, o ChangeOptions) (*wire.Applied, error) {
	o.DryRun = false // implied
	return c.sendBundle(ctx, "diff", fleet, b, o)
}

func (c *Client) sendBundle(ctx context.Context, verb, fleet string, b wire.Bundle, o ChangeOptions) (*wire.Applied, error) {
	query := o.query()
	if fleet != "" {
		query.Set("fleet", fleet)
	}
	return sendChange[wire.Applied](ctx, c, &request{method: http.MethodPost, path: c.ofTenant(verb), query: query}, o, b)
}
