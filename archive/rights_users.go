package archive

import (
	"math"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// userChanges has the changes that users made to the permissions of a restored cluster before it
// reached the database. They are newer than the old cluster's, so the replay must not undo them.
// The changes of an earlier, interrupted replay do not count.
type userChanges struct {
	// seq is the last event that was read.
	seq uint64
	// tokens and bindings have each name's last event.
	tokens, bindings map[string]*fsmpb.Event
	deletedScopes    []endedGrants
	// newerThan replaces events that the state has dropped: a row with a later date is newer than
	// all replayed changes. Clocks can be wrong, so nothing else is decided by date.
	newerThan int64
}

func newUserChanges(plan *accessPlan) *userChanges {
	u := &userChanges{
		seq: plan.backup.seq, newerThan: math.MaxInt64,
		tokens: map[string]*fsmpb.Event{}, bindings: map[string]*fsmpb.Event{},
	}
	if plan.lacksEvents() && !plan.rewound {
		u.newerThan = plan.lastAt
	}
	u.catchUp(plan.st)
	return u
}

// catchUp reads the events that are new since the previous call.
func (u *userChanges) catchUp(st *fsm.State) {
	for ev := range st.EventSummaries(u.seq) {
		u.seq = ev.Seq
		if ev.By == replayAuthor && ev.Origin.GetRequestId() == "" {
			continue
		}
		switch data := ev.Data.(type) {
		case *fsmpb.Event_TokenPut:
			u.tokens[data.TokenPut.Name] = ev
		case *fsmpb.Event_BindingPut:
			u.bindings[data.BindingPut.Name] = ev
		case *fsmpb.Event_BindingDeleted:
			u.bindings[data.BindingDeleted.Name] = ev
		case *fsmpb.Event_FleetDeleted, *fsmpb.Event_TenantDeleted:
			u.deletedScopes = append(u.deletedScopes, endedGrants{tenant: ev.Tenant, fleet: ev.Fleet})
		}
	}
}

// issued reports whether a user has issued a token. Its name alone does not tell, because a restore
// of its tenant can bring the backup's token back.
func (u *userChanges) issued(token *fsmpb.Token) bool {
	return wroteRow(u.tokens[token.Name], token.Index, token.At) || token.At > u.newerThan
}

// decided reports whether a user has put or deleted a binding. row is nil if it does not exist.
func (u *userChanges) decided(name string, row *fsmpb.Binding) bool {
	ev := u.bindings[name]
	if row == nil {
		return ev != nil
	}
	// After a concurrent change, the replay puts the user's version back under its own name.
	wasPutBack := ev != nil && row.By == replayAuthor
	return wroteRow(ev, row.Index, row.At) || wasPutBack || row.At > u.newerThan
}

// wroteRow also compares the time, because log indexes start again in a new cluster.
func wroteRow(ev *fsmpb.Event, index uint64, at int64) bool {
	return ev != nil && ev.Index == index && ev.At == at
}

// deletedScopeOf reports whether a user has deleted a grant's fleet or tenant, which would have
// ended the grant if the replay had been on time.
func (u *userChanges) deletedScopeOf(grant *fsmpb.Grant) bool {
	return slices.ContainsFunc(u.deletedScopes, func(scope endedGrants) bool { return scope.covers(grant) })
}
