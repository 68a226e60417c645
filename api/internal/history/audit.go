package history

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// audit lists who wrote what from where, and who was refused: in a tenant, or in all of them.
func (s *Service) audit(c *rest.Call, st *fsm.State) (any, error) {
	q := wire.AuditQuery{
		Tenant: c.Params["tenant"], Fleet: c.Query.Get("fleet"), By: c.Query.Get("by"), Outcome: c.Query.Get("outcome"),
		ShowOutsiders: rest.IsClusterAdmin(c.Principal),
	}
	if q.Tenant != "" {
		if _, err := rest.TenantOf(c, st); err != nil {
			return nil, err
		}
	}
	if s.deps.Archive == nil {
		return nil, problem.New(wire.CodeArchiveDisabled, "the audit log requires the archive, but this control plane node has no database")
	}
	switch q.Outcome {
	case "", wire.OutcomeApplied, wire.OutcomeRefused:
	default:
		return nil, problem.InvalidParameter("outcome", "must be %s or %s", wire.OutcomeApplied, wire.OutcomeRefused)
	}
	p, err := c.Page("audit")
	if err != nil {
		return nil, err
	}
	q.Limit, q.Cursor = p.Limit, p.After
	if q.Since, err = c.QueryTime("since"); err != nil {
		return nil, err
	}
	if q.Until, err = c.QueryTime("until"); err != nil {
		return nil, err
	}
	q.Until = s.limitEntries(c, q.Until)
	out, err := s.deps.Archive.Audit(c.Ctx, q)
	if err != nil {
		return nil, s.node.ArchiveError(c, err)
	}
	if out.Next != "" {
		out.Next = p.Cursor(out.Next)
	}
	return out, nil
}
