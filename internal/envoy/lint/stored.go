package lint

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// ChangeBetween describes the difference between two stored revisions as a change set. Its warnings replace
// those that Apply has returned to the author. from may be nil.
func ChangeBetween(st *fsm.State, from, to *fsm.Revision) *Change {
	c := &Change{Tenant: to.Info.GetTenant(), Fleet: to.Info.GetFleet(), Warnings: brokenReferences(st, from, to)}
	for _, change := range fsm.Diff(from, to) {
		now, exists := to.Resource(change.GetTypeUrl(), change.GetName())
		if exists && fsm.IsServed(change.GetTypeUrl()) && !to.IsGenerated(change.GetName()) {
			c.Upsert = append(c.Upsert, now)
		}
	}
	return c
}

// DrainNotices returns a notice for each listener that drains between two revisions. from may be nil.
func DrainNotices(from, to *fsm.Revision) (notices []wire.FieldError) {
	for old := range from.Resources(fsm.TypeListener) {
		now, _ := to.Resource(fsm.TypeListener, old.GetName())
		if !bytes.Equal(old.GetHash(), now.GetHash()) && Drains(old, now) {
			detail := fmt.Sprintf("connections on listener %q will be drained", old.GetName())
			notices = append(notices, wire.FieldError{Detail: detail})
		}
	}
	return notices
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
