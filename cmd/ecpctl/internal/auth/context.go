package auth

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/contexts"
)

// contextItem is a context as ecpctl prints it. It never contains a token.
type contextItem struct {
	Name      string `json:"name"`
	Current   bool   `json:"current"`
	Server    string `json:"server"`
	Tenant    string `json:"tenant,omitempty"`
	Fleet     string `json:"fleet,omitempty"`
	CA        string `json:"ca,omitempty"`
	TokenFile string `json:"token_file,omitempty"`
	LoggedIn  bool   `json:"logged_in"`
}

func describeStored(config *contexts.Config, name string) contextItem {
	c := config.Contexts[name]
	return contextItem{
		Name: name, Current: name == config.Current, Server: c.Server, Tenant: c.Tenant, Fleet: c.Fleet, CA: c.CA,
		TokenFile: c.TokenFile, LoggedIn: c.ActiveLogin() != nil,
	}
}

// ContextCommand returns the command "ecpctl context".
func ContextCommand(env *cli.Env) *cobra.Command {
	list := contextList(env)
	return cli.Group(&cobra.Command{
		Use:        "context",
		Aliases:    []string{"contexts"},
		SuggestFor: []string{"config"},
		Short:      "Save connections to clusters and switch between them",
		Long: `A context is a named connection: a cluster's servers and, optionally, its CA, a tenant, a fleet
and credentials. Contexts are stored in $XDG_CONFIG_HOME/ecpctl/config.yaml (by default in ~/.config).

The first of these that is set selects the cluster:

  1. --context, which also overrides ECP_TENANT, ECP_CA, ECP_TOKEN and ECP_TOKEN_FILE
  2. --server or ECP_SERVER, which use nothing from any context
  3. ECP_CONTEXT, which cannot be combined with ECP_SERVER
  4. the current context

Other flags and variables override the individual settings of a context. Without any of these
settings, root uses the node that init or join has installed on this machine.`,
		Example: `  ecpctl context set local --server http://127.0.0.1:8080
  ecpctl context list`,
	}, contextSet(env), contextUse(env), list, contextDelete(env),
		cli.GetOne(list, "Show a context", "ecpctl context get local", env.ContextNames))
}

func contextSet(env *cli.Env) *cobra.Command {
	var flags contexts.Context
	cmd := &cobra.Command{
		Use:   "set NAME --server URL[,URL...] [--ca FILE] [--tenant TENANT] [--fleet FLEET] [--token-file FILE]",
		Short: "Create or change a context",
		Long: `Create a context, or change the given settings of an existing one. An empty value removes a setting.
Environment variables are not saved. Files are saved as absolute paths and read by each command.

Adding or replacing a server removes the context's credentials, so that they are never sent to
another server. To keep using a token file, pass --token-file again.

The fleet is the default for read-only commands that need one, such as "ecpctl rollout status".
Commands that write ignore it.`,
		Example: `  ecpctl context set local --server http://127.0.0.1:8080
  ecpctl context set local --tenant default`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.ContextNames),
	}
	// These replace the global flags, whose values can also come from variables and other contexts.
	cmd.Flags().StringVar(&flags.Server, "server", "", "control plane node addresses, as `URL[,URL...]`")
	cmd.Flags().StringVar(&flags.CA, "ca", "", "`FILE` with the CA certificates that verify the control plane")
	cmd.Flags().StringVar(&flags.Tenant, "tenant", "", "tenant to operate on")
	cmd.Flags().StringVar(&flags.TokenFile, "token-file", "", "`FILE` with the bearer token")
	cli.AddFleetFlag(cmd, &flags.Fleet, "default fleet for read-only commands")
	cli.CompleteFlag(cmd, "tenant", nil) // the cluster in use is probably another one
	cli.CompleteFlag(cmd, "fleet", nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkContextFlags(env, cmd, &flags); err != nil {
			return err
		}
		return setContext(env, cmd, args[0], flags)
	}
	return cmd
}

// checkContextFlags validates the flags of "context set" and makes their paths absolute.
func checkContextFlags(env *cli.Env, cmd *cobra.Command, flags *contexts.Context) (err error) {
	if cmd.Flags().Changed("token") {
		return cli.Misuse("a context cannot store --token; save the token in a file and use --token-file")
	}
	if cmd.Flags().Changed("server") {
		if _, err := client.New(client.Options{Servers: strings.Split(flags.Server, ",")}); err != nil {
			return cli.Misuse("--server: %w", err)
		}
	}
	for flag, path := range map[string]*string{"--ca": &flags.CA, "--token-file": &flags.TokenFile} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(contexts.ExpandHome(*path)); err != nil {
			return cli.Misuse("%s: %w", flag, err)
		}
		// The file may be created later, but a pipe such as <(command) can be read only once.
		if info, err := os.Stat(*path); err != nil {
			env.Note("warning: %s: %s", flag, cli.Clean(err.Error()))
		} else if !info.Mode().IsRegular() {
			return cli.Misuse("%s: %s is not a regular file", flag, *path)
		}
	}
	return nil
}

func setContext(env *cli.Env, cmd *cobra.Command, name string, flags contexts.Context) error {
	var before, after contextItem
	given := cmd.Flags().Changed
	err := env.Store.Update(cmd.Context(), func(config *contexts.Config) error {
		if config.Contexts[name] != nil {
			before = describeStored(config, name)
		} else {
			if err := contexts.CheckName(name); err != nil {
				return cli.Misuse("%w", err)
			}
			if !given("server") {
				return cli.Misuse("--server is required, because context %s does not exist yet", name)
			}
			config.Contexts[name] = &contexts.Context{}
		}
		c := config.Contexts[name]
		if given("server") {
			c.SetServer(flags.Server)
		}
		if given("ca") {
			c.CA = flags.CA
		}
		if given("tenant") {
			c.Tenant = flags.Tenant
		}
		if given("fleet") {
			c.Fleet = flags.Fleet
		}
		if given("token-file") {
			c.TokenFile = flags.TokenFile
		}
		after = describeStored(config, name)
		return nil
	})
	if err != nil {
		return err
	}
	outcome := "updated"
	if before.Name == "" {
		outcome = "created"
	} else if before == after {
		outcome = "unchanged"
	}
	err = env.Show(after, func(t *cli.Table) { t.Line("context %s %s", cli.Clean(name), outcome) })
	if before.TokenFile != after.TokenFile && !given("token-file") {
		env.Note("notice: the server has changed, so the context no longer uses %s; to use it there too, add --token-file",
			cli.Clean(before.TokenFile))
	}
	if before.LoggedIn && !after.LoggedIn {
		env.Note("notice: the server has changed, so the context's login was removed")
	}
	if before.Name == "" && !after.Current {
		env.Note("to make it the current context: ecpctl context use %s", name)
	}
	return err
}

func contextUse(env *cli.Env) *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "use {NAME | --none}",
		Short: "Set the current context",
		Long: `Set the context that commands use by default, in all shells. To select a context for one shell only,
set ECP_CONTEXT instead.`,
		Example: `  ecpctl context use local
  ecpctl context use --none`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.ContextNames),
	}
	cmd.Flags().BoolVar(&none, "none", false, "unset the current context")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if none == (len(args) == 1) {
			return cli.Misuse("specify either a context or --none")
		}
		var item contextItem
		err := env.Store.Update(cmd.Context(), func(config *contexts.Config) error {
			if config.Current = ""; none {
				return nil
			}
			if _, err := config.Get(args[0]); err != nil {
				return err
			}
			config.Current = args[0]
			item = describeStored(config, args[0])
			return nil
		})
		if err != nil {
			return err
		}
		warnCurrentIgnored(env, item.Name)
		return env.Show(item, func(t *cli.Table) {
			if none {
				t.Line("current context unset")
			} else {
				t.Line("current context is %s (%s)", cli.Clean(item.Name), cli.Clean(item.Server))
			}
		})
	}
	return cmd
}

// warnCurrentIgnored warns if a variable takes precedence over the current context.
func warnCurrentIgnored(env *cli.Env, current string) {
	if os.Getenv("ECP_SERVER") != "" {
		env.Note("warning: ECP_SERVER is set, so commands in this shell ignore the current context")
	} else if name := os.Getenv("ECP_CONTEXT"); name != "" && name != current {
		env.Note("warning: ECP_CONTEXT is set, so commands in this shell use context %s", cli.Clean(name))
	}
}

func contextList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"current"},
		Short:      "List contexts",
		Example:    `  ecpctl context list`,
		Args:       cli.NoArguments,
		RunE: func(_ *cobra.Command, args []string) error {
			config, err := env.Store.Load()
			if err != nil {
				return err
			}
			var all []contextItem
			for _, name := range config.Names() {
				all = append(all, describeStored(config, name))
			}
			if len(all) > 0 {
				warnCurrentIgnored(env, config.Current)
			}
			return cli.ShowNamed(env, "context", args, all, nil, func(c contextItem) string { return c.Name }, contextRows)
		},
	}
	return env.WithCSV(cmd, "name current server tenant fleet ca token_file logged_in")
}

func contextRows(t *cli.Table, items ...contextItem) {
	t.Row("CURRENT", "NAME", "SERVER", "TENANT", "CREDENTIALS", "FLEET")
	for _, c := range items {
		var current, login string
		if c.Current {
			current = "*"
		}
		if c.LoggedIn {
			login = "login"
		}
		t.Row(current, c.Name, c.Server, c.Tenant, cmp.Or(c.TokenFile, login), c.Fleet)
	}
}

func contextDelete(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a context",
		Long:              `Delete a context and its stored login. The cluster, the CA file and the token file are not affected.`,
		Example:           `  ecpctl context delete local`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.ContextNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			var item contextItem
			err := env.Store.Update(cmd.Context(), func(config *contexts.Config) error {
				if _, err := config.Get(args[0]); err != nil {
					return err
				}
				if item = describeStored(config, args[0]); item.Current {
					config.Current = ""
				}
				delete(config.Contexts, args[0])
				return nil
			})
			if err == nil && item.Current {
				env.Note(`notice: there is no current context now; select one with "ecpctl context use"`)
			}
			return env.ShowResult(item, err, func(t *cli.Table) { t.Line("context %s deleted", cli.Clean(item.Name)) })
		},
	}
}
