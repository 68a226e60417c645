package proxies

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// UnusedQuery asks for the unused resources of a revision. Revision 0 is the latest.
type UnusedQuery struct {
	Target
	Wildcards bool // see [lint.Linter.Unused]
}

// UnusedResources returns up to [rest.MaxListed] resources of a revision that no proxy requests. Concurrent
// identical queries share one analysis.
func (s *Service) UnusedResources(ctx context.Context, q UnusedQuery) ([]wire.UnusedResource, error) {
	return s.unused.Do(ctx, q, func(ctx context.Context) []wire.UnusedResource {
		st := s.node.State()
		rev, ok := st.Revision(q.Tenant, q.Fleet, q.Revision)
		if !ok {
			return nil
		}
		unused := s.deps.Linter.Unused(ctx, st, rev, q.Wildcards)
		return unused[:min(len(unused), rest.MaxListed)]
	})
}
