package client

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// AllFleets stands for all fleets of the tenant that the caller operates.
const AllFleets = "*"

// PutSecret creates or replaces a secret from an Envoy Secret in JSON. Proxies that use the secret
// receive it immediately. Only the given fleets may use it. If no fleets are given, an existing
// secret keeps its fleets and a new one defaults to [AllFleets].
func (c *Client) PutSecret(ctx context.Context, name string, secret json.RawMessage, fleets ...string) (*wire.SecretWritten, error) {
	query := queryOf("fleets", strings.Join(fleets, ","))
	return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
}

// ForceSecret repeats a [Client.PutSecret] that has failed with [wire.CodeUnusableCertificate] or
// [wire.CodeUnusableSecret], and overrides that check.
func (c *Client) ForceSecret(ctx context.Context, name string, secret json.RawMessage, fleets ...string) (*wire.SecretWritten, error) {
	query := queryOf("fleets", strings.Join(fleets, ","), "force", flag(true))
	return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
}
