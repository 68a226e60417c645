package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
)

// Explain says how a fleet's proxies would handle a request. It sends no traffic to them. Like other
// reads, it reflects this client's earlier writes.
func (c *Client) Explain(ctx context.Context, fleet string, in wire.ExplainRequest) (*wire.Explanation, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	var out wire.Explanation
	r := &request{method: http.MethodPost, path: c.ofTenant("fleets", fleet, "explain"), body: body, reads: true}
	err = c.do(ctx, r, &out)
	return orNil(&out, err)
}
