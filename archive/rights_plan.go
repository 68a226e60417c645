package archive

import (
	"cmp"
	"context"
	"log/slog"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// accessPlan is the net effect on a state of the permission changes made after its backup. Only that
// effect is proposed, so a binding that was created and deleted again never returns, not even if
// the replay is interrupted.
//
// The history may have several branches, and any of them may be production. So all of them can take
// access away, but a grant counts only if it is from the backup's cluster and has no later rival.
type accessPlan struct {
	st     *fsm.State
	backup eventID

	endedTokens map[string]bool
	// bindings has the last version of each binding, or nil if it was deleted.
	bindings map[string]*fsmpb.PutBinding
	// revocations are those of certificates and signed tokens, and the removals of agents.
	revocations []*fsmpb.Command

	// events is the number of events in the plan, and lastAt the latest of their log times.
	events int
	lastAt int64
	// rewound is true if the log time was ever set back, so that dates do not order changes.
	rewound bool
}

func newAccessPlan(st *fsm.State, backup eventID) *accessPlan {
	p := &accessPlan{
		st: st, backup: backup, rewound: st.MonotonicStamp() != st.Stamp(),
		endedTokens: map[string]bool{}, bindings: map[string]*fsmpb.PutBinding{},
	}
	for b := range st.Access().Bindings("") {
		p.bindings[b.Name] = bindingOf(b)
	}
	return p
}

// lacksEvents reports whether the state has dropped some of its events since the restore.
func (p *accessPlan) lacksEvents() bool { return p.st.FirstSeq() > p.backup.seq+1 }

// load adds the events that follow the backup.
func (p *accessPlan) load(ctx context.Context, q querier, epochs epochTree, log *slog.Logger) error {
	var enrolments []string
	for agent := range p.st.Access().AllAgents() {
		enrolments = append(enrolments, agent.Enrolment)
	}
	for _, tail := range epochs.tailsAfter(p.backup) {
		events, err := tail.accessEvents(ctx, q, enrolments)
		if err != nil {
			return err
		}
		sameCluster := tail.clusterID == p.backup.clusterID
		for _, e := range events {
			log := log.With("from_cluster", tail.clusterID, "from_epoch", tail.epoch, "seq", e.Seq, "kind", e.Kind)
			switch {
			case e.Kind == timeRewound:
				p.rewound = true
			case e.Replayed && !sameCluster:
				// The original event decides.
			case tail.abandoned && e.endsGrants():
				// The backup may have a newer token, or a fleet whose deletion was undone.
			case tail.abandoned && e.Kind == bindingPut:
				// The backup may have a newer version of the binding, so this is no demotion either.
				log.Warn("archive: skipped a role binding from an epoch that the backup's cluster had left", "data", string(e.Data))
			default:
				authoritative := sameCluster && !epochs.hasLaterRival(eventID{tail.timeline, e.Seq}, e.At)
				if err := p.add(e, authoritative, log); err != nil {
					log.Error("archive: cannot read a permission change made after the backup; repeat it manually", "at", e.At, "error", err)
				}
			}
		}
	}
	// The other bindings are left alone, even if they change before the plan is applied.
	for b := range p.st.Access().Bindings("") {
		if proto.Equal(bindingOf(b), p.bindings[b.Name]) {
			delete(p.bindings, b.Name)
		}
	}
	return nil
}

// add adds an event. If it is not authoritative, it may be from a copy, and can only take access away.
func (p *accessPlan) add(e accessEvent, authoritative bool, log *slog.Logger) error {
	p.events++
	p.lastAt = max(p.lastAt, e.At.UnixNano())
	if !authoritative && e.isExpiry() {
		return nil // no proxy connects to a copy, so all ephemeral agents expire there
	}
	if e.endsGrants() {
		ended, err := e.endedGrants()
		if err == nil {
			p.end(ended)
		}
		return err
	}
	c, err := e.command()
	if err != nil {
		return err
	}
	switch op := c.Op.(type) {
	case *fsmpb.Command_PutBinding:
		p.putBinding(op.PutBinding, authoritative, log)
	case *fsmpb.Command_DeleteBinding:
		p.bindings[op.DeleteBinding.Name] = nil
	case *fsmpb.Command_RevokeToken:
		p.endedTokens[op.RevokeToken.Name] = true
	default:
		p.revocations = append(p.revocations, c)
	}
	return nil
}

func (p *accessPlan) end(ended endedGrants) {
	if ended.token != "" {
		p.endedTokens[ended.token] = true
		return
	}
	for token := range p.st.Access().Tokens("") {
		if ended.covers(token.Grant) {
			p.endedTokens[token.Name] = true
		}
	}
	for name, binding := range p.bindings {
		if ended.covers(binding.GetGrant()) {
			p.bindings[name] = nil
		}
	}
}

// putBinding adds a binding. If that is not allowed or not possible, the access that the binding
// took away still ends.
func (p *accessPlan) putBinding(put *fsmpb.PutBinding, authoritative bool, log *slog.Logger) {
	tenant, tenantExists := p.st.Tenant(put.Grant.Tenant)
	isTenantFromBackup := tenantExists && tenant.FirstSeq <= p.backup.seq
	var reason string
	switch {
	case !authoritative:
		reason = "it may have been made on a clone, or on another branch of the history"
	case p.lacksEvents():
		reason = "events since the restore were lost, so a user may have deleted it"
	case put.Grant.Tenant != "" && !isTenantFromBackup:
		reason = "its tenant does not exist, or was created after the restore"
	default:
		p.bindings[put.Name] = put
		return
	}
	remaining := commonBinding(p.bindings[put.Name], put)
	if !proto.Equal(remaining, put) {
		logSkipped(log, put, reason)
	}
	p.bindings[put.Name] = remaining
}

// bindingFields is implemented by a binding's row and its event.
type bindingFields interface {
	GetName() string
	GetSubject() string
	GetGroup() string
	GetEmail() string
	GetGrant() *fsmpb.Grant
}

// bindingOf returns the command that stores a binding, or nil if there is no binding.
func bindingOf(b bindingFields) *fsmpb.PutBinding {
	if b.GetGrant() == nil {
		return nil
	}
	return &fsmpb.PutBinding{
		Name: b.GetName(), Subject: b.GetSubject(), Group: b.GetGroup(), Email: b.GetEmail(), Grant: b.GetGrant(),
	}
}

// commonBinding returns a binding with the access that both versions give, or nil if there is none.
func commonBinding(current, next *fsmpb.PutBinding) *fsmpb.PutBinding {
	if current == nil || next == nil {
		return nil
	}
	a, b := current.Grant, next.Grant
	sameHolder := current.Subject == next.Subject && current.Group == next.Group && fsm.SameEmail(current.Email, next.Email)
	overlap := scopesOverlap(a.Tenant, b.Tenant) && scopesOverlap(a.Fleet, b.Fleet)
	if !sameHolder || !overlap {
		return nil
	}
	common := proto.CloneOf(next)
	common.Grant = &fsmpb.Grant{Role: min(a.Role, b.Role), Tenant: cmp.Or(a.Tenant, b.Tenant), Fleet: cmp.Or(a.Fleet, b.Fleet)}
	return common
}

// scopesOverlap compares two tenants or two fleets. The empty name stands for all of them.
func scopesOverlap(a, b string) bool { return a == "" || b == "" || a == b }
