package changes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// changeFindings returns the warnings and notices for a command that creates a revision. st is the
// state after the command. ch is nil unless the command is a change set.
func (s *Service) changeFindings(ctx context.Context, st *fsm.State, ch *pipeline.ChangeRequest, r *fsmpb.Result) (warnings, notices []wire.FieldError) {
	if ch == nil {
		warnings = rest.FieldErrors(r.GetWarnings())
		if removed := fsm.DescribeRemovedPolicies(r.GetChanged()); removed != "" {
			warnings = append(warnings, wire.FieldError{Detail: removed})
		}
		return warnings, nil
	}
	return s.deps.Pipeline.ChangeWarnings(ctx, st, ch, r)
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
		if c.GetTypeUrl() != fsm.TypeDocument || kind != kinds.Ingress && kind != "Gateway" || len(warnings) == rest.MaxListed {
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
	for _, name := range names[:min(len(names), rest.MaxListed)] {
		warnings = append(warnings, wire.FieldError{Detail: fmt.Sprintf("fleet %q has no secret %q, so its passwords or API keys admit nobody; "+
			"store it with: ecpctl secrets put %s --from-file KEY=FILE", fleet, name, wire.ShellWord(name))})
	}
	return warnings
}
