package auth

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// BindingsCommand returns the command "ecpctl bindings".
func BindingsCommand(env *cli.Env) *cobra.Command {
	list := bindingsList(env)
	return cli.Group(&cobra.Command{
		Use:        "bindings",
		Aliases:    []string{"binding"},
		SuggestFor: []string{"role", "rolebinding", "user"},
		Short:      "Manage role bindings for users and groups",
		Long: `A role binding grants a role to a user or group: viewer (read), operator (read and write) or admin
(also grant roles). Its scope is a fleet, a tenant or the whole cluster. You can grant roles in any
scope in which you are an admin.`,
		Example: `  ecpctl bindings list
  ecpctl bindings put web-team --group web --role operator --tenant default --fleet edge`,
	}, list, bindingsPut(env), bindingsDelete(env),
		cli.GetOne(list, "Show a role binding", "ecpctl bindings get web-team", env.Remote(bindingNames)))
}

func bindingsList(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List role bindings",
		Example: `  ecpctl bindings list`,
		Args:    cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if len(args) == 1 {
				one, err := c.GetBinding(cmd.Context(), args[0])
				return cli.ShowOne(env, one, err, bindingsTable)
			}
			all, err := client.Collect(c.Bindings(cmd.Context()))
			return cli.ShowAll(env, all, err, bindingsTable)
		}),
	}
	return env.WithCSV(cmd, "name subject email group role tenant fleet at by")
}

// bindingsTable has the EMAIL column only if a binding needs it, because scripts parse the table.
func bindingsTable(t *cli.Table, items ...wire.Binding) {
	withEmail := slices.ContainsFunc(items, func(b wire.Binding) bool { return b.Email != "" })
	row := func(name, subject, email string, rest ...any) {
		cells := []any{name, subject}
		if withEmail {
			cells = append(cells, email)
		}
		t.Row(append(cells, rest...)...)
	}
	t.Optional("BY", "AT")
	row("NAME", "SUBJECT", "EMAIL", "GROUP", "ROLE", "TENANT", "FLEET", "AT", "BY")
	for _, b := range items {
		row(b.Name, b.Subject, b.Email, b.Group, b.Role, cmp.Or(b.Tenant, "*"), cmp.Or(b.Fleet, "*"), b.At, b.By)
	}
}

func bindingsPut(env *cli.Env) *cobra.Command {
	var b wire.BindingPut
	all := false
	cmd := &cobra.Command{
		Use:   "put NAME (--email ADDRESS | --subject NAME | --group NAME) --role viewer|operator|admin",
		Short: "Grant a role to a user or group",
		Long: `Grant a role in the tenant named by --tenant. Add --fleet to limit the role to one fleet, or use
--all-tenants to grant it for the whole cluster. To move a binding to or from a tenant, delete it first.

--email applies only to tokens in which the identity provider marks the address as verified. For
other users, pass --subject with the value that "ecpctl whoami" shows them.`,
		Example: `  ecpctl --tenant acme bindings put acme-ann --email ann@example.com --role operator
  ecpctl bindings put on-call --group on-call --role admin --all-tenants`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(bindingNames)),
	}
	flags := cmd.Flags()
	flags.StringVar(&b.Email, "email", "", "verified email `ADDRESS` of the user")
	flags.StringVar(&b.Subject, "subject", "", "`NAME` of the user, as it appears in the sub claim of tokens")
	flags.StringVar(&b.Group, "group", "", "`NAME` of the group, as it appears in the groups claim of tokens")
	flags.StringVar(&b.Role, "role", "", "role to grant: viewer, operator or admin")
	cli.AddCheckedFleetFlag(cmd, &b.Fleet, "grant the role only for this fleet")
	flags.BoolVar(&all, "all-tenants", false, "grant the role for the whole cluster")
	cli.CompleteFlag(cmd, "role", cli.OneOf(roles))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		given := env.TenantGiven(cmd)
		switch {
		case all && cmd.Flags().Changed("tenant"):
			return cli.Misuse("specify either --tenant or --all-tenants, not both")
		case !all && given:
			b.Tenant = c.Tenant()
		case !all: // released programs rely on it
			env.Note("warning: this grants the role for the whole cluster; use --all-tenants to make that explicit, or --tenant to limit it")
		}
		w, err := c.PutBinding(cmd.Context(), args[0], b)
		if err == nil {
			noteReplacement(env, w.Notice)
			noteDoubtfulUser(env, b)
		}
		return env.ShowResult(w, err, func(t *cli.Table) { t.Line("binding %s %s", w.Name, cli.PutOutcome(w.Unchanged)) })
	})
	return cmd
}

// noteDoubtfulUser points out a valid binding that may not match the intended user.
func noteDoubtfulUser(env *cli.Env, b wire.BindingPut) {
	if strings.Contains(b.Subject+b.Group, "*") {
		env.Note("warning: * is not a wildcard, so this binding never matches another name; create one binding for each subject or group")
	}
	// The subjects of CI jobs have colons, and GitHub's can also have an @.
	if strings.Contains(b.Subject, "@") && !strings.Contains(b.Subject, ":") {
		env.Note("note: --subject matches only a token's sub claim, which is rarely an email address; to match the address, use --email")
	}
	if strings.ContainsFunc(b.Email, func(r rune) bool { return r > unicode.MaxASCII }) {
		env.Note("warning: the address has non-ASCII characters, which do not match similar ASCII letters: %s", strconv.QuoteToASCII(b.Email))
	}
}

func bindingsDelete(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a role binding",
		Example:           `  ecpctl bindings delete ann`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(bindingNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			if err := checkBindingTenant(cmd, env, c, args[0]); err != nil {
				return err
			}
			d, err := c.DeleteBinding(cmd.Context(), args[0])
			return env.ShowDeleted("binding "+args[0], d, err)
		}),
	}
}

func bindingNames(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.Bindings(ctx), func(x wire.Binding) string { return x.Name })
}
