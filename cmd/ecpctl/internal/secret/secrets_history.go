package secret

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func secretsHistory(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history NAME",
		Short: "List previous versions of a secret, newest first",
		Long: `List previous versions of a secret with their certificate fingerprints, but not their contents. A
deleted secret has no history. The KEY column identifies each version's encryption key, which the
control plane needs in order to roll back to that version.`,
		Example: `  ecpctl secrets history edge-tls
  ecpctl secrets history edge-tls -o yaml`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SecretNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			all, err := c.PastSecrets(cmd.Context(), args[0])
			return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.PastSecret) {
				t.Optional("BY", "FLEETS", "UNTIL", "KEY", "SHA-256")
				t.Row("NUMBER", "KIND", "EXPIRES", "KEY", "FLEETS", "AT", "UNTIL", "BY", "SHA-256")
				for _, p := range items {
					fingerprint := ""
					if len(p.Certificates) > 0 {
						fingerprint = p.Certificates[0].Fingerprint
					}
					t.Row(p.N, p.Kind, expiry(p.Certificates), p.KeyID, cmp.Or(strings.Join(p.Fleets, ","), "all"), p.At, p.Until, p.By, fingerprint)
				}
			})
		}),
	}
	return env.WithCSV(cmd, pastSecretColumns, cli.Computed("expires", pastSecretExpiry))
}

func secretsRollback(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rollback NAME [--to NUMBER]",
		Short: "Roll back a secret to a previous version",
		Long: `Roll back a secret to a version listed by "ecpctl secrets history", including that version's list of
allowed fleets. The change reaches the proxies immediately.`,
		Example: `  ecpctl secrets rollback edge-tls
  ecpctl secrets rollback edge-tls --to 3`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SecretNames)),
	}
	to := change.AddVersionFlag(cmd, env.Remote(secretVersions))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		past, err := c.GetPastSecret(cmd.Context(), args[0], *to)
		if err != nil {
			return err
		}
		written, err := c.RollbackSecret(cmd.Context(), args[0], wire.RollbackLive{To: past.N})
		if err != nil {
			return err
		}
		err = env.Show(written, func(t *cli.Table) { t.Line("secret %s: back to %d", cli.Clean(args[0]), past.N) })
		env.Warn(written.Warnings)
		env.Advise(written.Notices)
		change.NoteRollback(env, "secrets", args[0], written.RollbackTo)
		return err
	})
	return cmd
}

func secretVersions(ctx context.Context, c *client.Client, l cli.PartialLine) (values []string, err error) {
	if len(l.Args) == 0 {
		return nil, nil
	}
	all, err := c.PastSecrets(ctx, l.Args[0])
	for _, v := range all {
		values = append(values, cli.Candidate(strconv.FormatUint(v.N, 10), cli.FormatTime(v.At)+" "+v.By))
	}
	return values, err
}
