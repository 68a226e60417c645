package admin

import (
	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func clusterRewindTime(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "rewind-time",
		Short: "Set the cluster's time back after a wrong clock has moved it into the future",
		Long: `Set the cluster's time back to the leader's clock. Writes are refused while the last change is dated
more than ten minutes in the future. The leader repairs that automatically if a second node's clock
agrees with its own. Otherwise, check that the leader's clock is right, and run this command.

No data is lost, and events keep their wrong dates. Node invitations become void, and so do join
tokens that were created under the wrong time.`,
		Example: `  ecpctl cluster rewind-time`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			done, err := c.RewindTime(cmd.Context())
			return env.ShowResult(done, err, func(t *cli.Table) {
				if done.Rewound {
					t.Line("the cluster's time was set back to the leader's clock (index %d)", done.Index)
				} else {
					t.Line("the cluster's time is not ahead of the leader's clock; nothing changed")
				}
			})
		}),
	}
}
