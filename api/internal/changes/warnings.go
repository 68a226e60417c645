package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// unusedQuery asks for the unused resources of a revision. Revision 0 is the latest.
type unusedQuery struct {
	target
	wildcards bool // see [lint.Linter.Unused]
}

// unusedIn returns up to maxNamed resources of a revision that no proxy requests. Concurrent
// identical queries share one analysis.
func (s *Server) unusedIn(ctx context.Context, q unusedQuery) ([]wire.UnusedResource, error) {
	return s.unused.do(ctx, q, func(ctx context.Context) []wire.UnusedResource {
		st := s.deps.Cluster.State()
		rev, ok := st.Revision(q.tenant, q.fleet, q.revision)
		if !ok {
			return nil
		}
		unused := s.linter.Unused(ctx, st, rev, q.wildcards)
		return unused[:min(len(unused), maxNamed)]
	})
}

// changeFindings returns the warnings and notices for a command that creates a revision. st is the
// state after the command. ch is nil unless the command is a change set.
func (s *Server) changeFindings(ctx context.Context, st *fsm.State, ch *changeRequest, r *fsmpb.Result) (warnings, notices []wire.FieldError) {
	if ch == nil {
		warnings = fieldErrors(r.GetWarnings())
		if removed := fsm.DescribeRemovedPolicies(r.GetChanged()); removed != "" {
			warnings = append(warnings, wire.FieldError{Detail: removed})
		}
		return warnings, nil
	}
	if plan := ch.plan; plan != nil {
		warnings, notices = s.certificateFindings(st, ch)
		warnings, notices = slices.Concat(plan.Warnings, warnings), slices.Concat(plan.Notices, notices)
		r = &fsmpb.Result{Revision: r.GetRevision(), Changed: r.GetChanged(), Warnings: plan.Relocate(r.GetWarnings())}
	}
	return append(warnings, s.linter.Warnings(ctx, st, ch.lint, r)...), append(notices, s.linter.Notices(ctx, st, ch.lint, r)...)
}

// revertedAccessRules warns of the Ingresses and Gateways whose access annotations a rollback changes or removes.
func revertedAccessRules(st *fsm.State, tenant, fleet string, r *fsmpb.Result) (warnings []wire.FieldError) {
	rules := func(revision uint64, id string) string {
		rev, _ := st.Revision(tenant, fleet, revision)
		res, _ := rev.Resource(fsm.TypeDocument, id)
		return generated.StoredAccessRules(res.GetBody())
	}
	for _, c := range r.GetChanged() {
		id := c.GetName()
		kind, _, _ := strings.Cut(id, "/")
		if c.GetTypeUrl() != fsm.TypeDocument || kind != kinds.Ingress && kind != "Gateway" || len(warnings) == maxNamed {
			continue
		}
		if before := rules(r.GetRevision()-1, id); before != "" && before != rules(r.GetRevision(), id) {
			warnings = append(warnings, wire.FieldError{Detail: "the rollback reverts the access annotations of " + id + ", which may leave paths unprotected"})
		}
	}
	return warnings
}

// missingCredentials warns of the deleted passwords and API keys that a rollback refers to. A rollout
// does not wait for them, as it does for other secrets.
func missingCredentials(st *fsm.State, tenant, fleet string, r *fsmpb.Result) (warnings []wire.FieldError) {
	rev, ok := st.Revision(tenant, fleet, r.GetRevision())
	if !ok {
		return nil
	}
	var names []string
	for _, c := range r.GetChanged() {
		res, _ := rev.Resource(c.GetTypeUrl(), c.GetName())
		for _, ref := range res.GetReferences() {
			if x, ok := st.Secret(tenant, ref.GetName()); ref.GetInserted() && (!ok || !fsm.Serves(x, fleet)) {
				names = append(names, ref.GetName())
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range names[:min(len(names), maxNamed)] {
		warnings = append(warnings, wire.FieldError{Detail: fmt.Sprintf("fleet %q has no secret %q, so its passwords or API keys admit nobody; "+
			"store it with: ecpctl secrets put %s --from-file KEY=FILE", fleet, name, wire.ShellWord(name))})
	}
	return warnings
}
