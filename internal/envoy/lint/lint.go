package lint

import (
	"context"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Linter produces configuration warnings. It has no state and is safe for concurrent use.
type Linter struct {
	Resources Resources
	// Gather queries all nodes, with a timeout. It returns the responses and, by node, the errors.
	Gather func(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)
}

// Resources inspects stored Envoy messages. It is the subset of api.Resources that a Linter uses.
type Resources interface {
	// Discovers calls found for each resource that a message makes a proxy request.
	Discovers(typeURL string, body []byte, found func(typeURL, name, file string)) error
	// Discovered reports whether a proxy can request resources of a type.
	Discovered(typeURL string) bool
}
