package proxy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	defaultDrainWait  = "10m"
	drainPollInterval = 500 * time.Millisecond
)

func agentsDrain(env *cli.Env) *cobra.Command {
	var message string
	var force bool
	cmd := &cobra.Command{
		Use:   "drain ID",
		Short: "Take a machine out of its load balancer",
		Long: `Make a machine's health URL return 503, from its agent's next sync (about 30 seconds). Envoy keeps
serving, but closes each connection after its response, and fails the fleet's health_check filters.
The machine stays drained, also across reboots, until you run "ecpctl agents undrain".

--wait returns when the machine's --health-grace is over and it has had no request for five seconds.
Interrupting the command does not cancel the drain.`,
		Example: `  ecpctl agents drain edge-9 -m "kernel update" --wait`,
	}
	cmd.Flags().StringVarP(&message, "message", "m", "", "reason for the drain (required)")
	cmd.Flags().BoolVar(&force, "force", false, "drain even the fleet's last serving machine")
	return drainCommand(env, cmd, "drained", func(ctx context.Context, c *client.Client, id string) (*wire.Agent, error) {
		if message == "" {
			return nil, cli.Misuse(`give the reason with -m, such as -m "kernel update"`)
		}
		x, err := c.DrainAgent(ctx, id, message, force)
		if client.CodeOf(err) == wire.CodeLastMachine {
			err = cli.WithHint(err, "to take the whole fleet out of service, add --force")
		}
		if err == nil && x.Facts != nil && x.Facts.Health != nil && x.Facts.Health.Address == "" && x.Facts.Envoy != nil {
			env.Note("warning: %s has no health URL, so a load balancer notices the drain only if it checks a health_check filter; "+
				"to add the URL, repeat ecp-agent join with --health-address", cli.Clean(id))
		}
		return x, err
	})
}

func agentsUndrain(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "undrain ID",
		Short:   "Return a drained machine to its load balancer",
		Long:    `Undo "ecpctl agents drain". The health URL returns 200 once Envoy has started its listeners.`,
		Example: `  ecpctl agents undrain edge-9 --wait`,
	}
	return drainCommand(env, cmd, "serving", func(ctx context.Context, c *client.Client, id string) (*wire.Agent, error) {
		return c.UndrainAgent(ctx, id)
	})
}

// drainCommand completes a command that calls write, after which the machine should reach the health goal.
func drainCommand(
	env *cli.Env, cmd *cobra.Command, goal string, write func(context.Context, *client.Client, string) (*wire.Agent, error),
) *cobra.Command {
	var wait cli.Wait
	wait.AddTimed(cmd, "the machine is "+goal, defaultDrainWait)
	cmd.ValidArgsFunction = cli.CompleteArgs(1, env.Remote(agentIDs))
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		x, err := write(cmd.Context(), c, args[0])
		if err == nil && wait.On {
			x, err = awaitHealth(cmd.Context(), env, c, x, wait.Limit)
		}
		err = env.ShowResult(x, err, func(t *cli.Table) {
			if obstacle := drainObstacle(x); obstacle != "" {
				t.Line("agent %s is not %s yet: %s", cli.Clean(x.ID), goal, obstacle)
			} else {
				t.Line("agent %s is %s", cli.Clean(x.ID), goal)
			}
		})
		if err == nil && x.Drain != nil {
			env.Note("to return it to service, run: ecpctl%s agents undrain %s", env.TenantFlag(), wire.ShellWord(x.ID))
		}
		return err
	})
	return cmd
}

// awaitHealth waits until a machine has followed its drain flag, and prints the progress.
func awaitHealth(ctx context.Context, env *cli.Env, c *client.Client, x *wire.Agent, limit time.Duration) (*wire.Agent, error) {
	drained, printed := x.Drain != nil, ""
	for until := time.Now().Add(limit); ; {
		obstacle := drainObstacle(x)
		switch {
		case drained != (x.Drain != nil):
			return nil, fmt.Errorf("somebody else has just drained or undrained %s; see: ecpctl%s history --kind agent_drained",
				x.ID, env.TenantFlag())
		case obstacle == "":
			return x, nil
		case tooOldToDrain(x):
			return nil, fmt.Errorf("cannot wait for %s: %s", x.ID, obstacle)
		case time.Now().After(until):
			return nil, &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf(
				"gave up waiting for %s after %s: %s. The change stays in effect; repeat the command to wait longer", x.ID, limit, obstacle)}
		case obstacle != printed:
			env.Note("waiting for %s: %s", cli.Clean(x.ID), obstacle)
			printed = obstacle
		}
		select {
		case <-time.After(drainPollInterval):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		// The node may be the one that is being rebooted.
		if next, err := c.GetAgent(ctx, x.ID); err == nil {
			x = next
		} else if !cli.IsUnreachable(err) || time.Now().After(until) {
			return nil, err
		}
	}
}

func tooOldToDrain(x *wire.Agent) bool { return x.Facts != nil && x.Facts.Health == nil }

// drainObstacle returns why a machine has not followed its drain flag yet, or "".
func drainObstacle(x *wire.Agent) string {
	offline := x.State == wire.AgentOffline || x.State == wire.AgentDeparted
	switch drained := x.Drain != nil; {
	case offline && drained && x.Health == wire.AgentDrained && !x.Connected: // it was stopped cleanly
		return ""
	case offline:
		return "its agent is offline, so nothing changes on the machine until the agent returns"
	case tooOldToDrain(x):
		return "its agent is too old to drain or to report its health; upgrade the ecp-agent package there"
	case x.Health == "":
		return "its Envoy does not respond"
	case !drained && x.Health == wire.AgentServing:
		return ""
	case !drained && x.Health == wire.AgentStarting:
		return `its Envoy has not started all listeners; "ecpctl agents get" shows its problems`
	case !drained, x.Health == wire.AgentServing, x.Health == wire.AgentStarting, !x.LastContact.After(x.Drain.At):
		return "its agent learns of the change at the next sync, within about 30 seconds"
	case x.Health == wire.AgentDrained:
		return ""
	case x.Facts != nil && x.Facts.Health.InFlight > 0:
		return fmt.Sprintf("it is draining, and has open requests or TCP connections (%d)", x.Facts.Health.InFlight)
	}
	return "it is draining until the grace period is over and no request has arrived for five seconds"
}

// healthCell shows a machine's health, and a drain that it has not confirmed.
func healthCell(x *wire.Agent) string {
	if x.Drain != nil && x.Health != wire.AgentDraining && x.Health != wire.AgentDrained {
		return cmp.Or(x.Health, "unknown") + " (drain pending)"
	}
	return x.Health
}

func describeDrain(d *wire.AgentDrain) string {
	return cli.FormatTime(d.At) + cli.Prefixed(" by ", d.By) + cli.Prefixed(": ", d.Message)
}

func healthRows(t *cli.Table, x *wire.Agent) {
	if health := healthCell(x); health != "" {
		if x.Facts != nil && x.Facts.Health != nil {
			health += cli.Prefixed(", at ", x.Facts.Health.Address)
		}
		t.Row("Health:", health)
	}
	if x.Drain != nil {
		t.Row("Drained:", describeDrain(x.Drain))
	}
}
