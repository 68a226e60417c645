package admin

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func clusterKeys(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Show the nodes' CAs and keys, and what still needs the old ones",
		Long: `Show the fingerprints of the CAs and keys that the nodes are running with. During a rotation
("envoy-control-plane keys rotate"), also list the agents, proxies and secrets that still need each
old key. The JSON output includes node_ca, the CA certificates that ecpctl must trust.`,
		Example: `  ecpctl cluster keys
  ecpctl cluster keys -o json`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			status, err := c.ClusterKeys(cmd.Context())
			if err == nil && env.WantsCSV() {
				return writeKeysCSV(env, status)
			}
			return env.ShowResult(status, err, func(t *cli.Table) {
				t.Row("KIND", "ID", "SIGNS ON", "TRUSTED ON")
				for _, k := range status.Keys {
					t.Row(k.Kind, k.ID, strings.Join(k.SignsOn, ","), strings.Join(k.TrustedOn, ","))
				}
				for _, k := range status.Keys {
					if len(k.NeededBy) > 0 {
						t.Line("\n%s %s is needed by:", cli.Clean(k.Kind), cli.Clean(k.ID))
					}
					for _, need := range k.NeededBy {
						t.Line("  %s", cli.Clean(need))
					}
				}
				if status.Rotating {
					t.Line("\nA rotation is in progress. The old keys grant access until it is complete.")
				}
				for _, warning := range status.Warnings {
					t.Line("warning: %s", cli.Clean(warning))
				}
				for _, m := range status.Missing {
					t.Line("warning: node %s is not included: %s", cli.Clean(m.Node), cli.Clean(m.Reason))
				}
			})
		}),
	}
	return env.WithCSV(cmd, keyColumns)
}
