package translation

import (
	"context"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// PlanBetween returns the findings about the documents in which a fleet's latest revision differs from
// another one, as a plan without resources. from may be nil. The result is nil if no documents can be checked.
// req has only the fleet, so each finding names its document.
func (c *Cache) PlanBetween(ctx context.Context, st *fsm.State, req *Request, from, latest *fsm.Revision) (_ *Plan, err error) {
	if !latest.HasDocuments() {
		return nil, nil
	}
	p := &planner{req: req, st: st, changed: map[string]bool{}}
	for _, change := range fsm.Diff(from, latest) {
		if change.GetTypeUrl() == fsm.TypeDocument && change.GetOp() != fsmpb.Change_REMOVED {
			p.changed[change.GetName()] = true
		}
	}
	stored, err := c.snapshot(ctx, st, latest)
	if err != nil || stored.result == nil {
		return nil, err
	}
	if from.HasDocuments() {
		if p.before, err = c.snapshot(ctx, st, from); err != nil {
			return nil, err
		}
	}
	// The cached result lacks the checks that run only for written documents.
	result, err := c.replay(ctx, st, fleetKey{req.Tenant, req.Fleet}, stored, p.changed)
	if err != nil {
		return nil, err
	}
	p.after = &snapshot{entries: stored.entries, inputs: stored.inputs, result: result}
	failures, refusals := p.sortProblems()
	p.addFindings(append(refusals, failures...), nil)
	return &p.Plan, nil
}

// replay translates the snapshot of a fleet's latest revision again, without the secrets that are gone.
// written is [gateway.Input.Written].
func (c *Cache) replay(ctx context.Context, st *fsm.State, key fleetKey, s *snapshot, written map[string]bool) (*gateway.Result, error) {
	lost := s.lostSecrets(&environment{st: st, tenant: key.tenant, fleet: key.name})
	if len(lost.names())+len(written) == 0 {
		return s.result, nil
	}
	f, err := c.open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer c.close(key, f)
	in := gateway.Replay(documentsOf(s.entries), s.result.Inputs)
	in.Environment = withSecrets{in.Environment, lost.unusable()}
	in.Written = written
	return f.translate(ctx, &f.translator, in)
}
