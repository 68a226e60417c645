package proxy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/loopback"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

// JoinTokensCommand returns the command "ecpctl join-tokens".
func JoinTokensCommand(env *cli.Env) *cobra.Command {
	list := joinTokensList(env)
	return cli.Group(&cobra.Command{
		Use:     "join-tokens",
		Aliases: []string{"join-token"},
		Short:   "Manage the tokens with which proxy machines join a fleet",
		Long: `A machine that runs "ecp-agent join" with a join token becomes a proxy of the token's fleet. A token
gives access to the fleet's secrets, so these commands require the admin role for the fleet.`,
		Example: `  ecpctl join-tokens list`,
	}, joinTokensCreate(env), list, joinTokensRevoke(env),
		cli.GetOne(list, "Show a join token, without its secret", "ecpctl join-tokens get edge", env.Remote(joinTokenNames)))
}

func joinTokensCreate(env *cli.Env) *cobra.Command {
	var (
		fleet string
		ttl   time.Duration
		in    wire.JoinTokenPut
	)
	cmd := &cobra.Command{
		Use:   "create NAME --fleet FLEET",
		Short: "Create a join token",
		Long: `Create a join token, and the fleet if it is missing. The token is printed once, on standard output;
the cluster stores only its hash. An existing token of the fleet with the same name is revoked.`,
		Example: `  ecpctl join-tokens create edge --fleet edge --uses 2
  ecpctl join-tokens create autoscaling --fleet edge --uses 1000 --ttl 720h --ephemeral
  ecpctl join-tokens create new-disk --fleet edge --proxy edge-1`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	cli.AddFleetFlag(cmd, &fleet, "fleet that the machines join")
	flags.DurationVar(&ttl, "ttl", time.Hour, "how long the token is valid")
	flags.Uint32Var(&in.Uses, "uses", 1, "number of machines that can join with the token")
	flags.StringVar(&in.Proxy, "proxy", "", "admit only this proxy `ID`, replacing the machine that has it now")
	flags.BoolVar(&in.Ephemeral, "ephemeral", false, "for autoscaling: a new machine can take the ID of an agent "+
		"that has been gone for two minutes, and agents are removed after the nodes' --proxy-retention")
	flags.StringSliceVar(&in.XDS, "xds", nil, "xDS addresses of the nodes as the machines reach them, as `HOST:PORT[,...]` (default: the nodes' --public-host or own addresses)")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		switch {
		case fleet == "": // the token may be for a new fleet, so the only one is no default
			return cli.RequireFleet(fleet)
		case ttl <= 0:
			return cli.Misuse("--ttl must be positive")
		case in.Uses == 0:
			return cli.Misuse("--uses must be at least 1")
		}
		in.TTL = ttl.String()
		for i, address := range in.XDS {
			in.XDS[i] = strings.TrimSpace(address)
		}
		k, err := c.CreateJoinToken(cmd.Context(), fleet, args[0], in)
		if err := env.ShowResult(k, err, func(t *cli.Table) { t.Line("%s", k.Token) }); err != nil {
			return err
		}
		if k.FleetCreated {
			env.Note("fleet %s created", k.Fleet)
			env.NewFleet = cli.NewFleet{Name: k.Fleet}
		}
		if k.Replaced {
			env.Note("the previous join token %s is revoked", k.Name)
		}
		env.Note("join token %s admits %s to fleet %s until %s, through %s", k.Name, cli.Plural(int(k.Uses), "machine"),
			k.Fleet, cli.FormatTime(k.Expires), cli.Clean(strings.Join(k.XDS, ", ")))
		if len(in.XDS) == 0 && loopback.Only(k.XDS) {
			env.Note("the token works only on the node's own machine, because the node has a loopback address")
			env.Note("for other machines, run this on the node and create the token again: " +
				"sudo envoy-control-plane init --advertise HOST --bind 0.0.0.0")
		}
		env.Note("next, on each machine: sudo ecp-agent join TOKEN")
		return nil
	})
	return cmd
}

func joinTokensList(env *cli.Env) *cobra.Command {
	var fleet string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List join tokens, without their secrets",
		Example: `  ecpctl join-tokens list
  ecpctl join-tokens list --fleet edge`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, joinTokenColumns)
	cli.AddFleetFlag(cmd, &fleet, "show only the tokens of this fleet")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) (err error) {
		if len(args) == 1 {
			if fleet, err = fleetOfJoinToken(cmd.Context(), c, fleet, args[0]); err != nil {
				return err
			}
		}
		all, err := client.Collect(c.JoinTokens(cmd.Context(), fleet))
		name := func(k wire.JoinToken) string { return k.Name }
		return cli.ShowNamed(env, "join token", args, all, err, name, func(t *cli.Table, items ...wire.JoinToken) {
			t.Optional("EPHEMERAL", "BY")
			t.Row("NAME", "FLEET", "STATE", "USED", "EXPIRES", "PROXY", "EPHEMERAL", "BY")
			for _, k := range items {
				t.Row(k.Name, k.Fleet, k.State, fmt.Sprintf("%d/%d", k.Used, k.Uses), k.Expires, k.Proxy, k.Ephemeral, k.By)
			}
		})
	})
	return cmd
}

func joinTokensRevoke(env *cli.Env) *cobra.Command {
	var fleet string
	cmd := &cobra.Command{
		Use:               "revoke NAME",
		Aliases:           []string{"delete"},
		Short:             "Revoke a join token",
		Long:              `Revoke a join token. Machines that have already joined stay enrolled; see "ecpctl agents remove".`,
		Example:           `  ecpctl join-tokens revoke edge`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(joinTokenNames)),
	}
	cli.AddFleetFlag(cmd, &fleet, "fleet of the token; required only if several fleets have a token with this name")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) (err error) {
		if fleet, err = fleetOfJoinToken(cmd.Context(), c, fleet, args[0]); err != nil {
			return err
		}
		d, err := c.RevokeJoinToken(cmd.Context(), fleet, args[0])
		return env.ShowResult(d, err, func(t *cli.Table) { t.Line("join token %s of fleet %s is revoked", cli.Clean(args[0]), fleet) })
	})
	return cmd
}

// fleetOfJoinToken returns the fleet given in --fleet, or else the only one that has a join token with the name.
func fleetOfJoinToken(ctx context.Context, c *client.Client, given, name string) (string, error) {
	if strings.HasPrefix(name, apitoken.JoinPrefix) { // keep the secret out of URLs and messages
		return "", cli.Misuse(`specify the token's name, not the token; "ecpctl join-tokens list" shows the names`)
	}
	if given != "" {
		return given, nil
	}
	var fleets []string
	for k, err := range c.JoinTokens(ctx, "") {
		if err != nil {
			return "", err
		}
		if k.Name == name {
			fleets = append(fleets, k.Fleet)
		}
	}
	switch {
	case len(fleets) == 0:
		return "", fmt.Errorf("tenant %s has no join token %q", c.Tenant(), name)
	case len(fleets) > 1:
		return "", cli.Misuse("--fleet is required, because several fleets have a join token %q: %s", name, strings.Join(fleets, ", "))
	}
	return fleets[0], nil
}

func joinTokenNames(ctx context.Context, c *client.Client, l cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.JoinTokens(ctx, l.Flag("fleet")), func(x wire.JoinToken) string { return x.Name })
}
