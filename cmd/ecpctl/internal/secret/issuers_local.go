package secret

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// putLocalIssuer runs "ecpctl issuers put NAME --local DOMAINS".
func putLocalIssuer(env *cli.Env, cmd *cobra.Command, c *client.Client, name string, domains []string) error {
	var acmeFlag string
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Name != "local" && f.Name != "accept-terms" {
			acmeFlag = f.Name
		}
	})
	switch {
	case acmeFlag != "":
		return cli.Misuse("--%s is an ACME setting, and cannot be combined with --local", acmeFlag)
	case len(domains) == 0:
		return cli.Misuse("--local needs at least one domain, such as home.arpa")
	}
	w, err := c.PutIssuer(cmd.Context(), name, wire.IssuerPut{Local: &wire.LocalCAPut{Domains: domains}})
	err = env.ShowResult(w, err, func(t *cli.Table) { t.Line("%s", cli.Clean(cli.PutLine("issuer", w.Name, w.Unchanged))) })
	if err == nil && !w.Unchanged && env.WantsTable() {
		env.Note("New sites in its domains get their certificates from this CA. Clients must trust its root: %s", RootCommand(env, name))
	}
	return err
}

// RootCommand returns the command that saves the root certificate of a local CA.
func RootCommand(env *cli.Env, issuer string) string {
	return cli.Clean(fmt.Sprintf("ecpctl%s issuers get %s --root > %s", env.TenantFlag(), wire.ShellWord(issuer), wire.ShellWord(issuer+".pem")))
}

// confirmTimeout is how long a person has to confirm the deletion of a local CA.
const confirmTimeout = 2 * time.Minute

// confirmDeletion asks before a local CA is deleted. Without a terminal, the answer is no.
func confirmDeletion(ctx context.Context, env *cli.Env, x *wire.Issuer) error {
	env.Note("This destroys the key of the local CA for %s. Only a backup can bring it back.", cli.Clean(strings.Join(x.Local.Domains, ", ")))
	answer, err := env.Confirm(ctx, "Delete it?", confirmTimeout)
	if err != nil || answer == cli.Yes {
		return err
	}
	refusal := fmt.Errorf("issuer %s was not deleted, because you did not confirm it", x.Name)
	if answer == cli.Unanswered {
		return cli.WithHint(refusal, "To confirm it, run the command again with --yes.")
	}
	return refusal
}

func issuersGet(env *cli.Env, list *cobra.Command) *cobra.Command {
	cmd := cli.GetOne(list, "Show an issuer, or the root certificate of a local CA", "ecpctl issuers get letsencrypt", env.Remote(cli.IssuerNames))
	cmd.Example += "\n  ecpctl issuers get home --root > home.pem"
	root := cmd.Flags().Bool("root", false, "print only the root certificate of a local CA, in PEM")
	printRoot := env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		x, err := c.GetIssuer(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		if x.Local == nil {
			return cli.Misuse("--root needs a local CA, but issuer %s uses ACME; get its root certificate from the CA's operator", x.Name)
		}
		_, err = io.WriteString(env.Out, x.Local.Root)
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *root && env.WantsCSV() {
			return cli.Misuse("--root cannot be combined with -o csv, because it prints PEM")
		}
		if *root {
			return printRoot(cmd, args)
		}
		return list.RunE(cmd, args)
	}
	return cmd
}

// directoryOf returns an issuer's cell in the column DIRECTORY. It has no spaces, like a URL.
func directoryOf(x wire.Issuer) string {
	if x.Local != nil {
		return "local:" + strings.Join(x.Local.Domains, ",")
	}
	return x.Directory
}
