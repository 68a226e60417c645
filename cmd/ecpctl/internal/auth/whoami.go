package auth

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// identity is the output of whoami.
type identity struct {
	*wire.Whoami

	Context string `json:"context,omitempty"`
	Server  string `json:"server"`
}

// WhoamiCommand returns the command "ecpctl whoami".
func WhoamiCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "whoami",
		SuggestFor: []string{"auth"},
		Short:      "Show the cluster, your identity and your permissions",
		Example:    `  ecpctl whoami`,
		Args:       cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			who, err := c.Whoami(cmd.Context())
			if err != nil {
				return err
			}
			return env.Show(identity{who, env.ContextName, env.Server}, func(t *cli.Table) {
				noteCluster(env, who)
				if who.EmailVerified {
					env.Note("email: %s", cli.Clean(who.Email))
				} else if who.Email != "" && len(who.Grants) > 0 {
					env.Note("email: %s (not verified, so bindings for it do not apply)", cli.Clean(who.Email))
				}
				if len(who.Groups) > 0 && len(who.Grants) > 0 {
					env.Note("groups: %s", cli.Clean(strings.Join(who.Groups, ", ")))
				}
				noteNoRole(env, who)
				t.Row("SUBJECT", "ROLE", "TENANT", "FLEET")
				for _, g := range who.Grants {
					t.Row(who.Subject, g.Role, cmp.Or(g.Tenant, "*"), cmp.Or(g.Fleet, "*"))
				}
				if len(who.Grants) == 0 {
					t.Row(who.Subject, "", "", "")
				}
			})
		}),
	}
}

// noteCluster identifies the cluster on standard error, because scripts parse the table.
func noteCluster(env *cli.Env, who *wire.Whoami) {
	name := cmp.Or(who.ClusterID, "unknown")
	if who.TrustDomain != "" {
		name = who.TrustDomain + " (" + name + ")"
	}
	env.Note("cluster: %s", cli.Clean(name))
	if env.ContextName == "" {
		env.Note("context: none (%s, tenant %s)", cli.Clean(env.Server), cli.Clean(env.Tenant))
	}
	env.AnnounceContext()
}
