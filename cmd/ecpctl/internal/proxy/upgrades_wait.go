package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	upgradePoll = time.Second
	// upgradeOutage is how long --wait continues while the cluster does not respond.
	upgradeOutage = 5 * time.Minute
)

// maxSyncGap is the longest time between two reports of an agent that must find another node.
const maxSyncGap = 45 * time.Second

// awaitReports gives the agents of a stopped node the time to report to another one, so that they do
// not count as offline or down. Errors are left to the request that follows.
func awaitReports(ctx context.Context, env *cli.Env, c *client.Client, fleet string, revert bool) {
	ctx, cancel := context.WithTimeout(ctx, maxSyncGap)
	defer cancel()
	contactAtStart := map[string]time.Time{}
	awaited := func(x wire.Agent) bool {
		if revert && x.State == wire.AgentEnvoyDown { // it is reverted in either case, and that is urgent
			return false
		}
		// A report that arrives during the wait is current, even if the node is still missing.
		return x.ReportPending && !x.LastContact.After(contactAtStart[x.ID])
	}
	for first := true; ; first = false {
		agents, err := client.Collect(c.Agents(ctx, fleet))
		if first {
			for _, x := range agents {
				contactAtStart[x.ID] = x.LastContact
			}
		}
		i := slices.IndexFunc(agents, awaited)
		if err != nil || i < 0 {
			return
		}
		if first {
			env.Note("a node has just stopped or restarted; waiting up to %s for agents such as %s to report again",
				maxSyncGap, cli.Clean(agents[i].ID))
		}
		select {
		case <-time.After(upgradePoll):
		case <-ctx.Done():
			return
		}
	}
}

// follow prints each change of an upgrade until it has ended and its last restarts have finished.
func (f *upgradeFlags) follow(ctx context.Context, env *cli.Env, c *client.Client, u *wire.Upgrade) error {
	if f.wait.Limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.wait.Limit)
		defer cancel()
	}
	said := map[string]string{}
	for {
		sayProgress(env, f.fleet, u, said)
		if u.State != wire.UpgradeRunning && !hasMachine(u, wire.MachineRestarting) {
			break
		}
		next, err := pollUpgrade(ctx, c, f.fleet)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = &cli.ExitError{Code: cli.ExitWait, Err: fmt.Errorf("the upgrade has not ended after %s", f.wait.Limit)}
		}
		switch {
		case cli.IsUnreachable(err) || ctx.Err() != nil:
			return cli.WithHint(err, "The upgrade continues. To follow it, run: "+upgradesLine(env, "status", f.fleet)+" --wait")
		case err != nil:
			return err
		case next.Started.After(u.Started):
			return cli.WithHint(errors.New("the upgrade has ended, and another one has started"),
				"To see it, run: "+upgradesLine(env, "status", f.fleet))
		case next.Started.Equal(u.Started): // otherwise the node is lagging
			u = next
		}
	}
	if err := env.Show(u, func(*cli.Table) {}); err != nil {
		return err
	}
	advice := upgradeAdvice(env, f.fleet, u)
	if u.State != wire.UpgradeSucceeded {
		return cli.WithHint(fmt.Errorf("the upgrade has stopped: %s", u.Reason), advice)
	}
	if advice != "" {
		env.Note("%s", advice)
	}
	return nil
}

// pollUpgrade waits and then gets the upgrade. It outlasts a leader change or a restart of the nodes.
func pollUpgrade(ctx context.Context, c *client.Client, fleet string) (*wire.Upgrade, error) {
	for start := time.Now(); ; {
		select {
		case <-time.After(upgradePoll):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		u, err := c.GetUpgrade(ctx, fleet)
		transient := cli.IsUnreachable(err) || client.CodeOf(err) != "" && client.CodeOf(err).Status() >= 500
		if !transient || time.Since(start) >= upgradeOutage {
			return u, err
		}
	}
}

// sayProgress prints the lines that differ from those in said, which has the last line about each
// machine and, under "", about the upgrade.
func sayProgress(env *cli.Env, fleet string, u *wire.Upgrade, said map[string]string) {
	say := func(key, line string) {
		if said[key] != line {
			said[key] = line
			env.Say("%s", line)
		}
	}
	for _, m := range u.Machines {
		if m.Wave == 0 && m.State == wire.MachineUpgraded || m.State == wire.MachinePending && said[m.ID] == "" {
			continue
		}
		say(m.ID, cli.Clean("  "+m.ID+": "+machineState(u, m)+cli.Prefixed(": ", m.Detail)))
	}
	say("", upgradeLine(fleet, u))
}
