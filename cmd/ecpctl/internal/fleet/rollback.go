package fleet

import (
	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// RollbackCommand returns the command "ecpctl rollback".
func RollbackCommand(env *cli.Env) *cobra.Command {
	f := &change.Flags{}
	cmd := &cobra.Command{
		Use:   "rollback [--fleet FLEET] --to REVISION",
		Short: "Roll back a fleet to an earlier revision",
		Long: `Create a new revision with the contents of an earlier one. Use "ecpctl get revisions" or
"ecpctl history" to list revisions, and --dry-run to preview the change. Revisions that are no
longer in the control plane's memory are loaded from the archive.`,
		Example: `  ecpctl rollback --fleet edge --to 12 -m "13 breaks /login" --wait
  ecpctl rollback --fleet edge --to 12 --dry-run`,
		Args: cli.NoArguments,
	}
	expect := change.AddFlags(cmd, f)
	cmd.Flags().Uint64Var(&f.RollbackTo, "to", 0, "`REVISION` to roll back to")
	cli.CompleteFlag(cmd, "to", env.Remote(cli.RevisionNumbers))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.Fleet); err != nil {
			return err
		}
		if f.RollbackTo == 0 {
			return cli.Misuse("--to is required: specify the revision to roll back to")
		}
		if f.DryRun && f.Wait.On {
			return cli.Misuse("specify either --dry-run or --wait, not both")
		}
		in := wire.Rollback{To: f.RollbackTo, Message: f.Message, Strategy: f.StrategyOverride()}
		if cmd.Flags().Changed("expect-revision") {
			in.ExpectRevision = expect
		}
		return change.Revise(cmd.Context(), env, c, f, func(o client.ChangeOptions) (*wire.Changed, error) {
			return c.Rollback(cmd.Context(), f.Fleet, in, o)
		})
	})
	return cmd
}
