package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/lint"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// unusedQuery asks for the unused resources of a revision. Revision 0 is the latest.
type unusedQuery struct {
	target
	wildcards bool // see [lint.Linter.Unused]
}

// unusedIn returns up to maxNamed resources of a revision that no proxy requests. Concurrent
// identical queries share one analysis.
func (s *Server) unusedIn(ctx context.Context, q unusedQuery) ([]wire.UnusedResource, error) {
	return s.unused.do(ctx, q, func(ctx context.Context) []wire.UnusedResource {
		st := s.deps.Cluster.State()
		rev, ok := st.Revision(q.tenant, q.fleet, q.revision)
		if !ok {
			return nil
		}
		unused := s.linter.Unused(ctx, st, rev, q.wildcards)
		return unused[:min(len(unused), maxNamed)]
	})
}

// changeWarnings returns the warnings for a command that creates a revision. st is the state after
// the command. change is nil unless the command is a change set.
func (s *Server) changeWarnings(ctx context.Context, st *fsm.State, change *lint.Change, r *fsmpb.Result) []wire.FieldError {
	if change == nil {
		return fieldErrors(r.GetWarnings())
	}
	return s.linter.Warnings(ctx, st, change, r)
}

// changeNotices is like changeWarnings, but returns the notices.
func (s *Server) changeNotices(ctx context.Context, st *fsm.State, change *lint.Change, r *fsmpb.Result) []wire.FieldError {
	if change == nil {
		return nil
	}
	return s.linter.Notices(ctx, st, change, r)
}
