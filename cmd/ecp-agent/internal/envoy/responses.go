//go:build linux

package envoy

import (
	"context"
	"strings"
)

// Responses counts the HTTP responses that an Envoy has sent to its clients.
type Responses struct {
	Total uint64 `json:"total"`
	// Errors are those with a 5xx status.
	Errors uint64 `json:"errors"`
}

// Since returns the responses that followed an earlier count. Removing a listener resets its share.
func (r Responses) Since(earlier Responses) Responses {
	return Responses{Total: r.Total - min(r.Total, earlier.Total), Errors: r.Errors - min(r.Errors, earlier.Errors)}
}

// Responses returns the counts since Envoy started, without the admin interface, Envoy's own
// requests, probes and the agent's listeners.
func (a Admin) Responses(ctx context.Context) (Responses, error) {
	stats, err := a.usedStats(ctx, `^http\..*\.downstream_rq_(completed|5xx)$`)
	var r Responses
	for name, n := range stats {
		switch scope, class, _ := strings.Cut(name, ".downstream_rq_"); {
		case scope == "http.admin", scope == "http.async-client", IsInternal(strings.TrimPrefix(scope, "http.")):
		case class == "5xx":
			r.Errors += n
		default:
			r.Total += n
		}
	}
	return r, err
}
