package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// AllFleets stands for all fleets of the tenant that the caller operates.
const AllFleets = "*"

// PutSecret creates or replaces a secret from an Envoy Secret in JSON. Proxies that use the secret
// receive it immediately. Only the given fleets may use it. If no fleets are given, an existing
// secret keeps its fleets and a new one defaults to [AllFleets].
func (c *Client) PutSecret(ctx context.Context, name string, secret json.RawMessage, fleets ...string) (*wire.SecretWritten, error) {
	put := func(query url.Values) (*wire.SecretWritten, error) {
		return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
	}
	named := strings.Join(fleets, ",")
	out, err := put(url.Values{"fleets": {named}})
	if named != "" && named != AllFleets || !refusesFleets(err) {
		return out, err
	}
	// Older nodes refuse both values. They make the secret one for all fleets if a request has none.
	if named == "" {
		old, err := c.GetSecret(ctx, name)
		if err != nil && CodeOf(err) != wire.CodeSecretNotFound {
			return nil, err
		}
		if old != nil {
			return put(queryOf("fleets", strings.Join(old.Fleets, ",")))
		}
	}
	return put(nil)
}

// ForceSecret repeats a [Client.PutSecret] that has failed with [wire.CodeUnusableCertificate], and
// overrides that check. Nodes without the check reject the request.
func (c *Client) ForceSecret(ctx context.Context, name string, secret json.RawMessage, fleets ...string) (*wire.SecretWritten, error) {
	query := queryOf("fleets", strings.Join(fleets, ","), "force", flag(true))
	return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
}

func refusesFleets(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == wire.CodeInvalidParameter &&
		slices.ContainsFunc(e.Errors, func(f wire.FieldError) bool { return f.Path == "query.fleets" })
}
