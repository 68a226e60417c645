package archive

import (
	"cmp"
	"context"
	"encoding/json"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// endsGrants reports whether the event can end tokens or bindings as a side effect, without events of
// their own. Only that effect is replayed: a deleted fleet or tenant is part of the restored
// configuration, and the archive lacks the hash of a replacement token.
func (e accessEvent) endsGrants() bool {
	return e.Kind == tokenPut || e.Kind == fleetDeleted || e.Kind == tenantDeleted
}

// endedGrants selects either one token, or all tokens and bindings of a tenant or fleet.
type endedGrants struct{ token, tenant, fleet string }

func (g endedGrants) covers(grant *fsmpb.Grant) bool {
	sameTenant := g.tenant != "" && g.tenant == grant.Tenant
	return sameTenant && (g.fleet == "" || g.fleet == grant.Fleet)
}

func (e accessEvent) endedGrants() (endedGrants, error) {
	if e.Content != nil {
		ev := &fsmpb.Event{}
		err := proto.Unmarshal(e.Content, ev)
		return endedGrants{token: ev.GetTokenPut().GetName(), tenant: ev.Tenant, fleet: ev.Fleet}, err
	}
	if e.Kind != tokenPut {
		return endedGrants{tenant: e.Tenant, fleet: e.Fleet}, nil
	}
	original, err := e.originalData()
	if err != nil {
		return endedGrants{}, err
	}
	var data struct{ Name string }
	err = json.Unmarshal(original, &data)
	return endedGrants{token: data.Name}, err
}

// freshGrants has the names of the tokens and bindings that users created in the restored cluster
// before it reached the database. The old cluster's events did not end those.
type freshGrants struct{ tokens, bindings map[string]bool }

func grantsSinceRestore(st *fsm.State) freshGrants {
	fresh := freshGrants{tokens: map[string]bool{}, bindings: map[string]bool{}}
	for ev := range st.EventSummaries(st.Identity().GetParentSeq()) {
		if put := ev.GetTokenPut(); put != nil {
			fresh.tokens[put.Name] = true
		}
		if put := ev.GetBindingPut(); put != nil {
			fresh.bindings[put.Name] = true
		}
	}
	return fresh
}

// endGrants removes the tokens and bindings that ended with an event.
func (r accessReplay) endGrants(ctx context.Context, e accessEvent) error {
	ended, err := e.endedGrants()
	if err != nil {
		r.logUnreadable(e, err)
		return nil
	}
	access := r.cluster.State().Access()
	for token := range access.Tokens("") {
		hasEnded := token.Name == ended.token || ended.covers(token.Grant)
		if !hasEnded || r.fresh.tokens[token.Name] {
			continue
		}
		revoke := &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: token.Name}}
		if _, err := r.propose(ctx, &fsmpb.Command{By: replayAuthor, Op: revoke}); err != nil {
			return err
		}
		r.logEnded(token.Grant, "token", token.Name)
	}
	for binding := range access.Bindings("") {
		isFresh := r.fresh.bindings[binding.Name] && binding.By != replayAuthor
		if !ended.covers(binding.Grant) || isFresh {
			continue
		}
		remove := &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: binding.Name}}
		if _, err := r.propose(ctx, &fsmpb.Command{By: replayAuthor, Op: remove}); err != nil {
			return err
		}
		r.logEnded(binding.Grant, "binding", binding.Name, "holder", cmp.Or(binding.Subject, binding.Group, binding.Email))
	}
	return nil
}

func (r accessReplay) logEnded(grant *fsmpb.Grant, attrs ...any) {
	r.log.With(attrs...).Warn("archive: removed a grant that ended after the backup; create it again if it is needed",
		"role", grant.Role.String(), "tenant", grant.Tenant, "fleet", grant.Fleet)
}
