package api

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
)

// findNeedsRejected returns the sites and objects that need a resource which the fleet's proxies reject,
// or nil. The progress of a revision ignores the rejections that it does not touch.
func (w *watch) findNeedsRejected(ctx context.Context) *wire.Dependents {
	st := w.s.deps.Cluster.State()
	f, _ := st.Fleet(w.tenant, w.fleet)
	rev, ok := st.Revision(w.tenant, w.fleet, f.GetRevision())
	if !ok {
		return nil
	}
	rejected := sitelist.Objects{}
	for p := range st.ProxiesOf(w.tenant, w.fleet) {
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
	current := &watch{s: w.s, target: target{tenant: w.tenant, fleet: w.fleet}}
	if status := current.look(ctx); status.Proxies.Rejected == 0 && !isPartial(ctx, len(status.Missing)) {
		return nil
	}
	list, err := w.s.sites.Get(ctx, w.tenant, w.fleet, storedFleet(st, w.tenant, w.fleet, rev))
	if err != nil {
		return nil // ctx has ended
	}
	return rejected.Dependents(rev, list, documentLookup(rev))
}
