package auth

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// CertificateCommands returns the subcommands of "ecpctl certificates" that are not about ACME.
func CertificateCommands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{certsRevoke(env), certsRevoked(env), certsExpiries(env)}
}

func certsExpiries(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "expiries",
		Short: "List the expiry dates of proxy certificates, secrets and CAs, earliest first",
		Long: `List the certificates of connected proxies, those in secrets, and the CAs in the fleets' ConfigMaps.
For a chain or bundle, the earliest date counts. A certificate is marked SOON if it is overdue for
renewal: it expires within a week, or within a fifth of its lifetime if that is shorter.
Local CAs are listed as issuers, and marked 90 days before they expire.
For node certificates, see "ecpctl cluster".`,
		Example: `  ecpctl certificates expiries`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := client.Collect(c.Expiries(cmd.Context()))
			return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Expiry) {
				t.Row("EXPIRES", "SOON", "OF", "NAME", "FLEETS")
				for _, x := range items {
					soon := ""
					if x.Soon {
						soon = "soon"
					}
					t.Row(x.Expires, soon, x.Kind, x.Name, cmp.Or(strings.Join(x.Fleets, ","), "all"))
				}
				expiredLine(t, items)
			})
		}),
	}
	return env.WithCSV(cmd, "expires soon kind name fleets")
}

// expiredLine says which of the certificates that are marked "soon" have already expired. The items
// are sorted by expiry.
func expiredLine(t *cli.Table, items []wire.Expiry) {
	expired := 0
	for expired < len(items) && items[expired].Expires.Before(time.Now()) {
		expired++
	}
	if expired == 0 {
		return
	}
	last := items[expired-1]
	text := fmt.Sprintf("%s %s has already expired", last.Kind, last.Name)
	if expired > 1 {
		text += ", like the " + cli.Plural(expired-1, "certificate") + " above it"
	}
	t.Line("warning: %s", cli.Clean(text))
}

func certsRevoked(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "revoked",
		Short:   "List the revoked mTLS certificates of proxies",
		Example: `  ecpctl certificates revoked`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := client.Collect(c.RevokedCertificates(cmd.Context()))
			err = cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Revocation) {
				t.Row("SHA-256", "AT", "BY", "MESSAGE")
				for _, r := range items {
					t.Row(r.Fingerprint, r.At, r.By, r.Message)
				}
			})
			if err == nil {
				env.NoteExpiries(cmd.Context(), c, "revoked proxy certificates")
			}
			return err
		}),
	}
	return env.WithCSV(cmd, "fingerprint not_after at by message")
}
