package secret

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// SecretsCommand returns the command "ecpctl secrets".
func SecretsCommand(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "secrets",
		Aliases: []string{"secret"},
		Short:   "Manage secrets: certificates, keys and passwords",
		Long: `Manage a tenant's secrets: certificates and private keys, trusted CA certificates, session ticket
keys and other credentials. The API never returns their contents; only proxies in a fleet that uses
a secret receive it. Secrets are not part of a revision: changes reach the proxies immediately.`,
		Example: `  ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem
  ecpctl secrets list`,
	}, secretsList(env), secretsGet(env), secretsPut(env), secretsHistory(env), secretsRollback(env), secretsDelete(env))
}

func secretsList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tenant's secrets with their expiry dates and allowed fleets",
		Example: `  ecpctl secrets list
  ecpctl secrets list -o yaml`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := client.Collect(c.Secrets(cmd.Context()))
			return cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Secret) {
				t.Optional("VERSION", "AT", "BY", "KEY")
				t.Row("NAME", "KIND", "EXPIRES", "KEY", "VERSION", "AT", "BY", "FLEETS")
				for _, s := range items {
					t.Row(s.Name, kindWithKeys(s), secretExpiry(s), s.KeyID, s.Version, s.At, s.By, cmp.Or(strings.Join(s.Fleets, ","), "all"))
				}
			})
		}),
	}
	return env.WithCSV(cmd, secretColumns, cli.Computed("expires", secretExpiry))
}

// kindWithKeys returns the kind of a secret, followed by its first key names.
func kindWithKeys(s wire.Secret) string {
	const shown = 3
	switch {
	case len(s.Keys) > shown:
		return s.Kind + "(" + strings.Join(s.Keys[:shown], ",") + ",...)"
	case len(s.Keys) > 0:
		return s.Kind + "(" + strings.Join(s.Keys, ",") + ")"
	}
	return s.Kind
}

// secretExpiry is like expiry, but also covers credentials.
func secretExpiry(s wire.Secret) any {
	if s.Expires != nil {
		return *s.Expires
	}
	return expiry(s.Certificates)
}

// expiry returns when the first certificate expires, or "" if there is none.
func expiry(all []wire.Certificate) any {
	var first time.Time
	for _, c := range all {
		if first.IsZero() || c.NotAfter.Before(first) {
			first = c.NotAfter
		}
	}
	if first.IsZero() {
		return ""
	}
	return first
}

func secretsGet(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "get NAME",
		Short: "Show a secret's certificate details or key names, but not its contents",
		Example: `  ecpctl secrets get edge-tls
  ecpctl secrets get edge-tls -o yaml`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SecretNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			s, err := c.GetSecret(cmd.Context(), args[0])
			return env.ShowResult(s, err, func(t *cli.Table) {
				if len(s.Keys) > 0 {
					t.Row("KEY", "VALUE")
					for _, key := range s.Keys {
						t.Row(key, cmp.Or(map[string]string{credentials.ClientIDKey: s.ClientID}[key], "(hidden)"))
					}
					return
				}
				t.Row("SUBJECT", "NAMES", "NOT BEFORE", "NOT AFTER", "SHA-256")
				for _, c := range s.Certificates {
					t.Row(c.Subject, strings.Join(c.DNSNames, ","), c.NotBefore, c.NotAfter, c.Fingerprint)
				}
				if s.Expires != nil {
					t.Row("credential", s.For, "", s.Expires, "")
				}
			})
		}),
	}
}

func secretsPut(env *cli.Env) *cobra.Command {
	var files, fromFiles []string
	var cert, key string
	var fleets []string
	var credential credentialFlags
	var force bool
	cmd := &cobra.Command{
		Use:   "put {NAME --cert FILE --key FILE | NAME --from-file KEY=FILE... | -f FILE | NAME --credential-file FILE --for URL}",
		Short: "Create or replace a secret",
		Long: `Create or replace a secret. Specify a certificate and its matching private key as PEM files, or YAML
or JSON files that contain Envoy Secret resources, each with "@type" and "name" fields.

With --from-file, the secret has the keys that a SecurityPolicy reads: .htpasswd for passwords,
client-secret and client-id for OIDC, or one key for each API client. They replace all earlier keys.

Without --fleets, an existing secret keeps its allowed fleets, and a new secret is available to all
fleets for which you have the operator role.

With --for, the secret is a credential that the control plane uses to authenticate to another
server, such as a service discovery source. It is only sent to that server, never to a proxy. It
consists of a token (--credential-file), a client certificate (--cert and --key), or both.`,
		Example: `  ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem
  ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem --fleets edge
  ecpctl secrets put edge-tls --cert edge.pem --key edge-key.pem --fleets '*'
  ecpctl secrets put wiki-users --from-file .htpasswd=users
  ecpctl secrets put -f secret.yaml
  ecpctl secrets put consul-eu --credential-file token --for https://consul.eu.example:8501
  ecpctl secrets put k8s-eu --kubeconfig eu.kubeconfig`,
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SecretNames)),
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&files, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	flags.StringArrayVar(&fromFiles, "from-file", nil, "`KEY=FILE` with the value of one key, such as .htpasswd=users; repeatable")
	flags.StringVar(&cert, "cert", "", "PEM `FILE` with the certificate chain")
	flags.StringVar(&key, "key", "", "PEM `FILE` with the private key")
	flags.StringSliceVar(&fleets, "fleets", nil, "restrict the secret to these fleets; '*' allows all fleets for which you have the operator role")
	flags.BoolVar(&force, "force", false, "store an unusable secret, such as an expired or misnamed certificate, or passwords under the wrong key")
	flags.StringVar(&credential.file, "credential-file", "", "`FILE` with a token, or a PEM client certificate and key, for the --for server")
	flags.StringVar(&credential.ca, "credential-ca", "", "PEM `FILE` with the CA certificates that verify the --for server (default: the control plane's system trust store)")
	flags.StringVar(&credential.scheme, "credential-scheme", "", "HTTP authentication `SCHEME` for the token, such as Token or Basic; with Basic, --credential-file must contain USER:PASSWORD (default: Bearer, or the service registry's own header)")
	flags.StringVar(&credential.serverName, "tls-server-name", "", "`NAME` to verify in the certificate of the --for server (default: its host)")
	flags.StringVar(&credential.address, "for", "", "`URL` of the only server that the credential is sent to")
	flags.StringVar(&credential.kubeconfig, "kubeconfig", "", "kubeconfig `FILE` with the Kubernetes cluster's address, its CA certificate, and a token or client certificate")
	env.AddKubeContextFlag(cmd, &credential.context)
	cli.CompleteFlag(cmd, "credential-scheme", cli.OneOf("Bearer Token Basic"))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if len(fromFiles) > 0 && (len(args) != 1 || len(files) > 0 || cert+key != "" || credential.given()) {
			return cli.Misuse("--from-file requires one name, and cannot be combined with -f, --cert, --key or --for")
		}
		if credential.given() {
			credential.cert, credential.key = cert, key
			return putCredential(cmd.Context(), env, c, args, credential)
		}
		p, err := secretsPlan(env, files, fromFiles, args, cert, key)
		if err != nil {
			return err
		}
		done := &change.Result{Tenant: c.Tenant()}
		err = change.PutSecrets(cmd.Context(), env, c, p.Secrets, fleets, force, done)
		return cli.ShowWritten(env, done.Secrets, err)
	})
	return cmd
}

// secretsPlan makes a plan of the files, of keys, or of a certificate and its key.
func secretsPlan(env *cli.Env, files, fromFiles, args []string, cert, key string) (*change.Plan, error) {
	if len(fromFiles) > 0 {
		return keyedPlan(args[0], fromFiles)
	}
	if len(files) > 0 {
		if len(args) > 0 || cert != "" || key != "" {
			return nil, cli.Misuse("specify either -f or a name with --cert and --key, not both")
		}
		return change.ReadLivePlan(env, envoyfile.TypeSecret, files)
	}
	if len(args) != 1 || cert == "" || key == "" {
		return nil, cli.Misuse("specify either -f or a name with --cert and --key, or with --from-file")
	}
	chain, err1 := inputfile.Read(cert)
	private, err2 := inputfile.Read(key)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if err := cli.CheckKeyPair(cert, chain, key, private); err != nil {
		return nil, err
	}
	type object = map[string]any
	raw, err := json.Marshal(object{
		"@type": envoyfile.TypeSecret, "name": args[0], "tls_certificate": object{
			"certificate_chain": object{"inline_string": string(chain)}, "private_key": object{"inline_string": string(private)},
		},
	})
	doc := manifest.Document{Raw: raw, Origin: manifest.Generated("secret " + args[0])}
	return &change.Plan{Secrets: []manifest.Live{{Name: args[0], Document: doc}}}, err
}

func secretsDelete(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a secret; proxies keep their copy, except for passwords and API keys",
		Example:           `  ecpctl secrets delete edge-tls`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.SecretNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			d, err := c.DeleteSecret(cmd.Context(), args[0], force)
			return env.ShowDeleted("secret "+args[0], d, err)
		}),
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete the secret even if an active revision uses it")
	return cmd
}
