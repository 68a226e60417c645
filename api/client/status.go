package client

import (
	"context"
	"net/http"

	"github.com/org/envoy-control-plane/api/wire"
)

// ProblemsOptions are the options of [Client.Problems].
type ProblemsOptions struct {
	// Tenant omits the other tenants. The client's own tenant does not.
	Tenant string
	// Ignore has the problems to omit, each as CODE or CODE=SUBJECT.
	Ignore []string
	// OnlyUpgrade checks only for an unfinished upgrade. It excludes Probe.
	OnlyUpgrade bool
	// Probe also tries the backends of idle sites, in the fleets that the caller may operate.
	Probe bool
}

// Problems returns everything that is wrong. It needs no quorum.
func (c *Client) Problems(ctx context.Context, o ProblemsOptions) (*wire.Status, error) {
	query := queryOf("tenant", o.Tenant)
	for _, item := range o.Ignore {
		query.Add("ignore", item)
	}
	if o.OnlyUpgrade {
		query.Set("only", "upgrade")
	}
	// A node without a leader reports that as a problem, so asking it again would only delay the list.
	r := &request{method: http.MethodGet, path: pathOf("status"), query: query, reads: true, acceptStale: len(c.servers) == 1}
	if o.Probe {
		r.method = http.MethodPost
		r.long = attemptOnly
	}
	var out wire.Status
	err := c.do(ctx, r, &out)
	return orNil(&out, err)
}
