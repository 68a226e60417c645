package proxy

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// fleetUpgrade is an item of "upgrades list".
type fleetUpgrade struct {
	wire.Upgrade

	Fleet string `json:"fleet"`
}

func upgradesList(env *cli.Env) *cobra.Command {
	var fleet string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the current or most recent upgrade of each fleet",
		Example: `  ecpctl upgrades list`,
		Args:    cli.NoArguments,
	}
	env.WithCSV(cmd, upgradeColumns, computedUpgradeColumns()...)
	cli.AddFleetFlag(cmd, &fleet, "show only this fleet's upgrade")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		all, err := collectUpgrades(cmd.Context(), c, fleet)
		return cli.ShowAll(env, all, err, func(t *cli.Table, items ...fleetUpgrade) {
			t.Optional("STARTED", "BY", "ENDED")
			t.Row("FLEET", "TO", "REVERTS", "STATE", "DONE", "STARTED", "ENDED", "BY", "REASON")
			for _, u := range items {
				done := fmt.Sprintf("%d/%d", machinesDone(&u.Upgrade), len(u.Machines))
				t.Row(u.Fleet, u.To, u.Reverts, u.State, done, u.Started, u.Ended, u.By, u.Reason)
			}
		})
	})
	return cmd
}

// collectUpgrades returns the upgrade of one fleet, or those of all fleets for "".
func collectUpgrades(ctx context.Context, c *client.Client, only string) (all []fleetUpgrade, err error) {
	fleets := []wire.Fleet{{Name: only}}
	if only == "" {
		if fleets, err = client.Collect(c.Fleets(ctx)); err != nil {
			return nil, err
		}
	}
	for _, f := range fleets {
		switch u, err := c.GetUpgrade(ctx, f.Name); {
		case err == nil:
			all = append(all, fleetUpgrade{*u, f.Name})
		case client.CodeOf(err) == wire.CodeNoUpgrade:
		case client.CodeOf(err) == wire.CodeFleetNotFound && only == "": // it has just been deleted
		default:
			return nil, err
		}
	}
	return all, nil
}
