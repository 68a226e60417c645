package secret

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// IssuersCommand returns the command "ecpctl issuers".
func IssuersCommand(env *cli.Env) *cobra.Command {
	list := issuersList(env)
	return cli.Group(&cobra.Command{
		Use:     "issuers",
		Aliases: []string{"issuer"},
		Short:   "Manage certificate authorities: Let's Encrypt, other ACME CAs and local CAs",
		Long: `An issuer is a certificate authority (CA) from which "ecpctl expose" and "ecpctl certificates" order
and renew certificates. It is either an ACME CA, which the control plane's --acme-directories setting
must allow, or a local CA for internal names, which the control plane runs itself.

All ACME issuers in a tenant share one ACME account key, which is stored encrypted and never leaves the
control plane.`,
		Example: `  ecpctl issuers put letsencrypt --email ops@example.com --accept-terms
  ecpctl issuers put home --local home.arpa,lab
  ecpctl issuers list`,
	}, issuersPut(env), list, issuersDelete(env), issuersRotate(env), issuersGet(env, list))
}

func issuersPut(env *cli.Env) *cobra.Command {
	var in wire.IssuerPut
	var binding bindingFlags
	var ca string
	var proof dnsFlags
	var domains []string
	cmd := &cobra.Command{
		Use:   "put NAME {--accept-terms | --local DOMAIN,...}",
		Short: "Create or update an issuer",
		Long: `Create or update an issuer. Settings that you omit keep their current values. Changing the ACME
directory reissues the issuer's certificates; any other change retries those that are failing.

The CA validates each domain with a challenge. By default, the proxies solve HTTP-01 challenges.
With --dns-server or --dns-webhook, the control plane solves DNS-01 challenges, which wildcard
certificates require. The DNS server or webhook must be in a network allowed by the control plane's
--source-networks setting. Passing either flag replaces all of the issuer's DNS settings.

With --dns-cloudflare-token-file, it solves them through Cloudflare. The API token needs the
permissions Zone > Zone > Read and Zone > DNS > Edit. Later, you can change the token, --dns-zone,
--dns-wait or --dns-resolver without repeating the others.

With --local, the control plane creates its own CA, which needs no challenge and no internet access.
Clients accept it only for the given domains and their subdomains, and new certificates for those
names use it by default. Repeating the command keeps the CA; other domains need another issuer.`,
		Example: `  ecpctl issuers put letsencrypt --email ops@example.com --accept-terms
  ecpctl issuers put home --local home.arpa,lab
  ecpctl issuers put trial --directory https://acme-staging-v02.api.letsencrypt.org/directory --accept-terms
  ecpctl issuers put own --directory https://ca.example.com/acme/acme/directory --directory-ca root.pem --accept-terms
  ecpctl issuers put dns --accept-terms --dns-cloudflare-token-file cloudflare.token
  ecpctl issuers put dns --accept-terms --dns-server ns1.example.com --dns-key-file acme.key
  ecpctl issuers put dns --accept-terms --dns-webhook https://dns.example.com --dns-user acme --dns-password-file password`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.IssuerNames)),
	}
	flags := cmd.Flags()
	flags.StringVar(&in.Directory, "directory", "", "ACME directory `URL` (default: the first one that the control plane allows, usually Let's Encrypt)")
	flags.StringVar(&in.Email, "email", "", "contact email address for the ACME account")
	flags.BoolVar(&in.AcceptTerms, "accept-terms", false, "accept the CA's terms of service (required, except with --local)")
	flags.StringSliceVar(&domains, "local", nil, "create a local CA that can certify only these `DOMAINS` and their subdomains")
	flags.StringVar(&ca, "directory-ca", "", "PEM `FILE` with the CA certificates that verify the ACME server (default: the control plane's system trust store)")
	binding.add(flags)
	proof.add(flags)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if cmd.Flags().Changed("local") {
			return putLocalIssuer(env, cmd, c, args[0], domains)
		}
		if !in.AcceptTerms {
			return cli.Misuse("--accept-terms is required: the CA only issues certificates if you accept its terms of service; " +
				"for a local CA, use --local instead")
		}
		external, err := binding.read()
		if err != nil {
			return err
		}
		old, err := c.GetIssuer(cmd.Context(), args[0])
		switch {
		case err == nil:
			keepUnnamed(cmd, "directory", &in.Directory, old.Directory)
			keepUnnamed(cmd, "email", &in.Email, old.Email)
			keepUnnamed(cmd, "directory-ca", &in.CA, old.CA)
			in.EAB, in.DNS = old.EAB, old.DNS
		case client.CodeOf(err) != wire.CodeIssuerNotFound:
			return err
		}
		if in.DNS, err = proof.proof(in.DNS); err != nil {
			return err
		}
		if ca != "" {
			text, err := inputfile.Read(ca)
			if err != nil {
				return cli.Misuse("--directory-ca: %w", err)
			}
			in.CA = string(text)
		}
		in.EAB = cmp.Or(external, in.EAB)
		w, err := c.PutIssuer(cmd.Context(), args[0], in)
		return env.ShowResult(w, err, func(t *cli.Table) { t.Line("%s", cli.Clean(cli.PutLine("issuer", w.Name, w.Unchanged))) })
	})
	return cmd
}

// bindingFlags specify an external account binding.
type bindingFlags struct{ kid, keyFile string }

func (f *bindingFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.kid, "eab-kid", "", "key `ID` for external account binding (EAB)")
	flags.StringVar(&f.keyFile, "eab-key-file", "", "`FILE` with the base64url-encoded EAB key")
}

// read returns the binding, or nil if the flags are not set.
func (f *bindingFlags) read() (*wire.ExternalAccount, error) {
	switch {
	case (f.kid == "") != (f.keyFile == ""):
		return nil, cli.Misuse("--eab-kid and --eab-key-file must be used together")
	case f.kid == "":
		return nil, nil
	}
	text, err := inputfile.Read(f.keyFile)
	if err != nil {
		return nil, cli.Misuse("--eab-key-file: %w", err)
	}
	return &wire.ExternalAccount{KID: f.kid, Key: strings.TrimSpace(string(text))}, nil
}

// keepUnnamed sets a value to the old one if its flag is not given.
func keepUnnamed[T any](cmd *cobra.Command, flag string, value *T, old T) {
	if !cmd.Flags().Changed(flag) {
		*value = old
	}
}

func issuersList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the tenant's issuers",
		Example: `  ecpctl issuers list`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if len(args) == 1 {
				one, err := c.GetIssuer(cmd.Context(), args[0])
				return cli.ShowOne(env, one, err, issuerRows)
			}
			all, err := client.Collect(c.Issuers(cmd.Context()))
			return cli.ShowAll(env, all, err, issuerRows)
		}),
	}
	return env.WithCSV(cmd, issuerColumns, cli.Computed("dns", dnsProvider))
}

// issuerRows writes a table of issuers. Scripts may rely on the first five columns being the only
// ones, so the column DNS appears only if an issuer uses Cloudflare.
func issuerRows(t *cli.Table, items ...wire.Issuer) {
	header := []any{"NAME", "DIRECTORY", "EMAIL", "AT", "BY"}
	if slices.ContainsFunc(items, func(x wire.Issuer) bool { return usesCloudflare(x.DNS) }) {
		header = append(header, "DNS")
	}
	t.Row(header...)
	for _, x := range items {
		cells := []any{x.Name, directoryOf(x), x.Email, x.At, x.By, dnsProviderOf(x.DNS)}
		t.Row(cells[:len(header)]...)
	}
}

func issuersDelete(env *cli.Env) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete an issuer that no certificate uses",
		Long: `Delete an issuer that no certificate uses. Deleting a local CA destroys its key, so the command
asks first, and a script needs --yes. A new CA with the same name has another root, which clients
must install.`,
		Example:           `  ecpctl issuers delete trial`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.IssuerNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			x, err := c.GetIssuer(cmd.Context(), args[0])
			if err != nil && client.CodeOf(err) != wire.CodeIssuerNotFound { // it may be a local CA
				return err
			}
			isLocal := err == nil && x.Local != nil
			if isLocal && !yes {
				if err := confirmDeletion(cmd.Context(), env, x); err != nil {
					return err
				}
			}
			d, err := c.DeleteIssuer(cmd.Context(), args[0])
			if client.CodeOf(err) == wire.CodeInUse { // the usual hint, --force, does not apply
				return cli.WithHint(err, "Delete its site or certificate first, or move the certificate to another issuer.")
			}
			if err == nil && isLocal {
				env.Note("notice: the local CA's key is gone; once no site serves one of its certificates, " +
					"remove its root from the clients' trust stores")
			}
			return env.ShowDeleted("issuer "+args[0], d, err)
		}),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "delete a local CA without asking")
	return cmd
}

func issuersRotate(env *cli.Env) *cobra.Command {
	var o client.RotateOptions
	var binding bindingFlags
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the tenant's ACME account key",
		Long: `Generate a new ACME account key, register it with each CA, and deactivate the old account, so that
the old key can no longer pass challenges. The HTTP-01 challenge route depends on the key, so every
fleet with that route gets a new revision that updates it. Existing certificates and local CAs
are not affected.

If a CA does not register the new key, nothing changes, unless you use --force. If a CA accepts each
external account binding only once, pass a new one with --eab-kid and --eab-key-file. If several CAs
need a new binding, first store one in each issuer with "ecpctl issuers put".`,
		Example: `  ecpctl issuers rotate
  ecpctl issuers rotate --force`,
		Args: cli.NoArguments,
	}
	binding.add(cmd.Flags())
	cmd.Flags().StringVar(&o.Issuer, "issuer", "", "issuer that the new external account binding is for (default: the only one that has a binding)")
	cmd.Flags().BoolVar(&o.Force, "force", false, "rotate even if a CA does not register the new key; use this if the key was stolen")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) (err error) {
		if o.EAB, err = binding.read(); err != nil {
			return err
		}
		switch {
		case o.EAB == nil && o.Issuer != "":
			return cli.Misuse("--issuer requires --eab-kid and --eab-key-file")
		case o.EAB != nil && o.Issuer == "":
			if o.Issuer, err = issuerToRebind(cmd.Context(), c); err != nil {
				return err
			}
		}
		r, err := c.RotateIssuersWith(cmd.Context(), o)
		if err != nil {
			return err
		}
		env.Warn(r.Warnings)
		return env.Show(r, func(t *cli.Table) {
			t.Line("the account has a new key")
			for _, f := range r.Fleets {
				t.Line("fleet %s: revision %d has the new route", f.Fleet, f.Revision)
			}
		})
	})
	return cmd
}

// issuerToRebind returns the tenant's only ACME issuer, or else the only one with a binding.
func issuerToRebind(ctx context.Context, c *client.Client) (string, error) {
	all, err := client.Collect(c.Issuers(ctx))
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(x wire.Issuer) bool { return x.Local != nil })
	if len(all) > 1 {
		all = slices.DeleteFunc(all, func(x wire.Issuer) bool { return x.EAB == nil })
	}
	if len(all) != 1 {
		return "", cli.Misuse(`--issuer is required: specify which issuer the external account binding is for (see "ecpctl issuers list")`)
	}
	return all[0].Name, nil
}
