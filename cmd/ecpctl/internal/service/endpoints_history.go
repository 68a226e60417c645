package service

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func endpointsHistory(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history SERVICE",
		Short: "List previous versions of a service's endpoints, newest first",
		Long: `List previous versions of a service's endpoints. The history keeps the last ten versions and, for
each of the last 24 hours, the version that was active for most of that hour. Deleted endpoints keep
their history.`,
		Example: `  ecpctl endpoints history shop
  ecpctl endpoints history shop -o yaml`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(pastServiceNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			all, err := c.PastEndpoints(cmd.Context(), args[0])
			return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.PastEndpoints) {
				t.Row("NUMBER", "ENDPOINTS", "AT", "UNTIL", "BY")
				for _, p := range items {
					t.Row(p.N, p.Endpoints, p.At, p.Until, p.By)
				}
			})
		}),
	}
	return env.WithCSV(cmd, pastEndpointsColumns)
}

func endpointsDiff(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff SERVICE [--to NUMBER]",
		Short: "Preview a rollback of a service's endpoints",
		Example: `  ecpctl endpoints diff shop
  ecpctl endpoints diff shop --to 12`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(pastServiceNames)),
	}
	to := change.AddVersionFlag(cmd, env.Remote(endpointVersions))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		past, err := c.GetPastEndpoints(cmd.Context(), args[0], *to)
		if err != nil {
			return err
		}
		diff := wire.Change{Op: wire.OpUpdated, Type: "endpoints", Name: args[0], After: past.Resource}
		now, err := c.GetEndpoints(cmd.Context(), args[0])
		switch {
		case client.CodeOf(err) == wire.CodeEndpointsNotFound:
			diff.Op = wire.OpAdded
		case err != nil:
			return err
		default:
			diff.Before = now.Resource
		}
		if !env.WantsTable() {
			return env.Show(diff, nil)
		}
		env.Say("endpoints %s: from the current version to version %d", cli.Clean(args[0]), past.N)
		change.SayDiff(env, []wire.Change{diff})
		return nil
	})
	return cmd
}

func endpointsRollback(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback SERVICE [--to NUMBER]",
		Short: "Roll back a service's endpoints to a previous version",
		Long: `Roll back a service's endpoints to a version listed by "ecpctl endpoints history". The change
reaches the proxies immediately. This also restores deleted endpoints.

If a service discovery source manages the service, use --add or --instead, as with
"ecpctl endpoints put".`,
		Example: `  ecpctl endpoints rollback shop
  ecpctl endpoints rollback shop --to 12`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(pastServiceNames)),
	}
	to, part := change.AddVersionFlag(cmd, env.Remote(endpointVersions)), addPart(cmd)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		past, err := c.GetPastEndpoints(cmd.Context(), args[0], *to)
		if err != nil {
			return err
		}
		written, err := c.RollbackOwnEndpoints(cmd.Context(), args[0], part(), wire.RollbackLive{To: past.N})
		if err != nil {
			return err
		}
		err = env.Show(written, func(t *cli.Table) {
			t.Line("endpoints %s: back to %d, with %s", cli.Clean(args[0]), past.N, cli.Plural(past.Endpoints, "endpoint"))
		})
		env.Warn(written.Warnings)
		env.Advise(written.Notices)
		change.NoteRollback(env, "endpoints", args[0], written.RollbackTo)
		return err
	})
	return cmd
}

// pastServiceNames includes deleted services, which a rollback can restore.
func pastServiceNames(ctx context.Context, c *client.Client, l cli.PartialLine) ([]string, error) {
	values, err := serviceNames(ctx, c, l)
	if err != nil {
		return nil, err
	}
	deleted, err := cli.NamesOf(c.DeletedEndpoints(ctx), func(x wire.Endpoints) string { return x.Service })
	return append(values, deleted...), err
}

func endpointVersions(ctx context.Context, c *client.Client, l cli.PartialLine) (values []string, err error) {
	if len(l.Args) == 0 {
		return nil, nil
	}
	all, err := c.PastEndpoints(ctx, l.Args[0])
	for _, v := range all {
		values = append(values, cli.Candidate(strconv.FormatUint(v.N, 10), cli.FormatTime(v.At)+" "+v.By))
	}
	return values, err
}
