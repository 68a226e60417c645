package lint

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxNotices is the number of notices of one kind in a response. Further ones are omitted.
const maxNotices = 20

// resourceKey identifies a resource in a fleet.
type resourceKey struct{ typeURL, name string }

// edit is a resource that a change adds or updates.
type edit struct {
	path  string // in the change set
	res   *fsmpb.Resource
	added bool
}

// Notices returns advice about a change; the arguments are those of [Linter.Warnings]. New checks
// belong here, because a new warning would break pipelines that use --strict. Only resources that
// the change modifies are checked, so applying the same files again says nothing about them.
func (l *Linter) Notices(ctx context.Context, st *fsm.State, c *Change, r *fsmpb.Result) []wire.FieldError {
	ops := make(map[resourceKey]fsmpb.Change_Op, len(r.GetChanged()))
	for _, x := range r.GetChanged() {
		ops[resourceKey{x.GetTypeUrl(), x.GetName()}] = x.GetOp()
	}
	// Either revision is nil if this node lags far behind or no longer has it in memory.
	before, _ := st.Revision(c.Tenant, c.Fleet, r.GetRevision()-1)
	after, _ := st.Revision(c.Tenant, c.Fleet, r.GetRevision())
	var edits []edit
	for i, res := range c.Upsert {
		if op, ok := ops[resourceKey{res.GetTypeUrl(), res.GetName()}]; ok && !after.IsGenerated(res.GetName()) {
			edits = append(edits, edit{fmt.Sprintf("upsert[%d]", i), res, op == fsmpb.Change_ADDED})
		}
	}
	return slices.Concat(
		rolledBackRoutes(st, after, edits),
		shadowedRoutes(ctx, before, edits),
		removedHosts(edits),
		slowResolvers(edits),
		reservedNames(after, edits),
		oldEnvoys(st, c.Tenant, c.Fleet),
	)
}

// reservedNames returns a notice if a change adds raw resources with the prefix of generated ones.
// They are usually copies from a fleet with documents, made by an export or an import.
func reservedNames(after *fsm.Revision, edits []edit) []wire.FieldError {
	if after == nil { // the fleet may have documents
		return nil
	}
	for _, e := range edits {
		if e.added && strings.HasPrefix(e.res.GetName(), fsm.GeneratedPrefix) {
			return []wire.FieldError{{Path: e.path, Detail: fmt.Sprintf(
				"%s %q is stored as a raw resource, and the fleet cannot have Gateway API documents while raw names "+
					"start with %q; to copy a fleet with documents, also apply the output of `ecpctl get documents -o yaml` "+
					"in the same command", fsm.ShortType(e.res.GetTypeUrl()), e.res.GetName(), fsm.GeneratedPrefix)}}
		}
	}
	return nil
}

// removedHosts returns a notice for each cluster that keeps sending traffic to removed endpoints.
func removedHosts(edits []edit) (out []wire.FieldError) {
	for _, e := range edits {
		if len(out) < maxNotices && keepsRemovedHosts(e.res) {
			detail := fmt.Sprintf("cluster %q %s", e.res.GetName(), removedHostAdvice)
			out = append(out, wire.FieldError{Path: e.path, Detail: detail})
		}
	}
	return out
}
