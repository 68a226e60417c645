package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Tenants lists all tenants by name.
func (c *Client) Tenants(ctx context.Context) iter.Seq2[wire.Tenant, error] {
	return pages[wire.Tenant](ctx, c, pathOf("tenants"), nil, rowsPerPage)
}

// GetTenant returns a tenant.
func (c *Client) GetTenant(ctx context.Context, name string) (*wire.Tenant, error) {
	return fetch[wire.Tenant](ctx, c, pathOf("tenants", name), nil)
}

// PutTenant creates a tenant or replaces its labels.
func (c *Client) PutTenant(ctx context.Context, name string, in wire.TenantPut) (*wire.TenantWritten, error) {
	return send[wire.TenantWritten](ctx, c, http.MethodPut, pathOf("tenants", name), nil, in)
}

// PatchTenant updates the fields that are set in the patch and leaves the others unchanged.
func (c *Client) PatchTenant(ctx context.Context, name string, in wire.TenantPatch) (*wire.TenantWritten, error) {
	return send[wire.TenantWritten](ctx, c, http.MethodPatch, pathOf("tenants", name), nil, in)
}

// DeleteTenant deletes an empty tenant.
func (c *Client) DeleteTenant(ctx context.Context, name string) (*wire.Deleted, error) {
	return c.delete(ctx, pathOf("tenants", name), "")
}

// EndpointsOf lists the tenant's endpoints by service.
func (c *Client) EndpointsOf(ctx context.Context) iter.Seq2[wire.Endpoints, error] {
	return pages[wire.Endpoints](ctx, c, c.ofTenant("endpoints"), nil, bodiesPerPage)
}

// GetEndpoints returns a service's endpoints.
func (c *Client) GetEndpoints(ctx context.Context, service string) (*wire.Endpoints, error) {
	return fetch[wire.Endpoints](ctx, c, c.ofTenant("endpoints", service), nil)
}

// PutEndpoints replaces a service's endpoints with a ClusterLoadAssignment in JSON. Proxies receive
// them immediately.
func (c *Client) PutEndpoints(
	ctx context.Context, service string, assignment json.RawMessage,
) (*wire.EndpointsWritten, error) {
	return send[wire.EndpointsWritten](ctx, c, http.MethodPut, c.ofTenant("endpoints", service), nil, assignment)
}

// PutEndpointsProbed is like [Client.PutOwnEndpoints], with a probe as in [ChangeOptions].
func (c *Client) PutEndpointsProbed(
	ctx context.Context, service, part string, assignment json.RawMessage, probe string,
) (*wire.EndpointsWritten, error) {
	query := queryOf("part", part, "probe", probe)
	return send[wire.EndpointsWritten](ctx, c, http.MethodPut, c.ofTenant("endpoints", service), query, assignment)
}

// ForceEndpoints repeats a [Client.PutOwnEndpoints] that has failed with [wire.CodeUnusableEndpoints], and
// overrides that check.
func (c *Client) ForceEndpoints(
	ctx context.Context, service, part string, assignment json.RawMessage,
) (*wire.EndpointsWritten, error) {
	query := queryOf("part", part, "force", flag(true))
	return send[wire.EndpointsWritten](ctx, c, http.MethodPut, c.ofTenant("endpoints", service), query, assignment)
}

// TryEndpoints is a dry run of [Client.PutEndpoints]. It stores nothing.
func (c *Client) TryEndpoints(
	ctx context.Context, service string, assignment json.RawMessage,
) (*wire.EndpointsWritten, error) {
	return send[wire.EndpointsWritten](ctx, c, http.MethodPut, c.ofTenant("endpoints", service), queryOf("dry_run", flag(true)), assignment)
}

// DeleteEndpoints deletes a service's endpoints. While a currently served revision references them,
// force is required, and an empty list remains.
func (c *Client) DeleteEndpoints(ctx context.Context, service string, force bool) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("endpoints", service), flag(force))
}

// Secrets lists the tenant's secrets by name, without their content.
func (c *Client) Secrets(ctx context.Context) iter.Seq2[wire.Secret, error] {
	return pages[wire.Secret](ctx, c, c.ofTenant("secrets"), nil, wire.MaxLimit)
}

// GetSecret returns a secret's metadata, without its content.
func (c *Client) GetSecret(ctx context.Context, name string) (*wire.Secret, error) {
	return fetch[wire.Secret](ctx, c, c.ofTenant("secrets", name), nil)
}

// TrySecret is a dry run of [Client.PutSecret]. It stores nothing.
func (c *Client) TrySecret(ctx context.Context, name string, secret json.RawMessage, fleets ...string) (*wire.SecretWritten, error) {
	query := queryOf("fleets", strings.Join(fleets, ","), "dry_run", flag(true))
	return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
}

// DeleteSecret deletes a secret. Proxies that already have it keep their copy. While a currently
// served revision references it, force is required.
func (c *Client) DeleteSecret(ctx context.Context, name string, force bool) (*wire.Deleted, error) {
	return c.delete(ctx, c.ofTenant("secrets", name), flag(force))
}
