package pipeline

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// withSessionKeys returns a command that also stores a random HMAC key for each OIDC policy that
// has none. command is the translated change ch, or a batch that ends with it, and is not modified.
//
// Each policy needs its own key, or its cookies would open the sites of the others. Nodes never
// delete a key, because a rollback may need it again.
func (s *Service) withSessionKeys(c *rest.Call, st *fsm.State, command *fsmpb.Command, ch *ChangeRequest) (*fsmpb.Command, error) {
	if ch.Plan == nil {
		return command, nil
	}
	tenant, fleet := ch.Request.Tenant, ch.Request.Fleet
	var puts []*fsmpb.Command
	for _, name := range ch.Plan.SessionKeys(fleet) {
		if x, exists := st.Secret(tenant, name); exists {
			if !fsm.Serves(x, fleet) || x.GetInfo().GetKind() != "generic_secret" {
				ch.Plan.Warnings = append(ch.Plan.Warnings, wire.FieldError{Detail: fmt.Sprintf(
					"the fleet cannot use the secret %q as a session key, so nobody can sign in; delete it, and apply again", name)})
			}
			continue
		}
		if s.deps.Sealer == nil {
			return nil, seal.DisabledError()
		}
		raw := fmt.Appendf(nil, `{"generic_secret": {"secret": {"inline_string": %q}}}`, rand.Text()+rand.Text())
		plain, info, notes := s.deps.Resources.DecodeSecret(c.Ctx, name, raw)
		if info == nil {
			return nil, cmp.Or(c.Ctx.Err(), error(problem.InvalidBody(notes)))
		}
		put := seal.Secret(s.deps.Sealer, tenant, name, plain)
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
