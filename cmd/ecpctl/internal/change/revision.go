package change

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// RunChangeSet adds the change flags to a command, and makes it send the change set that fill completes.
func RunChangeSet(env *cli.Env, cmd *cobra.Command, fill func(set *wire.ChangeSet, args []string)) {
	f := &Flags{}
	expect := AddFlags(cmd, f)
	AddProbeFlag(cmd, f)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.Fleet); err != nil {
			return err
		}
		if f.DryRun && f.Wait.On {
			return cli.Misuse("specify either --dry-run or --wait, not both")
		}
		set := wire.ChangeSet{Message: f.Message, Strategy: f.StrategyOverride()}
		if cmd.Flags().Changed("expect-revision") {
			set.ExpectRevision = expect
		}
		fill(&set, args)
		return Revise(cmd.Context(), env, c, f, func(o client.ChangeOptions) (changed *wire.Changed, err error) {
			err = f.Probed(cmd.Context(), env, func(probe string) (err error) {
				o.Probe = probe
				changed, err = c.Change(cmd.Context(), f.Fleet, set, o)
				return err
			})
			if err == nil && !o.DryRun {
				noteMissingDocuments(env, f.Fleet, set.DeleteDocuments, changed)
			}
			return changed, err
		})
	})
}

// Revise makes a revision and follows its rollout. With --dry-run it shows what would change.
func Revise(
	ctx context.Context, env *cli.Env, c *client.Client, f *Flags, change func(client.ChangeOptions) (*wire.Changed, error),
) error {
	changed, err := change(client.ChangeOptions{DryRun: f.DryRun, Force: f.Force, Content: f.DryRun})
	if err != nil {
		return err
	}
	done := &Result{Tenant: c.Tenant(), Fleet: f.Fleet, Change: changed}
	if f.DryRun {
		SayDryRun(env, f.Fleet, changed)
	} else {
		sayChanged(env, f.Fleet, changed)
		if f.RollbackTo > 0 && len(changed.Changed)+len(changed.Documents) > 0 {
			env.Say("rolled %s", RollbackLine(f.RollbackTo, changed.Revision-1))
		}
		if f.revertOf > 0 && len(changed.Changed)+len(changed.Documents) > 0 {
			env.Say("reverted revision %d", f.revertOf)
		}
	}
	SayRestoredCertificates(env, changed)
	done.Status, err = AwaitChange(ctx, env, c, f, changed, nil, nil)
	if f.RollbackTo > 0 && ctx.Err() == nil {
		done.Leftovers = ReportLeftovers(ctx, env, c, f.Fleet, f.RollbackTo)
	}
	if f.revertOf > 0 && ctx.Err() == nil {
		done.Leftovers = reportLeftovers(ctx, env, c, f.Fleet, f.revertOf, f.revertOf)
	}
	if !env.WantsTable() {
		if failed := env.Show(done, nil); failed != nil {
			return failed
		}
	}
	return err
}

// noteMissingDocuments points out IDs that deleted nothing: after a typo, the route is still served.
func noteMissingDocuments(env *cli.Env, fleet string, ids []string, changed *wire.Changed) {
	deleted := map[string]bool{}
	for _, d := range changed.Documents {
		deleted[d.Name] = true
	}
	for _, id := range ids {
		if !deleted[id] {
			env.Note(`notice: fleet %s has no document %s; "ecpctl get documents" lists the IDs`, fleet, cli.Clean(id))
		}
	}
}

// RollbackLine describes the effect of a rollback that reverted the revisions up to last.
func RollbackLine(restored, last uint64) string {
	if last == restored+1 {
		return fmt.Sprintf("back to revision %d, which reverts revision %d", restored, last)
	}
	return fmt.Sprintf("back to revision %d, which reverts revisions %d to %d", restored, restored+1, last)
}
