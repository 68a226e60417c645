package fleets

import (
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// explainRequest says how a fleet's proxies would handle a request. It is a read, although it has a
// body, which it decodes first because read may call its argument twice.
func (s *Service) explainRequest(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.ExplainRequest
	d := rest.DecodeBody(raw, &in)
	if err := d.Err(); err != nil {
		return nil, err
	}
	req, errs := explain.ParseRequest(in)
	if d.Errors = errs; req == nil {
		return nil, d.Err()
	}
	return s.node.Read(func(c *rest.Call, st *fsm.State) (any, error) {
		rev, err := s.revisionOf(c, st, in.Revision)
		if err != nil {
			return nil, err
		}
		tenant, fleet := c.Param("tenant"), c.Param("fleet")
		out := explain.Explain(fleetstate.ExplainableFor(c, st, fleet, rev), req)
		c.EndTurn()
		if err := c.Ctx.Err(); err != nil {
			return nil, err
		}
		if f, ok := st.Fleet(tenant, fleet); ok && rev != nil {
			addDelivery(&out, st, f)
			s.deps.Traffic.AddBackendTraffic(c.Ctx, &out, st, f, rev)
		}
		return out, nil
	})(c)
}

// addDelivery says if the fleet's proxies may not be serving the explained revision.
func addDelivery(out *wire.Explanation, st *fsm.State, f *fsmpb.Fleet) {
	switch spread := f.GetProof().GetSpread(); {
	case out.Revision != f.GetRevision():
		out.Notes = append(out.Notes, fmt.Sprintf(
			"the fleet's current revision is %d; endpoints and secrets are shown as they are now", f.GetRevision()))
	case !fleetstate.HasConnectedProxy(st, f):
		out.Notes = append(out.Notes, "no proxy of the fleet is connected")
	case f.GetProof() == nil || spread == out.Revision:
	case spread == 0:
		out.Warnings = append(out.Warnings, fmt.Sprintf("revision %d has not reached all proxies", out.Revision))
	default:
		out.Warnings = append(out.Warnings, fmt.Sprintf(
			"revision %d has not reached all proxies; the last one that did is revision %d", out.Revision, spread))
	}
}
