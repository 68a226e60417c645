package review

import (
	"context"
	"slices"
	"sync"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// This file keeps a write from opening a site as a side effect. Every deliberate way to remove access
// control must pass, or pipelines would always use force.

// hasAccessControl reports whether the fleet has anything that a write could open.
func (r *Review) hasAccessControl() bool {
	latest, _ := r.change.Before.Revision(r.change.Tenant, r.change.Fleet, 0)
	return impact.MayHaveAccessControl(latest)
}

// openings finds the served paths that lose access control, although the write does not ask for that.
func (r *Review) openings(context.Context) ([]wire.FieldError, error) {
	if r.from == r.to || r.undoesOneRevision() {
		return nil, nil
	}
	if !r.intent.Quick {
		if err := r.awaitTurn(); err != nil {
			return nil, err
		}
	}
	if !r.mayRemove() {
		return nil, nil
	}
	losses := impact.LostProtections(r.from, r.to)
	r.uncompared = losses.Incomplete

	request := r.newAccessRequest()
	var details []string
	for _, loss := range losses.Items {
		if loss.Kind.IsAccessControl() && !request.includes(loss) {
			details = append(details, loss.Phrase+r.cause(loss))
		}
	}
	return list(wire.CodeWouldOpen, details, "the change removes further access control"), nil
}

// undoesOneRevision reports whether the write is a rollback that equals a revert of the latest revision.
// Its target may be older than the previous revision, if a failed change and its rollback lie in between.
func (r *Review) undoesOneRevision() bool {
	if r.change.Restores == 0 {
		return false
	}
	number := r.from.Info.GetRevision() - 1
	previous := r.revision(number)
	return r.change.Restores == number || previous != nil && len(fsm.Diff(previous, r.to)) == 0
}

// uncheckedOpenings says that [Review.openings] may have missed something. That refuses nothing, because
// every later change of such a site would need force too.
func (r *Review) uncheckedOpenings(context.Context) ([]wire.FieldError, error) {
	if r.uncompared == "" {
		return nil, nil
	}
	detail := "the change could not be fully checked for lost access control, because " + r.uncompared
	return []wire.FieldError{{Code: wire.CodeProtectionRemoved, Detail: detail}}, nil
}

func refuseOpenings(r *Review, found []wire.FieldError) error {
	remedy := "keep the access control, remove it by name first, or force the change"
	if r.intent.Kind == Rollback {
		remedy = "revert only the faulty revision, or force the rollback"
	}
	p := problem.New(wire.CodeWouldOpen, "the change would open a site as a side effect; %s", remedy)
	p.Errors = found
	return p
}

// accessRequest is the access control that a write asks to remove.
type accessRequest struct {
	Named

	from, to *fsm.Revision
	// edited has the raw resources and documents that a change set adds or updates. It is empty for
	// other writes, whose callers have not seen them.
	edited []*fsmpb.Change
	// These compare the revisions again, which few losses need.
	removedSites func() []string
	removedRules func() map[[2]string]bool
}

func (r *Review) newAccessRequest() *accessRequest {
	a := &accessRequest{Named: r.change.Named, from: r.from, to: r.to}
	isChangeSet := r.intent.Kind == Edit && a.Patch == nil && a.Sites == nil
	for _, c := range r.changed {
		if isChangeSet && c.GetOp() != fsmpb.Change_REMOVED && !r.to.IsGenerated(c.GetName()) {
			a.edited = append(a.edited, c)
		}
	}
	a.removedSites = sync.OnceValue(func() []string { return impact.RemovedSites(a.from, a.to) })
	a.removedRules = sync.OnceValue(func() map[[2]string]bool {
		removed := map[[2]string]bool{}
		for _, c := range impact.Compare(a.from, a.to).Changes {
			removed[[2]string{c.Site, c.Rule}] = c.New == nil
		}
		return removed
	})
	return a
}

// includes reports whether the write asks for a loss.
func (a *accessRequest) includes(loss impact.Loss) bool {
	switch {
	case a.Named.includes(loss), a.removesPath(loss), slices.Contains(a.Moved, loss.Site):
		return true
	case a.mayDelete(loss.Site) && slices.Contains(a.removedSites(), loss.Site): // a wildcard gets its requests
		return true
	case loss.Policy != "":
		return a.exempts(loss) || a.editsDocument(loss, func(id string) bool { return id == loss.Policy })
	case loss.Kind == impact.ClientCertificate: // filter chains do not name their policies
		return a.editsDocument(loss, func(string) bool { return true }) || a.editsType(fsm.TypeListener)
	}
	return a.editsRawFilter(loss)
}

// exempts reports whether a change set does what --public does for a site: it writes a policy that exists
// only to exempt its targets, or adds a rule to them.
func (a *accessRequest) exempts(loss impact.Loss) bool {
	policy := func(id string) accessPolicy {
		res, _ := a.to.Resource(fsm.TypeDocument, id)
		return decodeAccessPolicy(res)
	}
	isEmpty := loss.NewPolicy != "" && policy(loss.NewPolicy).isEmpty()
	addsRule := loss.Rule != loss.NewRule && a.editsType(fsm.TypeDocument)
	if isEmpty && addsRule && !a.removesRule(loss) {
		return true
	}
	return slices.ContainsFunc(a.edited, func(c *fsmpb.Change) bool {
		if c.GetName() == loss.NewPolicy && isEmpty {
			return true
		}
		isSecurityPolicy := c.GetTypeUrl() == fsm.TypeDocument && kindOf(c.GetName()) == policyapi.KindSecurityPolicy
		return isSecurityPolicy && loss.Kind&anyLogin != 0 && policy(c.GetName()).skipsLogin()
	})
}

func (a *accessRequest) removesRule(loss impact.Loss) bool {
	return a.removedRules()[[2]string{loss.Site, loss.Rule}]
}

// editsDocument reports whether the write takes a protection out of one of the selected documents.
func (a *accessRequest) editsDocument(loss impact.Loss, selects func(id string) bool) bool {
	return slices.ContainsFunc(a.edited, func(c *fsmpb.Change) bool {
		if c.GetTypeUrl() != fsm.TypeDocument || !selects(c.GetName()) {
			return false
		}
		old, existed := a.from.Resource(fsm.TypeDocument, c.GetName())
		now, _ := a.to.Resource(fsm.TypeDocument, c.GetName())
		return existed && withdraws(old, now, loss.Kind)
	})
}

func (a *accessRequest) editsType(typeURL string) bool {
	return slices.ContainsFunc(a.edited, func(c *fsmpb.Change) bool { return c.GetTypeUrl() == typeURL })
}

// editsRawFilter reports whether the write turns off a raw filter. Such a filter has no policy: the author
// states it in listeners and routes, and exempts a path with a raw rule of its own. But if a protected
// rule disappears, its path may just be mistyped.
func (a *accessRequest) editsRawFilter(loss impact.Loss) bool {
	editsRules := slices.ContainsFunc(a.edited, func(c *fsmpb.Change) bool { return impact.MayProtect(c.GetTypeUrl()) })
	editsOwnRoute := loss.Rule == loss.NewRule && a.editsType(fsm.TypeDocument)
	return (editsRules || editsOwnRoute) && !a.removesRule(loss)
}
