package site

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func sitesDelete(env *cli.Env) *cobra.Command {
	f := &exposeFlags{remove: true, reportsMissing: true}
	cmd := &cobra.Command{
		Use:   "delete HOST",
		Short: "Delete a site that expose has created",
		Long: `Delete a site that "ecpctl expose" has created, and stop renewing its certificate if nothing else
uses it. This is the same as expose with --delete, except that a missing site is an error. To delete
a site that was applied from files, use "ecpctl documents delete" or "ecpctl resources delete".`,
		Example:           `  ecpctl sites delete app.localhost --fleet edge`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SiteHosts)),
	}
	expect := change.AddFlags(cmd, &f.Flags)
	addVersionFlag(cmd)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if cmd.Flags().Changed("expect-revision") {
			f.Expect = expect
		}
		if err := f.readVersion(cmd); err != nil {
			return err
		}
		s, err := newChange(f, args)
		if err != nil {
			return err
		}
		if err := expose(cmd.Context(), env, c, s, f); err != nil || s.Result.Change != nil || len(s.Result.Actions) > 0 {
			return err
		}
		env.NoteUnknownFleet(cmd.Context(), c, s.Fleet)
		suggestion := suggestSite(knownSites(cmd.Context(), c, s.Fleet), s.Host)
		return cli.Refusal(fmt.Sprintf("fleet %s has no site %s that expose has created%s", s.Fleet, s.Host, suggestion),
			`"ecpctl sites list" shows all sites. For one that was applied from files, see "ecpctl sites delete --help".`)
	})
	return cmd
}
