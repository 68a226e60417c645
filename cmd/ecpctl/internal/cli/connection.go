package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/contexts"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
)

const defaultServer = "http://127.0.0.1:8080"

// connection says which cluster a command uses, and as whom. The global flags write to its fields,
// and resolveConnection fills in the rest from the environment and the context.
type connection struct {
	Server, Tenant   string
	CAFile           string
	token, tokenFile string
	// ContextName is the context in use, or "" if there is none.
	ContextName string

	Store   contexts.Store
	Machine Machine
	// setting names a connection flag, variable or context that is set, which rules out local.
	setting string
	// serverIsDefault is true if nothing has selected a server.
	serverIsDefault bool
	// local is the installed node, once the command has selected it.
	local *localnode.Node
	// defaultHasTLS is true if the default server is known to reject requests without TLS.
	defaultHasTLS bool
	// lookedForLocal keeps a command with several clients on one cluster.
	lookedForLocal bool
	// options are those of the latest client with the user's credentials.
	options client.Options
	// login is the context's login, if no other token takes precedence.
	login *contexts.Login
	// explicitContext is true if --context selected the context.
	explicitContext bool
	// impliedTenant is the tenant that would apply without --tenant, or "" for none.
	impliedTenant string
	// contextFleet is the context's fleet, unless the command uses another tenant than the context.
	contextFleet string
	// origins names the variable or context that supplied the value of a flag.
	origins map[string]string
	// overrides are warnings about ignored settings, to be printed if the command connects.
	overrides []string
	// Unresolved is why the command cannot connect. Commands that work offline ignore it.
	Unresolved error
}

func (env *Env) addConnectionFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVar(&env.ContextName, "context", "",
		"`NAME` of the context to use, ignoring all connection variables (ECP_CONTEXT; default: the current context)")
	flags.StringVar(&env.Server, "server", defaultServer,
		"control plane node addresses, as `URL[,URL...]`; HOST:PORT means HTTPS, except on loopback "+
			"(ECP_SERVER, or ECP_SERVERS if that list starts with it)")
	flags.StringVar(&env.Tenant, "tenant", client.DefaultTenant, "tenant to operate on (ECP_TENANT)")
	flags.StringVar(&env.token, "token", "", "bearer token (ECP_TOKEN)")
	flags.StringVar(&env.tokenFile, "token-file", "", "`FILE` with the bearer token (ECP_TOKEN_FILE)")
	flags.StringVar(&env.CAFile, "ca", "",
		"`FILE` with the CA certificates that verify the control plane (ECP_CA; default: the system trust store)")
}

// resolveConnection takes each setting from its flag, or else its variable, or else the context.
// With --context, the variables do not count.
func (env *Env) resolveConnection(cmd *cobra.Command) {
	given := cmd.Root().PersistentFlags().Changed
	env.origins, env.explicitContext = map[string]string{}, given("context")
	kubeContext := env.splitContextFlag(cmd)
	selected, err := env.selectContext(given("server"))
	if err == nil {
		err = env.checkKubeContext(kubeContext)
	}
	if env.Unresolved = err; selected == nil {
		selected = &contexts.Context{}
	}
	env.setting = env.firstSetting(given)
	env.local = nil
	env.lookedForLocal = false
	fallback := func(flag, variable, stored string) string {
		if value := env.Getenv(variable); value != "" {
			env.origins[flag] = variable
			return value
		}
		env.origins[flag] = flag + " of context " + env.ContextName
		return stored
	}
	if !given("server") {
		server := fallback("server", "ECP_SERVER", selected.Server)
		env.serverIsDefault = server == ""
		env.Server = cmp.Or(server, env.Machine.DefaultServer)
		env.addOtherServers()
	}
	if env.impliedTenant = cmp.Or(env.Getenv("ECP_TENANT"), selected.Tenant); !given("tenant") {
		env.Tenant = cmp.Or(env.impliedTenant, client.DefaultTenant)
	}
	if env.Tenant == cmp.Or(selected.Tenant, client.DefaultTenant) {
		env.contextFleet = selected.Fleet
	}
	if !given("ca") {
		stored := env.Store.Resolve(selected.CA)
		if env.CAFile = fallback("ca", "ECP_CA", stored); stored != "" && stored != env.CAFile {
			env.overrides = append(env.overrides, "ECP_CA overrides the CA of context "+env.ContextName)
		}
	}
	if env.token == "" && env.tokenFile == "" {
		env.resolveCredentials(selected)
	}
}

// addOtherServers replaces ECP_SERVER with the list in ECP_SERVERS, if it is that list's first entry.
// Otherwise, the list is left over from another cluster, which must not get the requests or the token.
func (env *Env) addOtherServers() {
	server, all := env.Getenv("ECP_SERVER"), env.Getenv("ECP_SERVERS")
	first, _, hasOthers := strings.Cut(all, ",")
	if server != "" && server == first && hasOthers {
		env.Server = all
		env.origins["server"] = "ECP_SERVERS"
	}
}

// resolveCredentials selects the credentials if no flag has.
func (env *Env) resolveCredentials(selected *contexts.Context) {
	var variable string
	switch token, file := env.Getenv("ECP_TOKEN"), env.Getenv("ECP_TOKEN_FILE"); {
	case token != "":
		if env.token, variable = token, "ECP_TOKEN"; file != "" {
			env.overrides = append(env.overrides, "ECP_TOKEN overrides ECP_TOKEN_FILE; unset one of them")
		}
	case file != "":
		variable = "ECP_TOKEN_FILE"
		env.tokenFile, env.origins["token-file"] = file, variable
	case selected.TokenFile != "":
		env.tokenFile, env.origins["token-file"] = env.Store.Resolve(selected.TokenFile), "token-file of context "+env.ContextName
	default:
		env.login = selected.ActiveLogin()
	}
	if variable != "" && (selected.TokenFile != "" || selected.Login != nil) {
		env.overrides = append(env.overrides, variable+" overrides the credentials of context "+env.ContextName)
	}
}

// Getenv returns a connection variable, unless --context overrides it.
func (env *Env) Getenv(name string) string {
	if env.explicitContext {
		return ""
	}
	return os.Getenv(name)
}

// selectContext sets contextName and returns that context, or nil if none applies. It does not read
// the file if a server is given instead.
func (env *Env) selectContext(serverFlag bool) (*contexts.Context, error) {
	origin := "--context"
	switch server, named := env.Getenv("ECP_SERVER"), env.Getenv("ECP_CONTEXT"); {
	case env.explicitContext && env.ContextName == "": // probably an unset variable in a script
		return nil, Misuse("--context must not be empty")
	case env.explicitContext:
	case server != "" && named != "":
		return nil, Misuse("ECP_SERVER and ECP_CONTEXT are both set; unset one of them, or use --context")
	case server != "" || serverFlag:
		return nil, nil
	default:
		env.ContextName, origin = named, "ECP_CONTEXT"
	}
	config, err := env.Store.Load()
	if err != nil {
		return nil, WithHint(err, "Fix the file, or use --server to connect without a context.")
	}
	if env.ContextName == "" {
		if env.ContextName, origin = config.Current, "current-context in "+env.Store.Path; env.ContextName == "" {
			return nil, nil
		}
	}
	selected, err := config.Get(env.ContextName)
	switch {
	case err != nil:
		return nil, Misuse("%s: %w", origin, err)
	case selected.Server == "":
		return nil, Misuse("context %s in %s has no server", env.ContextName, env.Store.Path)
	case serverFlag && !contexts.Includes(selected.Server, env.Server):
		return nil, Misuse("--server %s is not a server of context %s; specify either --context or --server",
			env.Server, env.ContextName)
	}
	return selected, nil
}

// CheckOffline is for commands that use the tenant but may not need to connect. They fail if the
// user has asked for a context that is unavailable, but work despite a broken configuration file.
func (env *Env) CheckOffline() error {
	if env.Unresolved == nil || env.explicitContext || env.Getenv("ECP_CONTEXT") != "" {
		return env.Unresolved
	}
	env.Note("warning: not using a context: %s", Clean(env.Unresolved.Error()))
	return nil
}

// origin names the source of a flag's value, for error messages.
func (env *Env) origin(flag string) string {
	return cmp.Or(env.origins[flag], "--"+flag)
}

// Client returns a client for the selected cluster.
func (env *Env) Client() (*client.Client, error) {
	for _, text := range env.overrides {
		env.Note("warning: %s", Clean(text))
	}
	env.overrides = nil
	o, err := env.authenticatedOptions(env.root.Context())
	if err != nil {
		return nil, err
	}
	env.options = o
	return env.newClient(o)
}

// ClientOptions returns the servers and the credentials of the latest result of Client.
func (env *Env) ClientOptions() client.Options { return env.options }

// authenticatedOptions returns the options for a client with the user's credentials.
func (env *Env) authenticatedOptions(ctx context.Context) (client.Options, error) {
	env.selectLocalNode(ctx)
	o, err := env.clientOptions()
	if err != nil {
		return o, err
	}
	env.useLocalNode(&o)
	if env.login != nil {
		o.TokenFunc, o.TokenRejected = env.loginTokens()
	}
	o.Token, err = env.bearer()
	return o, err
}

// clientOptions returns the options for a client without credentials.
func (env *Env) clientOptions() (client.Options, error) {
	if env.Unresolved != nil {
		return client.Options{}, env.Unresolved
	}
	authorities, err := readAuthorities(env.CAFile)
	if err != nil {
		return client.Options{}, Misuse("%s: %w", env.origin("ca"), err)
	}
	return client.Options{
		Servers: strings.Split(env.Server, ","), Tenant: env.Tenant, Authorities: authorities,
		Strong: env.strong, RetryFor: env.timeout, WaitForReady: env.waitForReady,
		UserAgent: "ecpctl", BeforeWrite: env.AnnounceContext, OnStale: env.warnStale, Findings: true, Review: true,
		OnMissing: env.warnMissing, CheckServers: true,
	}, nil
}

func (env *Env) warnMissing(m wire.MissingNode) {
	if _, warned := env.warnedMissing.LoadOrStore(m.Node, true); !warned {
		env.Note("warning: node %s does not report its proxies: %s", Clean(m.Node), Clean(m.Reason))
	}
}

func (env *Env) warnStale(server string) {
	env.warnedStale.Do(func() {
		env.Note("warning: the node at %s has no leader or is catching up, so its data may be out of date", Clean(server))
	})
}

func (env *Env) newClient(o client.Options) (*client.Client, error) {
	c, err := client.New(o)
	if err != nil {
		return nil, Misuse("%s: %w", env.origin("server"), err)
	}
	return c, nil
}

// AnnounceContext names the context, once: before a write, or to explain a failure to connect.
// It also names the installed node after sudo, which drops the variables and contexts of the user.
func (env *Env) AnnounceContext() {
	if env.local != nil && os.Getenv("SUDO_USER") != "" {
		env.announced.Do(func() { env.Note("cluster: the node on this machine") })
	}
	if env.ContextName != "" {
		env.announced.Do(func() {
			env.Note("context: %s (%s, tenant %s)", Clean(env.ContextName), Clean(env.Server), Clean(env.Tenant))
		})
	}
}

// readAuthorities returns the CA certificates in a file, or nil if file is "".
func readAuthorities(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	raw, err := inputfile.ReadDocuments(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(raw) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return pool, nil
}

// bearer returns the token or the content of the token file, or "" if there is neither.
func (env *Env) bearer() (string, error) {
	if env.tokenFile == "" {
		return env.token, nil
	}
	if env.token != "" {
		return "", Misuse("specify either --token or --token-file, not both")
	}
	raw, err := inputfile.Read(env.tokenFile)
	if err != nil {
		return "", Misuse("%s: %w", env.origin("token-file"), err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// TenantGiven reports whether the user has named a tenant, in any way. Otherwise, permissions apply
// to the whole cluster instead of the default tenant.
func (env *Env) TenantGiven(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("tenant") || env.impliedTenant != ""
}

// TenantFlag returns the --tenant flag for a printed command, or "" if the command needs none.
func (env *Env) TenantFlag() string {
	if env.Tenant == cmp.Or(env.impliedTenant, client.DefaultTenant) {
		return ""
	}
	return " --tenant " + wire.ShellWord(env.Tenant)
}

// ClientWithToken returns a client that uses no other credentials than token, which may be empty.
func (env *Env) ClientWithToken(token string) (*client.Client, error) {
	o, err := env.clientOptions()
	if err != nil {
		return nil, err
	}
	o.Token = token
	return env.newClient(o)
}
