package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func rolloutUndo(env *cli.Env) *cobra.Command {
	f := &change.Flags{Strategy: "now"}
	cmd := &cobra.Command{
		Use:   "undo [--fleet FLEET]",
		Short: "Roll back all proxies to the previous stable revision immediately",
		Long: `Create a revision with the contents of the previous stable revision, and send it to all proxies at
once. Use this when a change causes problems that the rollout checks missed, even hours later. The
command lists the revisions that it reverts. It never undoes a rollback, so running it twice does
not bring the bad change back. It needs --force to undo several revisions if a site would lose a
login, an address list or a client certificate check.

Endpoints and secrets are not part of a revision and are not rolled back. The command lists those
that were applied with the reverted revisions and are still live, with the commands that revert them.`,
		Example: `  ecpctl rollout undo --fleet edge --dry-run
  ecpctl rollout undo --fleet edge -m "checkout is slow" --wait`,
		Args: cli.NoArguments,
	}
	flags := cmd.Flags()
	cli.AddFleetFlag(cmd, &f.Fleet, "fleet to roll back"+cli.OnlyFleetDefault)
	flags.BoolVar(&f.DryRun, "dry-run", false, "show the diff without changing anything")
	flags.BoolVar(&f.Force, "force", false, "roll back even if that opens a site, or leaves the fleet without listeners or clusters")
	flags.StringVarP(&f.Message, "message", "m", "", "reason for the rollback, recorded in the history")
	flags.Uint64Var(&f.RollbackTo, "to", 0, "`REVISION` to restore (default: the previous stable one)")
	change.AddWaitFlag(cmd, &f.Wait)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.Fleet); err != nil {
			return err
		}
		present, to, err := undoTarget(cmd.Context(), c, f.Fleet, f.RollbackTo)
		if already, ok := errors.AsType[*takenBackError](err); ok {
			f.RollbackTo = already.RollbackOf
			return change.Revise(cmd.Context(), env, c, f, func(client.ChangeOptions) (*wire.Changed, error) {
				return &wire.Changed{Revision: present, Warnings: []wire.FieldError{{Detail: already.Error()}}}, nil
			})
		}
		if err != nil {
			return err
		}
		if err := sayUndone(cmd.Context(), env, c, f.Fleet, present, to); err != nil {
			return err
		}
		f.RollbackTo = to
		in := wire.Rollback{To: to, Message: f.Message, ExpectRevision: &present, Strategy: f.StrategyOverride()}
		return change.Revise(cmd.Context(), env, c, f, func(o client.ChangeOptions) (*wire.Changed, error) {
			return c.Rollback(cmd.Context(), f.Fleet, in, o)
		})
	})
	return cmd
}

// undoTarget returns a fleet's present revision, and the chosen one or, if that is 0, the newest
// stable one with another content.
func undoTarget(ctx context.Context, c *client.Client, fleet string, chosen uint64) (present, before uint64, err error) {
	f, err := c.GetFleet(ctx, fleet)
	if err != nil {
		return 0, 0, err
	}
	if chosen > 0 {
		return f.Revision, chosen, nil
	}
	rollouts, err := client.Collect(c.Rollouts(ctx, fleet))
	if err != nil {
		return 0, 0, err
	}
	if err := takenBack(ctx, c, f, rollouts); err != nil {
		return f.Revision, 0, err
	}
	stable := []uint64{f.Stable}
	for _, r := range rollouts {
		if r.State == wire.RolloutHealthy {
			stable = append(stable, r.To, r.From)
		}
	}
	for _, n := range stable {
		if n == 0 || n == f.Revision {
			continue
		}
		d, err := c.Diff(ctx, fleet, f.Revision, client.DiffQuery{From: &n})
		if err != nil || len(d.Changed)+len(d.Documents) > 0 {
			return f.Revision, n, err
		}
	}
	return 0, 0, errors.New("the fleet has no stable revision before the current one; use \"ecpctl rollback\" to roll back to a specific revision")
}

// takenBackError is why there is nothing to undo: this revision has taken the fleet back.
type takenBackError struct {
	*wire.Revision

	fleet string
	// cause is set if the revision is a revert.
	cause string
}

func (e *takenBackError) Error() string {
	if e.RevertOf > 0 {
		return fmt.Sprintf("revision %d %s, and the control plane already reverted it at %s; "+
			"to undo another revision, run \"ecpctl revert REVISION --fleet %s\"", e.RevertOf, e.cause, e.At.UTC().Format(time.RFC3339), e.fleet)
	}
	who := cli.Clean(e.By)
	if who == "rollout" {
		who = "the last change failed, and the control plane"
	}
	return fmt.Sprintf("%s already rolled the fleet back to revision %d at %s; to choose another revision, run \"ecpctl rollback --fleet %s --to REVISION\"",
		who, e.RollbackOf, e.At.UTC().Format(time.RFC3339), e.fleet)
}

// takenBack returns a takenBackError if to undo the present revision would bring back what was undone.
func takenBack(ctx context.Context, c *client.Client, f *wire.Fleet, rollouts []wire.Rollout) error {
	if f.Revision == 0 {
		return nil
	}
	now, err := c.GetRevision(ctx, f.Name, f.Revision)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(rollouts, func(r wire.Rollout) bool { return r.RevertedBy == f.Revision }); i >= 0 {
		return &takenBackError{Revision: now, fleet: f.Name, cause: change.RevertCause(&rollouts[i])}
	}
	if now.RollbackOf == 0 {
		return nil
	}
	for _, r := range rollouts {
		if r.To == now.RollbackOf && r.State == wire.RolloutDegraded {
			return nil // somebody has tried it again
		}
	}
	return &takenBackError{Revision: now, fleet: f.Name}
}

// maxUndone is how many revisions undo names.
const maxUndone = 10

// sayUndone prints the revisions that a fleet loses when it goes back.
func sayUndone(ctx context.Context, env *cli.Env, c *client.Client, fleet string, present, to uint64) error {
	env.Say("back to revision %d, which undoes:", to)
	n, failed := 0, uint64(0)
	for r, err := range c.Revisions(ctx, fleet) {
		if err != nil {
			return err
		}
		if r.Revision <= to {
			break
		}
		if n++; n > maxUndone {
			env.Say("  and older ones")
			break
		}
		if r.Revision == present && r.RollbackOf > 0 {
			failed = present - 1
		}
		env.Say("  %d  %s  %s  %s", r.Revision, r.At.UTC().Format(time.RFC3339), cli.Clean(r.By), cli.Clean(r.Message))
	}
	// What failed before is no way back.
	if n > 1 && failed != present-1 {
		env.Say("To undo only revision %d: ecpctl rollback --fleet %s --to %d --strategy now", present, fleet, present-1)
	}
	return nil
}
