package lint

import (
	"context"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Stored returns the warnings and notices about the raw resources in which two stored revisions differ,
// and a notice for each listener that drains. from may be nil.
func (l *Linter) Stored(ctx context.Context, st *fsm.State, from, to *fsm.Revision) (warnings, notices []wire.FieldError) {
	c := &Change{Tenant: to.Info.GetTenant(), Fleet: to.Info.GetFleet()}
	r := &fsmpb.Result{Revision: to.Info.GetRevision(), Changed: fsm.Diff(from, to)}
	for _, change := range r.GetChanged() {
		old, existed := from.Resource(change.GetTypeUrl(), change.GetName())
		now, exists := to.Resource(change.GetTypeUrl(), change.GetName())
		if exists && fsm.IsServed(change.GetTypeUrl()) && !to.IsGenerated(change.GetName()) {
			c.Upsert = append(c.Upsert, now)
		}
		if existed && change.GetTypeUrl() == fsm.TypeListener && Drains(old, now) {
			detail := fmt.Sprintf("connections on listener %q will be drained", change.GetName())
			notices = append(notices, wire.FieldError{Detail: detail})
		}
	}
	warnings = append(brokenReferences(st, from, to), l.Warnings(ctx, st, c, r)...)
	notices = append(notices, l.Notices(ctx, st, c, r)...)
	for _, findings := range [][]wire.FieldError{warnings, notices} {
		for i := range findings {
			findings[i].Path = "" // there is no request
		}
	}
	return warnings, notices
}

// brokenReferences warns about the raw resources that need something which is missing, unless they already
// did in the earlier revision.
func brokenReferences(st *fsm.State, from, to *fsm.Revision) (out []wire.FieldError) {
	for _, url := range to.Types() {
		for res := range to.Resources(url) {
			if !fsm.IsServed(url) || to.IsGenerated(res.GetName()) {
				continue
			}
			old, _ := from.Resource(url, res.GetName())
			for _, ref := range res.GetReferences() {
				wasBroken := fsm.Refers(old, ref.GetKind(), ref.GetName()) && isMissing(st, from, ref)
				if wasBroken || !isMissing(st, to, ref) {
					continue
				}
				detail := fmt.Sprintf("%s %q needs %s %q, which is missing",
					fsm.ShortType(url), res.GetName(), fsm.ShortType(typeOfKind[ref.GetKind()]), ref.GetName())
				out = append(out, wire.FieldError{Detail: detail})
			}
		}
	}
	return slices.Compact(out)
}

// isMissing reports whether the control plane should serve the target of a reference, and cannot.
func isMissing(st *fsm.State, rev *fsm.Revision, ref *fsmpb.Reference) bool {
	url := typeOfKind[ref.GetKind()]
	if url == "" || servedElsewhere(ref) {
		return false
	}
	var exists bool
	switch url {
	case fsm.TypeEndpoints:
		_, exists = st.Endpoints(rev.Info.GetTenant(), ref.GetName())
	case fsm.TypeSecret:
		secret, ok := st.Secret(rev.Info.GetTenant(), ref.GetName())
		exists = ok && fsm.Serves(secret, rev.Info.GetFleet())
	default:
		_, exists = rev.Resource(url, ref.GetName())
	}
	return !exists
}
