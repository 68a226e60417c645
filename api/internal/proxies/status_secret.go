package proxies

import (
	"context"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
)

// findMissingSecrets returns the secrets that the fleet's proxies lack. The progress of a revision
// ignores them, so that one site cannot block the others.
func (w *watch) findMissingSecrets(ctx context.Context) (out []wire.MissingSecret) {
	st := w.s.node.State()
	f, _ := st.Fleet(w.Tenant, w.Fleet)
	rev, ok := st.Revision(w.Tenant, w.Fleet, f.GetRevision())
	if !ok {
		return nil
	}
	fleet := fleetstate.Explainable(st, w.Tenant, w.Fleet, rev)
	secrets := sitelist.FindMissingSecrets(rev, fleet.HasSecret, rest.MaxListed)
	if len(secrets) == 0 {
		return nil
	}
	// Without a revision, a proxy is synced only if it has every secret that it requests.
	current := &watch{s: w.s, Target: Target{Tenant: w.Tenant, Fleet: w.Fleet}}
	if current.look(ctx).Converged {
		return nil
	}
	list, err := w.s.deps.SiteLists.Get(ctx, w.Tenant, w.Fleet, fleet)
	if err != nil {
		return nil // ctx has ended
	}
	secrets.AddDocuments(rev, fleetstate.Documents(rev))
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		out = append(out, secrets.Describe(name, list))
	}
	return out
}
