package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// PutEndpointsIfVersion is like [Client.PutEndpoints], but fails with [wire.CodeRevisionConflict]
// unless the endpoints have the given version. [wire.VersionNone] requires that they do not exist.
func (c *Client) PutEndpointsIfVersion(
	ctx context.Context, service, version string, assignment json.RawMessage,
) (*wire.EndpointsWritten, error) {
	query := url.Values{"expect_version": {version}} // an empty version must reach the node, which rejects it
	return send[wire.EndpointsWritten](ctx, c, http.MethodPut, c.ofTenant("endpoints", service), query, assignment)
}

// PutSecretIfVersion is like [Client.PutSecret], with a precondition as in
// [Client.PutEndpointsIfVersion]. A write that changes nothing also succeeds with an outdated version.
func (c *Client) PutSecretIfVersion(
	ctx context.Context, name, version string, secret json.RawMessage, fleets ...string,
) (*wire.SecretWritten, error) {
	query := url.Values{"expect_version": {version}, "fleets": {strings.Join(fleets, ",")}}
	return send[wire.SecretWritten](ctx, c, http.MethodPut, c.ofTenant("secrets", name), query, secret)
}
