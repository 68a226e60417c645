package change

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
)

// Endpoints and secrets are live: they reach the proxies immediately, outside any revision.

// PutEndpoints writes endpoints one by one, prints each outcome and records it in done. part is
// "add", "instead" or "", and says how they combine with discovered endpoints.
func PutEndpoints(
	ctx context.Context, env *cli.Env, c *client.Client, f *Flags, all []manifest.Live, part string, done *Result,
) error {
	for _, e := range all {
		origin := e.Origin.Locate
		var written *wire.EndpointsWritten
		err := f.Probed(ctx, env, func(probe string) (err error) {
			written, err = c.PutEndpointsProbed(ctx, e.Name, part, e.Raw, probe)
			if f.Force && client.CodeOf(err) == wire.CodeUnusableEndpoints {
				written, err = c.ForceEndpoints(ctx, e.Name, part, e.Raw)
			}
			return err
		})
		if err != nil {
			return RelocateError(err, origin)
		}
		written.Warnings = manifest.Relocate(written.Warnings, origin)
		done.Endpoints = append(done.Endpoints, *written)
		sayEndpoints(env, written)
	}
	return nil
}

func sayEndpoints(env *cli.Env, w *wire.EndpointsWritten) {
	if w.Unchanged {
		env.Say("endpoints %s: no difference", cli.Clean(w.Service))
	} else {
		env.Say("endpoints %s put", cli.Clean(w.Service))
	}
	env.Warn(w.Warnings)
	env.Advise(w.Notices)
	NoteRollback(env, "endpoints", w.Service, w.RollbackTo)
}

// PutSecrets writes secrets one by one, prints each outcome and records it in done. A non-empty
// list of fleets restricts the secrets to them.
func PutSecrets(ctx context.Context, env *cli.Env, c *client.Client, all []manifest.Live, fleets []string, force bool, done *Result) error {
	for _, s := range all {
		origin := s.Origin.Locate
		written, err := c.PutSecret(ctx, s.Name, s.Raw, fleets...)
		code := client.CodeOf(err)
		if force && (code == wire.CodeUnusableCertificate || code == wire.CodeUnusableSecret) {
			written, err = c.ForceSecret(ctx, s.Name, s.Raw, fleets...)
		}
		if err != nil {
			return RelocateError(err, origin)
		}
		written.Warnings = manifest.Relocate(written.Warnings, origin)
		done.Secrets = append(done.Secrets, *written)
		saySecret(env, written)
	}
	return nil
}

func saySecret(env *cli.Env, w *wire.SecretWritten) {
	if w.Unchanged {
		env.Say("secret %s: no difference", cli.Clean(w.Name))
	} else {
		env.Say("secret %s put", cli.Clean(w.Name))
	}
	env.Warn(w.Warnings)
	env.Advise(w.Notices)
	NoteRollback(env, "secrets", w.Name, w.RollbackTo)
}

// NoteRollback prints the command that reverts a write of endpoints or a secret, unless to is 0.
func NoteRollback(env *cli.Env, kind, name string, to uint64) {
	if to == 0 {
		return
	}
	env.Note("to roll back: ecpctl %s rollback %s --to %d%s", kind, cli.Clean(wire.ShellWord(name)), to, env.TenantFlag())
}

// AddVersionFlag adds --to, which selects a previous version of endpoints or a secret.
func AddVersionFlag(cmd *cobra.Command, versions cli.Completer) *uint64 {
	to := cmd.Flags().Uint64("to", 0, "version `NUMBER` from the history (default: the previous version)")
	cli.CompleteFlag(cmd, "to", versions)
	return to
}
