package auth

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// checkTokenTenant refuses to revoke a token by its name if --tenant names another tenant. Names are
// global, so the API would ignore the flag. ECP_TENANT and contexts do not count, because an admin who
// has set one must still be able to revoke any token.
func checkTokenTenant(cmd *cobra.Command, env *cli.Env, c *client.Client, name string) error {
	if !cmd.Flags().Changed("tenant") {
		return nil
	}
	for token, err := range c.Tokens(cmd.Context()) {
		if err != nil {
			return err
		}
		if token.Name == name {
			return checkOwner(env, "token "+name, token.Tenant)
		}
	}
	return nil
}

// checkBindingTenant is like checkTokenTenant, for a role binding.
func checkBindingTenant(cmd *cobra.Command, env *cli.Env, c *client.Client, name string) error {
	if !cmd.Flags().Changed("tenant") {
		return nil
	}
	binding, err := c.GetBinding(cmd.Context(), name)
	if err != nil {
		return err
	}
	return checkOwner(env, "binding "+name, binding.Tenant)
}

func checkOwner(env *cli.Env, object, tenant string) error {
	if tenant == env.Tenant {
		return nil
	}
	owner := fmt.Sprintf("tenant %q", tenant)
	if tenant == "" {
		owner = "the whole cluster"
	}
	return cli.Refusal(fmt.Sprintf("%s belongs to %s, not to tenant %q, so nothing was deleted", object, owner, env.Tenant),
		"Names are global. To delete it anyway, omit --tenant.")
}
