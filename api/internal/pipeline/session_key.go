package api

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// withSessionKeys returns a command that also stores a random HMAC key for each OIDC policy that
// has none. command is the translated change ch, or a batch that ends with it, and is not modified.
//
// Each policy needs its own key, or its cookies would open the sites of the others. Nodes never
// delete a key, because a rollback may need it again.
func (s *Server) withSessionKeys(c *call, st *fsm.State, command *fsmpb.Command, ch *changeRequest) (*fsmpb.Command, error) {
	if ch.plan == nil {
		return command, nil
	}
	tenant, fleet := ch.request.Tenant, ch.request.Fleet
	var puts []*fsmpb.Command
	for _, name := range ch.plan.SessionKeys(fleet) {
		if x, exists := st.Secret(tenant, name); exists {
			if !fsm.Serves(x, fleet) || x.GetInfo().GetKind() != "generic_secret" {
				ch.plan.Warnings = append(ch.plan.Warnings, wire.FieldError{Detail: fmt.Sprintf(
					"the fleet cannot use the secret %q as a session key, so nobody can sign in; delete it, and apply again", name)})
			}
			continue
		}
		if s.deps.Secrets == nil {
			return nil, errSecretsDisabled()
		}
		raw := fmt.Appendf(nil, `{"generic_secret": {"secret": {"inline_string": %q}}}`, rand.Text()+rand.Text())
		plain, info, notes := s.deps.Resources.DecodeSecret(c.ctx, name, raw)
		if info == nil {
			return nil, cmp.Or(c.ctx.Err(), error(refuseAll(notes)))
		}
		put := s.sealed(tenant, name, plain)
		put.Info, put.Fleets, put.Within = info, []string{fleet}, []string{fleet}
		puts = append(puts, &fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: put}})
	}
	if puts == nil {
		return command, nil
	}
	old := cmp.Or(command.GetBatch(), &fsmpb.Batch{Commands: []*fsmpb.Command{{Op: command.Op}}})
	batch := &fsmpb.Batch{
		Tenant: tenant, Within: old.Within, EnsureFleet: old.EnsureFleet,
		// The other commands keep their positions, by which their results are found.
		Commands: slices.Insert(slices.Clone(old.Commands), len(old.Commands)-1, puts...),
	}
	return &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: batch}, Idempotency: command.Idempotency}, nil
}
