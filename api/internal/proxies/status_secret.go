package api

import (
	"context"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
)

// findMissingSecrets returns the secrets that the fleet's proxies lack. The progress of a revision
// ignores them, so that one site cannot block the others.
func (w *watch) findMissingSecrets(ctx context.Context) (out []wire.MissingSecret) {
	st := w.s.deps.Cluster.State()
	f, _ := st.Fleet(w.tenant, w.fleet)
	rev, ok := st.Revision(w.tenant, w.fleet, f.GetRevision())
	if !ok {
		return nil
	}
	fleet := storedFleet(st, w.tenant, w.fleet, rev)
	secrets := sitelist.FindMissingSecrets(rev, fleet.HasSecret, maxNamed)
	if len(secrets) == 0 {
		return nil
	}
	// Without a revision, a proxy is synced only if it has every secret that it requests.
	current := &watch{s: w.s, target: target{tenant: w.tenant, fleet: w.fleet}}
	if current.look(ctx).Converged {
		return nil
	}
	list, err := w.s.sites.Get(ctx, w.tenant, w.fleet, fleet)
	if err != nil {
		return nil // ctx has ended
	}
	secrets.AddDocuments(rev, documentLookup(rev))
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		out = append(out, secrets.Describe(name, list))
	}
	return out
}
