package secret

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// CertificatesCommand returns the command "ecpctl certificates", with the subcommands of other packages.
func CertificatesCommand(env *cli.Env, others ...*cobra.Command) *cobra.Command {
	list, get := certificatesListAndGet(env)
	return cli.Group(&cobra.Command{
		Use:        "certificates",
		Aliases:    []string{"certificate"},
		SuggestFor: []string{"certs"},
		Short:      "Order certificates, list expiry dates and revoke proxy certificates",
		Long: `Order certificates from an ACME or local certificate authority (CA), configured with "ecpctl issuers", and
renew them automatically. A certificate named shop is stored as the secret shop, which listeners use
like any other secret.

An ACME CA validates each domain with an HTTP-01 challenge on port 80. The proxies respond with a static
route. Gateway API documents, such as those of "ecpctl expose", get that route automatically, and
"ecpctl certificates route" adds it to raw Envoy resources. If the issuer is configured for DNS-01,
the control plane solves the challenge instead, which also allows wildcards such as *.example.com.

For the expiry dates of all certificates, including uploaded ones, see
"ecpctl certificates expiries". The subcommands revoke and revoked are for the mTLS certificates
with which proxies connect to the control plane.`,
		Example: `  ecpctl issuers put letsencrypt --email ops@example.com --accept-terms
  ecpctl certificates put shop --names shop.example.com,www.example.com
  ecpctl certificates route --fleet edge --apply
  ecpctl certificates list`,
	}, append(others, certificatesPut(env), list, get, certificatesRenew(env), certificatesDelete(env), certificatesRoute(env))...)
}

// DefaultCertificateWait is how long --wait waits for a certificate if it has no value.
const DefaultCertificateWait = "2m"

func certificatesPut(env *cli.Env) *cobra.Command {
	var in wire.ManagedCertificatePut
	var wait cli.Wait
	cmd := &cobra.Command{
		Use:   "put NAME --names NAME,...",
		Short: "Order a certificate and renew it automatically",
		Long: `Order a certificate, or update an existing one. Settings that you omit keep their current values.

If the secret NAME does not exist, a self-signed placeholder lets listeners start before the
certificate is issued. An existing secret is kept until the certificate is issued.`,
		Example: `  ecpctl certificates put shop --names shop.example.com,www.example.com --wait
  ecpctl certificates put shop --names shop.example.com --profile shortlived --fleets edge`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(certificateNames)),
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&in.Names, "names", nil, "DNS names to include in the certificate")
	flags.StringVar(&in.Issuer, "issuer", "", "issuer to order from (default: the local CA that covers the names, or else the tenant's only ACME issuer)")
	flags.StringVar(&in.Profile, "profile", "", "ACME profile offered by the CA, such as shortlived")
	flags.StringSliceVar(&in.Fleets, "fleets", nil, "restrict the secret to these fleets immediately, or '*' for all (default: unchanged, or all fleets for a new secret)")
	wait.AddTimed(cmd, "the certificate is issued", DefaultCertificateWait)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		old, err := c.GetCertificate(cmd.Context(), args[0])
		switch {
		case err == nil:
			keepUnnamed(cmd, "names", &in.Names, old.Names)
			keepUnnamed(cmd, "issuer", &in.Issuer, old.Issuer)
			keepUnnamed(cmd, "profile", &in.Profile, old.Profile)
		case client.CodeOf(err) != wire.CodeCertificateNotFound:
			return err
		case len(in.Names) == 0:
			return cli.Misuse("--names is required: specify the DNS names to include in the certificate")
		}
		w, err := c.PutCertificate(cmd.Context(), args[0], in)
		if err != nil {
			return err
		}
		return ordered(cmd.Context(), env, c, w, cli.PutLine("certificate", w.Name, w.Unchanged), wait.Limit)
	})
	return cmd
}

func certificatesRenew(env *cli.Env) *cobra.Command {
	var wait cli.Wait
	cmd := &cobra.Command{
		Use:               "renew NAME",
		Short:             "Renew a certificate now",
		Example:           `  ecpctl certificates renew shop --wait`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(certificateNames)),
	}
	wait.AddTimed(cmd, "the certificate is issued", DefaultCertificateWait)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		w, err := c.RenewCertificate(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		return ordered(cmd.Context(), env, c, w, "certificate "+w.Name+" is being renewed", wait.Limit)
	})
	return cmd
}

// ordered prints that a certificate is ordered. With a time to wait, it prints the certificate once it is issued.
func ordered(ctx context.Context, env *cli.Env, c *client.Client, w *wire.ManagedCertificateWritten, line string, wait time.Duration) error {
	if w.Notices != nil {
		env.Advise(*w.Notices)
	}
	if wait <= 0 {
		return env.Show(w, func(t *cli.Table) { t.Line("%s", cli.Clean(line)) })
	}
	env.Say("%s", cli.Clean(line))
	issued, err := AwaitCertificate(ctx, env, c, w.Name, wait)
	if issued == nil {
		return err
	}
	if shown := cli.ShowOne(env, issued, nil, certificateRows); shown != nil {
		return shown
	}
	return err
}

// AwaitCertificate waits until a certificate is issued, and tells what it waits for.
func AwaitCertificate(ctx context.Context, env *cli.Env, c *client.Client, name string, wait time.Duration) (*wire.ManagedCertificate, error) {
	until, told := time.Now().Add(wait), ""
	for {
		now, err := c.GetCertificate(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("waiting for certificate %s: %w", name, err)
		}
		s := now.Status
		if s.State == wire.CertificateValid && s.Renews != nil && s.Detail == "" { // without a time, the order is under way
			return now, nil
		}
		if s.Detail != "" && s.Detail != told {
			env.Note("certificate %s: %s", cli.Clean(name), cli.Clean(s.Detail))
			told = s.Detail
		}
		if time.Now().After(until) {
			return now, &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf("certificate %s was not issued after %s; the control plane will keep trying", name, wait)}
		}
		select {
		case <-time.After(change.PollInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func certificateRows(t *cli.Table, items ...wire.ManagedCertificate) {
	t.Row("NAME", "NAMES", "EXPIRES", "RENEWS", "STATE", "DETAIL")
	for _, x := range items {
		s := x.Status
		next := cmp.Or(s.Renews, s.Retries)
		t.Row(x.Name, strings.Join(x.Names, ","), cli.TimeOrZero(s.Expires), cli.TimeOrZero(next), s.State, cli.Advice(s.Detail))
	}
}

func certificatesListAndGet(env *cli.Env) (list, get *cobra.Command) {
	var state string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List automatically renewed certificates and their status",
		Example: `  ecpctl certificates list
  ecpctl certificates list --state failing -o yaml`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if len(args) == 1 {
				one, err := c.GetCertificate(cmd.Context(), args[0])
				return cli.ShowOne(env, one, err, certificateRows)
			}
			all, err := client.Collect(c.CertificatesInState(cmd.Context(), state))
			if err := cli.ShowAll(env, all, err, certificateRows); err != nil {
				return err
			}
			env.NoteExpiries(cmd.Context(), c, "automatically renewed certificates")
			return nil
		}),
	}
	list = env.WithCSV(cmd, certificateColumns)
	get = cli.GetOne(list, "Show an automatically renewed certificate", "ecpctl certificates get shop", env.Remote(certificateNames))
	list.Long = `List automatically renewed certificates and their status. RENEWS is the time of the next order,
which for a failing certificate is the next attempt.`
	list.Flags().StringVar(&state, "state", "", "show only certificates in this `STATE`: ordering, valid or failing")
	cli.CompleteFlag(list, "state", cli.OneOf("ordering valid failing"))
	return list, get
}

func certificatesDelete(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Stop renewing a certificate, but keep its secret",
		Example:           `  ecpctl certificates delete shop`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(certificateNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			d, err := c.DeleteCertificate(cmd.Context(), args[0])
			return env.ShowResult(d, err, func(t *cli.Table) {
				t.Line("certificate %s is no longer renewed; its secret is kept", cli.Clean(args[0]))
			})
		}),
	}
}

func certificateNames(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.Certificates(ctx), func(x wire.ManagedCertificate) string { return x.Name })
}
