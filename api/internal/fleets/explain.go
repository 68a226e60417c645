package api

import (
	"fmt"
	"sync"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// explainRequest says how a fleet's proxies would handle a request. It is a read, although it has a
// body, which it decodes first because read may call its argument twice.
func (s *Server) explainRequest(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.ExplainRequest
	d := decodeBody(raw, &in)
	if err := d.Err(); err != nil {
		return nil, err
	}
	req, errs := explain.ParseRequest(in)
	if d.Errors = errs; req == nil {
		return nil, d.Err()
	}
	return read(func(s *Server, c *call, st *fsm.State) (any, error) {
		rev, err := s.revisionOf(c, st, in.Revision)
		if err != nil {
			return nil, err
		}
		tenant, fleet := c.param("tenant"), c.param("fleet")
		out := explain.Explain(explainedFleet(c, st, fleet, rev), req)
		c.endTurn()
		if err := c.ctx.Err(); err != nil {
			return nil, err
		}
		if f, ok := st.Fleet(tenant, fleet); ok && rev != nil {
			addDelivery(&out, st, f)
			s.addBackendTraffic(c.ctx, &out, st, f, rev)
		}
		return out, nil
	})(s, c)
}

// explainedFleet is like storedFleet, and charges the work to a request.
func explainedFleet(c *call, st *fsm.State, fleet string, rev *fsm.Revision) explain.Fleet {
	out := storedFleet(st, c.param("tenant"), fleet, rev)
	out.Reserve = c.reserve
	return out
}

// storedFleet returns a revision of a fleet with the current endpoints and secrets.
func storedFleet(st *fsm.State, tenant, fleet string, rev *fsm.Revision) explain.Fleet {
	rejections := sync.OnceValue(func() *sitelist.Rejections { return sitelist.RejectionsOf(st, tenant, fleet) })
	return explain.Fleet{
		Revision: rev,
		Endpoints: func(service string) []byte {
			e, _ := st.Endpoints(tenant, service)
			body, _ := fsm.ServedEndpoints(e)
			return body
		},
		HasSecret: func(name string) bool {
			secret, ok := st.Secret(tenant, name)
			return ok && fsm.Serves(secret, fleet)
		},
		Discrepancy: func(typeURL, name string) string {
			if typeURL == fsm.TypeEndpoints && outlivesDeletion(st, tenant, name) {
				return fmt.Sprintf("the endpoints of service %s were deleted, but %s", name, deletionAdvice(tenant, name))
			}
			text, _ := rejections().Describe(typeURL, name)
			return text
		},
	}
}

// addDelivery says if the fleet's proxies may not be serving the explained revision.
func addDelivery(out *wire.Explanation, st *fsm.State, f *fsmpb.Fleet) {
	switch spread := f.GetProof().GetSpread(); {
	case out.Revision != f.GetRevision():
		out.Notes = append(out.Notes, fmt.Sprintf(
			"the fleet's current revision is %d; endpoints and secrets are shown as they are now", f.GetRevision()))
	case !hasConnectedProxy(st, f):
		out.Notes = append(out.Notes, "no proxy of the fleet is connected")
	case f.GetProof() == nil || spread == out.Revision:
	case spread == 0:
		out.Warnings = append(out.Warnings, fmt.Sprintf("revision %d has not reached all proxies", out.Revision))
	default:
		out.Warnings = append(out.Warnings, fmt.Sprintf(
			"revision %d has not reached all proxies; the last one that did is revision %d", out.Revision, spread))
	}
}
