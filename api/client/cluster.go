package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// Cluster returns the status of the control plane cluster.
func (c *Client) Cluster(ctx context.Context) (*wire.Cluster, error) {
	return fetch[wire.Cluster](ctx, c, pathOf("cluster"), nil)
}

// Archive returns the detailed status of the archive.
func (c *Client) Archive(ctx context.Context) (*wire.Archive, error) {
	return fetch[wire.Archive](ctx, c, pathOf("cluster", "archive"), nil)
}

// ClusterKeys returns the fingerprints of the nodes' CAs and keys, and the users of the old ones.
func (c *Client) ClusterKeys(ctx context.Context) (*wire.ClusterKeys, error) {
	return fetch[wire.ClusterKeys](ctx, c, pathOf("cluster", "keys"), nil)
}

// TransferLeader transfers leadership to node, or to any other node if node is empty.
func (c *Client) TransferLeader(ctx context.Context, node string) (*wire.LeaderTransferred, error) {
	return send[wire.LeaderTransferred](ctx, c, http.MethodPost, pathOf("cluster", "leader"), nil, wire.LeaderTransfer{Node: node})
}

// RemoveNode permanently removes a node from the cluster.
func (c *Client) RemoveNode(ctx context.Context, node string) (*wire.NodeRemoved, error) {
	return send[wire.NodeRemoved](ctx, c, http.MethodDelete, pathOf("cluster", "nodes", node), nil, nil)
}

// TryRemoveNode is a dry run of [Client.RemoveNode]. It removes nothing.
func (c *Client) TryRemoveNode(ctx context.Context, node string) (*wire.NodeRemoved, error) {
	return send[wire.NodeRemoved](ctx, c, http.MethodDelete, pathOf("cluster", "nodes", node), queryOf("dry_run", "true"), nil)
}

// DrainNode makes a node refuse new xDS streams and move its existing streams to other nodes within
// the given time. Zero means the node's default drain time.
func (c *Client) DrainNode(ctx context.Context, node string, within time.Duration) (*wire.NodeDraining, error) {
	query := url.Values{}
	if within > 0 {
		query.Set("within", within.String())
	}
	return send[wire.NodeDraining](ctx, c, http.MethodPost, pathOf("cluster", "nodes", node, "drain"), query, nil)
}

// UndrainNode lets a node accept xDS streams again.
func (c *Client) UndrainNode(ctx context.Context, node string) (*wire.NodeDraining, error) {
	return send[wire.NodeDraining](ctx, c, http.MethodDelete, pathOf("cluster", "nodes", node, "drain"), nil, nil)
}

// DemoteNode demotes a node to non-voter.
func (c *Client) DemoteNode(ctx context.Context, node string) (*wire.NodeVoting, error) {
	return send[wire.NodeVoting](ctx, c, http.MethodPost, pathOf("cluster", "nodes", node, "demote"), nil, nil)
}

// UndemoteNode lets a node become a voter again.
func (c *Client) UndemoteNode(ctx context.Context, node string) (*wire.NodeVoting, error) {
	return send[wire.NodeVoting](ctx, c, http.MethodDelete, pathOf("cluster", "nodes", node, "demote"), nil, nil)
}

// ReadOnly returns whether the cluster is read-only.
func (c *Client) ReadOnly(ctx context.Context) (*wire.ReadOnly, error) {
	return fetch[wire.ReadOnly](ctx, c, pathOf("cluster", "read-only"), nil)
}

// SetReadOnly enables or disables read-only mode.
func (c *Client) SetReadOnly(ctx context.Context, in wire.ReadOnlySet) (*wire.ReadOnly, error) {
	return send[wire.ReadOnly](ctx, c, http.MethodPut, pathOf("cluster", "read-only"), nil, in)
}

// Finalize completes an upgrade by raising the cluster's feature level to the highest level that
// all nodes support.
func (c *Client) Finalize(ctx context.Context) (*wire.Finalized, error) {
	return send[wire.Finalized](ctx, c, http.MethodPost, pathOf("cluster", "finalize"), nil, nil)
}

// RewindTime sets the cluster's time back to the leader's clock, after a wrong clock has moved it into
// the future.
func (c *Client) RewindTime(ctx context.Context) (*wire.TimeRewound, error) {
	return send[wire.TimeRewound](ctx, c, http.MethodPost, pathOf("cluster", "rewind-time"), nil, nil)
}

// Health checks the liveness of one server, without retries.
func (c *Client) Health(ctx context.Context) (*wire.Health, error) {
	var out wire.Health
	err := c.do(ctx, &request{method: http.MethodGet, path: "/health", stateless: true, once: true}, &out)
	return orNil(&out, err)
}

// Ready checks the readiness of one server, without retries. A server that is not ready is reported
// in the result, with the reasons, and not as an error.
func (c *Client) Ready(ctx context.Context) (*wire.Ready, error) {
	var out wire.Ready
	err := c.do(ctx, &request{method: http.MethodGet, path: "/ready", stateless: true, once: true}, &out)
	return orNil(&out, err)
}

// Version returns a node's build information.
func (c *Client) Version(ctx context.Context) (*wire.Version, error) {
	var out wire.Version
	err := c.do(ctx, &request{method: http.MethodGet, path: "/version", stateless: true}, &out)
	return orNil(&out, err)
}

// OpenAPI returns the OpenAPI document that a node serves.
func (c *Client) OpenAPI(ctx context.Context) ([]byte, error) {
	var out []byte
	err := c.do(ctx, &request{method: http.MethodGet, path: pathOf("openapi.json"), stateless: true}, &out)
	return out, err
}
