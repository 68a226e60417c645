package lint

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxSuggestions is the maximum number of missing names that get a suggestion. Each one is compared
// with all existing names.
const maxSuggestions = 10

// Change describes a change set to the linter.
type Change struct {
	Tenant, Fleet string
	// Warnings are the warnings that decoding the resources produced.
	Warnings []wire.FieldError
	// Upsert holds the resources that the change set adds or updates, in request order.
	Upsert []*fsmpb.Resource
	// With names the endpoints and secrets that the client writes together with the change.
	With wire.LiveNames
}

// Warnings returns all warnings about a change. r is the result of applying it, and st is the state
// afterwards.
func (l *Linter) Warnings(ctx context.Context, st *fsm.State, c *Change, r *fsmpb.Result) []wire.FieldError {
	tenant, fleet := c.Tenant, c.Fleet
	out := append(slices.Clone(c.Warnings), c.missingReferences(st, r)...)
	rev, ok := st.Revision(tenant, fleet, r.GetRevision())
	if !ok { // this node lags far behind, or the revision is no longer in memory
		return out
	}
	a := &analysis{ctx: ctx, linter: l, st: st, rev: rev}
	for _, x := range a.unused(c.Upsert) {
		out = append(out, wire.FieldError{
			Path:   fmt.Sprintf("upsert[%d]", x.index),
			Detail: fmt.Sprintf("%s %q: %s", fsm.ShortType(x.key.GetTypeUrl()), x.key.GetName(), x.detail),
		})
	}
	if before, ok := st.Revision(tenant, fleet, r.GetRevision()-1); ok {
		out = append(out, c.reusedAddresses(before, rev)...)
	}
	out = append(out, c.unusedLiveData(a, fsmpb.Reference_ENDPOINTS, c.With.Endpoints)...)
	return append(out, c.unusedLiveData(a, fsmpb.Reference_SECRET, c.With.Secrets)...)
}

// reusedAddresses warns about listeners that take over the address of another listener that moves
// in the same change. Envoy checks for conflicts before the other listener has moved, and rejects
// the update.
func (c *Change) reusedAddresses(before, after *fsm.Revision) (out []wire.FieldError) {
	owners := map[string]string{}
	for l := range before.Resources(fsm.TypeListener) {
		if _, kept := after.Resource(fsm.TypeListener, l.GetName()); kept {
			for _, bind := range l.GetBinds() {
				owners[bind] = l.GetName()
			}
		}
	}
	for i, res := range c.Upsert {
		if before.IsGenerated(res.GetName()) {
			continue
		}
		for _, bind := range res.GetBinds() {
			if owner := owners[bind]; owner != "" && owner != res.GetName() {
				out = append(out, wire.FieldError{
					Path: fmt.Sprintf("upsert[%d]", i),
					Detail: fmt.Sprintf("listener %q conflicts with listener %q, which currently binds %s: Envoy rejects two listeners on one address. "+
						"Rename %[2]q in this change too, or first move that listener to a free address in a separate change", res.GetName(), owner, bind),
				})
			}
		}
	}
	return out
}

// missingReferences returns the warnings in a result, most of which are about names that do not
// exist. It omits names that are written together with the change, and suggests corrections for the
// rest.
func (c *Change) missingReferences(st *fsm.State, r *fsmpb.Result) (out []wire.FieldError) {
	if len(r.GetWarnings()) == 0 {
		return nil
	}
	refs := map[string]*fsmpb.Reference{}
	for i, res := range c.Upsert {
		for _, ref := range res.GetReferences() {
			refs[fmt.Sprintf("upsert[%d].%s", i, ref.GetPath())] = ref
		}
	}
	suggested := 0
	for _, warning := range r.GetWarnings() {
		w := wire.FieldError{Path: warning.GetPath(), Detail: warning.GetDetail()}
		ref := refs[w.Path]
		if slices.Contains(c.writtenWith(ref.GetKind()), ref.GetName()) || servedElsewhere(ref) {
			continue
		}
		if suggested++; ref != nil && suggested <= maxSuggestions {
			w.Detail += Suggestion(ClosestName(ref.GetName(), c.candidates(st, r.GetRevision(), ref.GetKind())...))
		}
		out = append(out, w)
	}
	return out
}

// servedElsewhere reports whether proxies fetch the target of ref from another xDS server. ref may
// be nil.
func servedElsewhere(ref *fsmpb.Reference) bool {
	return ref != nil && ref.GetKind() != fsmpb.Reference_CLUSTER && !ref.GetOurs()
}

// writtenWith returns the names of one kind that are written together with the change.
func (c *Change) writtenWith(kind fsmpb.Reference_Kind) []string {
	switch kind {
	case fsmpb.Reference_ENDPOINTS:
		return c.With.Endpoints
	case fsmpb.Reference_SECRET:
		return c.With.Secrets
	}
	return nil
}

// candidates returns the names that a reference of the given kind could validly use.
func (c *Change) candidates(st *fsm.State, revision uint64, kind fsmpb.Reference_Kind) []iter.Seq[string] {
	tenant, fleet := c.Tenant, c.Fleet
	switch kind {
	case fsmpb.Reference_ENDPOINTS:
		return []iter.Seq[string]{slices.Values(c.With.Endpoints), mapped(st.EndpointsOf(tenant, ""), (*fsmpb.Endpoints).GetService)}
	case fsmpb.Reference_SECRET:
		return []iter.Seq[string]{slices.Values(c.With.Secrets), mapped(st.SecretsOf(tenant, ""), func(x *fsmpb.Secret) string {
			if !fsm.Serves(x, fleet) {
				return "" // do not reveal the secrets of other fleets
			}
			return x.GetName()
		})}
	}
	rev, _ := st.Revision(tenant, fleet, revision)
	return []iter.Seq[string]{mapped(rev.Resources(typeOfKind[kind]), (*fsmpb.Resource).GetName)}
}

// unusedLiveData warns about endpoints or secrets that are written together with the change, when
// the resource that appears to need them gets its data elsewhere. Being unreferenced is not enough
// for a warning, because other fleets may use them.
func (c *Change) unusedLiveData(a *analysis, kind fsmpb.Reference_Kind, names []string) (out []wire.FieldError) {
	var written []*fsmpb.Resource
	for _, name := range names {
		written = append(written, &fsmpb.Resource{TypeUrl: typeOfKind[kind], Name: name})
	}
	left := a.unreferenced(kind, written, a.rev.Types()...)
	what := fsm.ShortType(typeOfKind[kind])
	for i, res := range c.Upsert {
		if len(left) == 0 || a.ctx.Err() != nil {
			break
		}
		warn := func(name, format string, args ...any) {
			delete(left, name)
			detail := fmt.Sprintf("%s %q ", fsm.ShortType(res.GetTypeUrl()), res.GetName()) + fmt.Sprintf(format, args...)
			out = append(out, wire.FieldError{Path: fmt.Sprintf("upsert[%d]", i), Detail: detail})
		}
		eds := false
		_ = a.linter.Resources.Discovers(res.GetTypeUrl(), res.GetBody(), func(url, name, file string) { // already validated
			eds = eds || url == fsm.TypeEndpoints
			if url == typeOfKind[kind] && left[name] && file != "" {
				warn(name, "loads %s %q from the file %q, not from the control plane", what, name, file)
			}
		})
		if name := res.GetName(); kind == fsmpb.Reference_ENDPOINTS && res.GetTypeUrl() == fsm.TypeCluster && !eds && left[name] {
			warn(name, "is not of type EDS, so it does not use the endpoints of service %q", name)
		}
	}
	return out
}
