package auth

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	roles       = "viewer operator admin"
	roleAdmin   = "admin"
	everyTenant = "*"
	// minSecretBytes is the least length of a key that HS256 requires.
	minSecretBytes = 32
)

// TokenCommand returns the command "ecpctl token".
func TokenCommand(env *cli.Env) *cobra.Command {
	list := tokenList(env)
	return cli.Group(&cobra.Command{
		Use:     "token",
		Aliases: []string{"tokens"},
		Short:   "Create and revoke API tokens",
		Example: `  ecpctl token create --subject ci --role operator --ttl 720h
  ecpctl token revoke ci`,
	}, tokenCreate(env), list, tokenRevoke(env),
		cli.GetOne(list, "Show a token's role, scope and expiry date", "ecpctl token get ci", env.Remote(tokenNames)))
}

// grant describes the token to make.
type grant struct {
	subject, role, fleet string
	ttl                  time.Duration
	allTenants           bool
	secretFile           string
	to                   string
	renew                bool
}

func tokenCreate(env *cli.Env) *cobra.Command {
	g := &grant{}
	cmd := &cobra.Command{
		Use:   "create --subject NAME --role viewer|operator|admin",
		Short: "Create a token",
		Long: `Create and print a token for the REST API. There are two kinds of token:

If the control plane's JWT secret is available (--secret-file, JWT_SECRET_FILE or JWT_SECRET),
ecpctl signs an HS256 JWT offline. This is how you create the first admin token. If the control
plane sets JWT_ISSUER or JWT_AUDIENCE, set the same values for ecpctl. To revoke a signed token,
pass the token itself or its ID from the audit log to the revoke subcommand.

Without the secret, the cluster issues the token. You can revoke it, or replace it by creating
another token with the same name in the same tenant. You must be an admin for the token's scope.

The token is valid for the tenant named by --tenant or, with --fleet, for one of its fleets. An
admin token is valid for all tenants unless --tenant, ECP_TENANT, the context's tenant or --fleet
is set.`,
		Example: `  export ECP_TOKEN=$(JWT_SECRET=... ecpctl token create --subject alice --role admin --ttl 8h)
  ecpctl --tenant acme token create --subject ci --role operator --fleet edge --ttl 720h
  ecpctl token create --subject night --role viewer --to token && ecpctl --token-file token cluster`,
		Args: cli.NoArguments,
	}
	flags := cmd.Flags()
	flags.StringVar(&g.subject, "subject", "", "`NAME` of the user or program, as shown in the history")
	flags.StringVar(&g.role, "role", "", "role of the token: viewer, operator or admin")
	cli.AddFleetFlag(cmd, &g.fleet, "restrict the token to this fleet")
	g.ttl = time.Hour
	flags.Var((*cli.DurationFlag)(&g.ttl), "ttl", "lifetime of the token, such as 8h or 30d; 0 means that it never expires")
	flags.BoolVar(&g.allTenants, "all-tenants", false, "make the token valid for all tenants, regardless of its role")
	flags.StringVar(&g.secretFile, "secret-file", "", "`FILE` with the control plane's JWT secret (JWT_SECRET_FILE; default: the value of JWT_SECRET)")
	flags.StringVar(&g.to, "to", "", "write the token to this `FILE`, readable only by its owner, instead of printing it")
	flags.BoolVar(&g.renew, "renew", false, "keep running, and replace the signed token in --to after a third of its lifetime")
	cli.CompleteFlag(cmd, "role", cli.OneOf(roles))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := env.CheckOffline(); err != nil {
			return err
		}
		if g.allTenants && (cmd.Flags().Changed("tenant") || env.Getenv("ECP_TENANT") != "") {
			return cli.Misuse("specify either --tenant or --all-tenants, not both")
		}
		if g.renew {
			return renewToken(cmd.Context(), env, g, env.TenantGiven(cmd))
		}
		return createToken(cmd.Context(), env, g, env.TenantGiven(cmd))
	}
	return cmd
}

// renewToken keeps a valid token in a file until ctx ends.
func renewToken(ctx context.Context, env *cli.Env, g *grant, bound bool) error {
	secret, err := g.secret()
	if err != nil {
		return err
	}
	if secret == nil || g.to == "" {
		return cli.Misuse("--renew requires --to and the JWT secret; a cluster-issued token with --ttl 0 needs no renewal")
	}
	for {
		if err := createToken(ctx, env, g, bound); err != nil {
			return err
		}
		if !wait.Sleep(ctx, g.ttl/3) {
			return nil
		}
	}
}

// createToken prints a token. bound means that the user has set a tenant.
func createToken(ctx context.Context, env *cli.Env, g *grant, bound bool) error {
	switch {
	case g.subject == "":
		return cli.Misuse("--subject is required")
	case !slices.Contains([]string{"viewer", "operator", roleAdmin}, g.role):
		return cli.Misuse("--role must be viewer, operator or admin, got %q", g.role)
	case g.ttl < 0 || g.ttl > 0 && g.ttl < time.Second:
		return cli.Misuse("--ttl must be at least 1s, or 0 for no expiry")
	}
	secret, err := g.secret()
	if err != nil {
		return err
	}
	tenant := env.Tenant
	if g.allTenants || g.role == roleAdmin && !bound && g.fleet == "" {
		tenant = everyTenant
	}
	expires := time.Now().Add(g.ttl).Truncate(time.Second)
	made := map[string]string{"subject": g.subject, "role": g.role, "tenant": tenant, "expires": cli.FormatTime(expires)}
	if secret == nil {
		made["token"], err = orderToken(ctx, env, g, tenant, expires)
	} else {
		made["token"], err = signToken(env, g, tenant, expires, secret)
	}
	if err != nil {
		return err
	}
	if g.to != "" {
		return g.save(made["token"])
	}
	return env.Show(made, func(t *cli.Table) { t.Line("%s", made["token"]) })
}

// save writes a token to a private file. It writes in place, since the file may be a pipe or a mount,
// except in a renewal, which has concurrent readers, and on Windows, where os.WriteFile ignores the mode.
func (g *grant) save(token string) error {
	write := os.WriteFile
	if g.renew || runtime.GOOS == "windows" {
		write = atomicfile.Write
	}
	return write(g.to, []byte(token+"\n"), 0o600)
}

// orderToken has the cluster make the token.
func orderToken(ctx context.Context, env *cli.Env, g *grant, tenant string, expires time.Time) (string, error) {
	c, err := env.Client()
	if err != nil {
		return "", err
	}
	defer c.Close()
	in := wire.TokenPut{Role: g.role, Fleet: g.fleet}
	if tenant != everyTenant {
		in.Tenant = tenant
	}
	if g.ttl > 0 {
		in.Expires = &expires
	}
	made, err := c.PutToken(ctx, g.subject, in)
	if err != nil {
		return "", err
	}
	noteReplacement(env, made.Notice)
	env.NoteUnknownFleet(ctx, c, g.fleet)
	return made.Token, nil
}

// noteReplacement prints the notice, if any, that a token or binding has replaced one for another scope.
func noteReplacement(env *cli.Env, notice string) {
	if notice != "" {
		env.Note("notice: %s", cli.Clean(notice))
	}
}

func signToken(env *cli.Env, g *grant, tenant string, expires time.Time, secret []byte) (string, error) {
	if g.ttl == 0 {
		return "", cli.Misuse("--ttl must be at least 1s: a locally signed token must expire")
	}
	if len(secret) < minSecretBytes {
		env.Note("warning: the JWT secret is only %d bytes long; HS256 requires at least %d", len(secret), minSecretBytes)
	}
	claims := jwt.MapClaims{"sub": g.subject, "role": g.role, "tenant": tenant, "iat": time.Now().Unix(), "exp": expires.Unix()}
	if g.fleet != "" {
		claims["fleet"] = g.fleet
	}
	for claim, setting := range map[string]string{"iss": "JWT_ISSUER", "aud": "JWT_AUDIENCE"} {
		if value := os.Getenv(setting); value != "" {
			claims[claim] = value
		}
	}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(secret)
	if err != nil {
		return "", fmt.Errorf("sign the token: %w", err)
	}
	return token, nil
}

// secret reads the secret as the nodes do, nil without one. The first of several lines signs.
func (g *grant) secret() ([]byte, error) {
	secret := os.Getenv("JWT_SECRET")
	if file := cmp.Or(g.secretFile, os.Getenv("JWT_SECRET_FILE")); file != "" {
		raw, err := inputfile.ReadOpaque(file)
		if err != nil {
			return nil, err
		}
		secret, _, _ = strings.Cut(strings.TrimSpace(string(raw)), "\n")
		if secret == "" {
			return nil, cli.Misuse("%s is empty", file)
		}
	}
	if secret = strings.TrimSpace(secret); secret == "" {
		return nil, nil
	}
	return []byte(secret), nil
}

func tokenList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the tokens issued by the cluster",
		Example: `  ecpctl token list`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			all, err := client.Collect(c.Tokens(cmd.Context()))
			name := func(k wire.Token) string { return k.Name }
			return cli.ShowNamed(env, "token", args, all, err, name, func(t *cli.Table, items ...wire.Token) {
				t.Optional("BY", "AT")
				t.Row("NAME", "ROLE", "TENANT", "FLEET", "EXPIRES", "AT", "BY")
				for _, k := range items {
					var expires time.Time
					if k.Expires != nil {
						expires = *k.Expires
					}
					t.Row(k.Name, k.Role, cmp.Or(k.Tenant, "*"), cmp.Or(k.Fleet, "*"), expires, k.At, k.By)
				}
			})
		}),
	}
	return env.WithCSV(cmd, "name role tenant fleet expires at by")
}

func tokenNames(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.Tokens(ctx), func(x wire.Token) string { return x.Name })
}
