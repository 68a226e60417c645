package fleet

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func deleteTenant(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete an empty tenant",
		Example:           `  ecpctl tenants delete acme`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.TenantNames)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			d, err := c.DeleteTenant(cmd.Context(), args[0])
			return env.ShowDeleted("tenant "+args[0], d, err)
		}),
	}
}

func deleteFleet(env *cli.Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a fleet; its proxies keep their configuration",
		Example: `  ecpctl fleets delete staging
  ecpctl fleets delete staging --force`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.FleetNames)),
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete the fleet even if it has connected proxies or agents")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		d, err := c.DeleteFleet(cmd.Context(), args[0], force)
		return env.ShowDeleted("fleet "+args[0], d, err)
	})
	return cmd
}

func deleteResource(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete [--fleet FLEET] TYPE NAME...",
		Short: "Delete resources from a fleet as one revision",
		Example: `  ecpctl resources delete --fleet edge listener old
  ecpctl resources delete --fleet edge cluster a b -m "not used" --wait`,
		Args: cobra.MinimumNArgs(2),
		ValidArgsFunction: cli.CompleteArgs(cli.AllArgs, func(l cli.PartialLine) []string {
			if len(l.Args) == 0 {
				return strings.Fields(cli.FleetResourceTypes)
			}
			return env.Remote(resourceNames)(l)
		}),
	}
	change.RunChangeSet(env, cmd, func(set *wire.ChangeSet, args []string) {
		for _, name := range args[1:] {
			set.Delete = append(set.Delete, wire.ResourceKey{Type: args[0], Name: name})
		}
	})
	return cmd
}

func deleteDocument(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete [--fleet FLEET] ID...",
		Short: "Delete Gateway API documents from a fleet as one revision",
		Long: `Delete documents, and the Envoy resources that were generated from them. "ecpctl get documents" lists
the IDs. A document that others depend on, such as a Gateway with routes, can only be deleted
together with them. Endpoints and secrets are not deleted.`,
		Example: `  ecpctl documents delete --fleet store HTTPRoute/shop/cart
  ecpctl documents delete --fleet store HTTPRoute/shop/catalog Namespace/shop --dry-run`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(cli.AllArgs, env.Remote(documentIDs)),
	}
	change.RunChangeSet(env, cmd, func(set *wire.ChangeSet, ids []string) { set.DeleteDocuments = ids })
	return cmd
}
