package change

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// RevertCommand returns the command "ecpctl revert".
func RevertCommand(env *cli.Env) *cobra.Command {
	f := &Flags{}
	cmd := &cobra.Command{
		Use:   "revert REVISION",
		Short: "Undo one revision, and keep the later ones",
		Long: `Create a new revision that undoes the changes of one revision, like "git revert". Unlike "ecpctl
rollback", it keeps the sites and settings that were added since. Use "ecpctl get revisions" to list
revisions, and --dry-run to preview the change.

The command writes nothing, and names the conflict, if a later revision changed the same document or
resource, or depends on it. It also refuses if a restored path would have less protection than when
it was last served, or if a path that was added since would lose any. --force does not override these
refusals: revert the later revision first.

Reverting a site's deletion also restores the renewal of its certificate. Endpoints and secrets are
not part of a revision, so they stay as they are.`,
		Example: `  ecpctl revert 13 --fleet edge --dry-run
  ecpctl revert 13 --fleet edge -m "breaks /login" --wait`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.RevisionNumbers)),
	}
	expect := AddFlags(cmd, f)
	AddProbeFlag(cmd, f)
	cmd.Flags().BoolVar(&f.Strict, "strict", false, "treat warnings as errors and write nothing")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) (err error) {
		if f.revertOf, err = strconv.ParseUint(args[0], 10, 64); err != nil || f.revertOf == 0 {
			return cli.Misuse(`%q is not a revision number; "ecpctl get revisions" lists them`, args[0])
		}
		if f.DryRun && f.Wait.On {
			return cli.Misuse("specify either --dry-run or --wait, not both")
		}
		if cmd.Flags().Changed("expect-revision") {
			f.Expect = expect
		}
		if f.Fleet == "" {
			if f.Fleet, err = env.OnlyFleet(cmd.Context(), c); err != nil {
				return err
			}
			if f.Fleet != "" && env.WantsTable() {
				env.NoteOnlyFleet(f.Fleet)
			}
		}
		if err := cli.RequireFleet(f.Fleet); err != nil {
			return err
		}
		return revertRevision(cmd.Context(), env, c, f)
	})
	return cmd
}

func revertRevision(ctx context.Context, env *cli.Env, c *client.Client, f *Flags) error {
	in := wire.Revert{Revision: f.revertOf, Message: f.Message, ExpectRevision: f.Expect, Strategy: f.StrategyOverride()}
	var warnings []wire.FieldError
	send := func(o client.ChangeOptions) (changed *wire.Changed, err error) {
		err = f.Probed(ctx, env, func(probe string) (err error) {
			o.Probe = probe
			changed, err = c.Revert(ctx, f.Fleet, in, o)
			return err
		})
		if err != nil {
			return nil, explainFailedRevert(env, f, err)
		}
		warnings = changed.Warnings
		return changed, nil
	}
	if f.Strict && !f.DryRun {
		if _, err := send(client.ChangeOptions{DryRun: true, Force: f.Force}); err != nil {
			return err
		}
		if err := f.Enforce(env, warnings); err != nil {
			env.Warn(warnings)
			return err
		}
	}
	if err := Revise(ctx, env, c, f, send); err != nil || !f.DryRun {
		return err
	}
	return f.Enforce(env, warnings)
}

// explainFailedRevert offers a rollback where a revert is impossible.
func explainFailedRevert(env *cli.Env, f *Flags, err error) error {
	if client.CodeOf(err) != wire.CodeRevertConflict {
		return err
	}
	rollback := ""
	if f.revertOf > 1 {
		rollback = fmt.Sprintf("\nTo undo it together with all later revisions, preview: ecpctl rollback --fleet %s --to %d --dry-run%s",
			f.Fleet, f.revertOf-1, env.TenantFlag())
	}
	return cli.WithHint(err, "Revert the later change first, or make the change with expose or apply."+rollback)
}

// SayRestoredCertificates prints the renewals that a rollback, an abort or a revert has restored.
func SayRestoredCertificates(env *cli.Env, c *wire.Changed) {
	verb := "is"
	if c.DryRun {
		verb = "would be"
	}
	for _, name := range c.RestoredCertificates {
		env.Say("certificate %s %s renewed again", cli.Clean(name), verb)
	}
}
