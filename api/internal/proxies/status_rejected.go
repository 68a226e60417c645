package proxies

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
)

// findNeedsRejected returns the sites and objects that need a resource which the fleet's proxies reject,
// or nil. The progress of a revision ignores the rejections that it does not touch.
func (w *watch) findNeedsRejected(ctx context.Context) *wire.Dependents {
	st := w.s.node.State()
	f, _ := st.Fleet(w.Tenant, w.Fleet)
	rev, ok := st.Revision(w.Tenant, w.Fleet, f.GetRevision())
	if !ok {
		return nil
	}
	rejected := sitelist.Objects{}
	for p := range st.ProxiesOf(w.Tenant, w.Fleet) {
		for _, r := range p.GetRejections() {
			if len(p.GetStreams()) > 0 {
				rejected.AddRejected(rev, r)
			}
		}
	}
	if len(rejected) == 0 {
		return nil
	}
	// The state learns of a recovery later than the nodes do.
	current := &watch{s: w.s, Target: Target{Tenant: w.Tenant, Fleet: w.Fleet}}
	if status := current.look(ctx); status.Proxies.Rejected == 0 && !rest.IsPartial(ctx, len(status.Missing)) {
		return nil
	}
	list, err := w.s.deps.SiteLists.Get(ctx, w.Tenant, w.Fleet, fleetstate.Explainable(st, w.Tenant, w.Fleet, rev))
	if err != nil {
		return nil // ctx has ended
	}
	return rejected.Dependents(rev, list, fleetstate.Documents(rev))
}
