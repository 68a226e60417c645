package proxy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// UpgradesCommand returns the command "ecpctl upgrades".
func UpgradesCommand(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "upgrades",
		Aliases: []string{"upgrade"},
		Short:   "Switch a fleet's machines to a newly installed Envoy",
		Long: `Switch the machines that have joined with ecp-agent to another Envoy version, without downtime.
Install that version on the machines first: the control plane distributes no binaries. The cluster
drives the upgrade, so closing the terminal does not stop it.

With --wait, the exit code is 1 if the upgrade fails or is cancelled, and 3 if the time runs out.`,
		Example: `  ecpctl upgrades status --fleet edge`,
	}, upgradesStart(env), upgradesList(env), upgradesStatus(env), upgradesCancel(env), upgradesRevert(env))
}

// upgradeFlags are the flags that the subcommands share.
type upgradeFlags struct {
	fleet, batch string
	bake         time.Duration
	wait         cli.Wait
}

func (f *upgradeFlags) addWait(cmd *cobra.Command) {
	f.wait.AddWithGoals(cmd, "print progress until the upgrade ends; use --wait=`TIME` to set a timeout", "done")
}

func (f *upgradeFlags) addWaves(cmd *cobra.Command) {
	cli.AddFleetFlag(cmd, &f.fleet, "name of the fleet"+cli.OnlyFleetDefault)
	f.addWait(cmd)
	cmd.Flags().StringVar(&f.batch, "batch", "20%", "maximum size of a wave: a share of the fleet, or a number of machines")
	cmd.Flags().DurationVar(&f.bake, "bake", 30*time.Second, "how long a machine watches the new Envoy, both before and after the switch")
	cli.CompleteFlag(cmd, "batch", cli.OneOf("1 10% 20% 50% 100%"))
}

func upgradesStart(env *cli.Env) *cobra.Command {
	var f upgradeFlags
	var in wire.UpgradeStart
	cmd := &cobra.Command{
		Use:   "start [--fleet FLEET] --to VERSION",
		Short: "Start an upgrade, or continue one that has stopped",
		Long: `Upgrade one machine, preferably with the label canary=true, and then the others in waves, one zone
at a time. Each machine runs both Envoys side by side, and keeps the old one if the new one crashes,
rejects the configuration or returns more errors. The first failure stops the upgrade. Run the
command again to continue with the remaining machines.

Nothing starts if a machine is offline, lacks the version, cannot run two Envoys or has an agent that
is too old, unless --partial skips those machines.`,
		Example: `  ecpctl upgrades start --fleet edge --to 1.40.2 --wait`,
		Args:    cli.NoArguments,
	}
	f.addWaves(cmd)
	cmd.Flags().StringVar(&in.To, "to", "", "the Envoy `VERSION` that is installed on the machines")
	cmd.Flags().BoolVar(&in.Partial, "partial", false, "skip the machines that are not ready")
	cli.CompleteFlag(cmd, "to", env.Remote(installedVersions))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.fleet); err != nil {
			return err
		}
		if in.To == "" {
			return cli.Misuse(`--to is required; "ecpctl agents list" shows the installed versions`)
		}
		in.Batch, in.Bake = f.batch, f.bake.String()
		awaitReports(cmd.Context(), env, c, f.fleet, false)
		u, err := c.StartUpgrade(cmd.Context(), f.fleet, in)
		if err != nil {
			return err
		}
		return f.show(cmd.Context(), env, c, u)
	})
	return cmd
}

func upgradesStatus(env *cli.Env) *cobra.Command {
	var f upgradeFlags
	cmd := &cobra.Command{
		Use:     "status [--fleet FLEET]",
		Aliases: []string{"get"},
		Short:   "Show a fleet's Envoy versions, and its current or most recent upgrade",
		Example: `  ecpctl upgrades status --fleet edge`,
		Args:    cli.NoArguments,
	}
	cli.AddDefaultedFleetFlag(cmd, &f.fleet, "name of the fleet")
	f.addWait(cmd)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.DefaultFleet(cmd.Context(), c, &f.fleet); err != nil {
			return err
		}
		u, err := c.GetUpgrade(cmd.Context(), f.fleet)
		switch {
		case client.CodeOf(err) == wire.CodeNoUpgrade && env.WantsTable() && !f.wait.On:
			env.Say("fleet %s has no upgrades yet", f.fleet)
		case err != nil:
			return err
		default:
			if err := f.show(cmd.Context(), env, c, u); err != nil || !env.WantsTable() {
				return err
			}
		}
		agents, err := client.Collect(c.Agents(cmd.Context(), f.fleet))
		if counts := versionCounts(agents); err == nil && counts != "" {
			env.Say("%s", counts)
		}
		return err
	})
	return cmd
}

func upgradesCancel(env *cli.Env) *cobra.Command {
	var f upgradeFlags
	cmd := &cobra.Command{
		Use:   "cancel [--fleet FLEET]",
		Short: "Stop a running upgrade, or dismiss a failed one",
		Long: `Stop an upgrade or a revert. Restarts in progress finish, and upgraded machines keep the new version.
Cancelling a failed upgrade resolves its alert. A cancelled upgrade can be continued or reverted.`,
		Example: `  ecpctl upgrades cancel --fleet edge`,
		Args:    cli.NoArguments,
	}
	cli.AddFleetFlag(cmd, &f.fleet, "name of the fleet"+cli.OnlyFleetDefault)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.fleet); err != nil {
			return err
		}
		u, err := c.CancelUpgrade(cmd.Context(), f.fleet)
		if err != nil {
			return err
		}
		return f.show(cmd.Context(), env, c, u)
	})
	return cmd
}

func upgradesRevert(env *cli.Env) *cobra.Command {
	var f upgradeFlags
	cmd := &cobra.Command{
		Use:   "revert [--fleet FLEET]",
		Short: "Return the machines of the most recent upgrade to their previous Envoy",
		Long: `Switch each upgraded machine back to the copy of Envoy that its agent has kept, in waves. Machines
that are not ready are skipped; run the command again to revert them later.`,
		Example: `  ecpctl upgrades revert --fleet edge --wait`,
		Args:    cli.NoArguments,
	}
	f.addWaves(cmd)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if err := env.FleetToChange(cmd.Context(), c, &f.fleet); err != nil {
			return err
		}
		awaitReports(cmd.Context(), env, c, f.fleet, true)
		u, err := c.RevertUpgrade(cmd.Context(), f.fleet, wire.UpgradeRevert{Batch: f.batch, Bake: f.bake.String()})
		if err != nil {
			return err
		}
		return f.show(cmd.Context(), env, c, u)
	})
	return cmd
}

// show prints an upgrade or, with --wait, its progress.
func (f *upgradeFlags) show(ctx context.Context, env *cli.Env, c *client.Client, u *wire.Upgrade) error {
	if f.wait.On {
		return f.follow(ctx, env, c, u)
	}
	err := env.Show(u, func(t *cli.Table) {
		t.Line("%s", upgradeLine(f.fleet, u))
		t.Row("MACHINE", "ZONE", "WAVE", "STATE", "DETAIL")
		for _, m := range u.Machines {
			wave := ""
			if m.Wave > 0 {
				wave = fmt.Sprint(m.Wave)
			}
			t.Row(m.ID, m.Zone, wave, machineState(u, m), m.Detail)
		}
	})
	if advice := upgradeAdvice(env, f.fleet, u); advice != "" && env.WantsTable() {
		env.Note("%s", advice)
	}
	return err
}

func machinesDone(u *wire.Upgrade) (done int) {
	for _, m := range u.Machines {
		if m.State == wire.MachineUpgraded {
			done++
		}
	}
	return done
}

func upgradeLine(fleet string, u *wire.Upgrade) string {
	what, wave := "upgrade to Envoy "+u.To, ""
	if u.Reverts != "" {
		what = "revert from Envoy " + u.Reverts + " to " + u.To
	}
	if u.State != wire.UpgradeSucceeded {
		wave = fmt.Sprintf(" in wave %d of %d", u.Wave, u.Waves)
	}
	return cli.Clean(fmt.Sprintf("fleet %s: %s %s%s, %d of %s done%s", fleet, what, u.State, wave, machinesDone(u),
		cli.Plural(len(u.Machines), "machine"), cli.Prefixed(": ", u.Reason)))
}

func machineState(u *wire.Upgrade, m wire.UpgradeMachine) string {
	if u.Reverts != "" && m.State == wire.MachineUpgraded {
		return "reverted"
	}
	return m.State
}

// upgradeAdvice names the commands that can follow an upgrade's state.
func upgradeAdvice(env *cli.Env, fleet string, u *wire.Upgrade) string {
	revert := upgradesLine(env, "revert", fleet)
	again := upgradesLine(env, "start", fleet) + " --to " + wire.ShellWord(cli.Clean(u.To))
	if u.Reverts != "" {
		again = revert
	}
	switch {
	case u.State == wire.UpgradeRunning:
		return "To follow it, run: " + upgradesLine(env, "status", fleet) + " --wait"
	case u.State == wire.UpgradeSucceeded && hasMachine(u, wire.MachineSkipped):
		return "Once the skipped machines are ready, run: " + again
	case u.State == wire.UpgradeSucceeded:
		return ""
	case u.Reverts != "":
		return "To continue, run: " + again
	}
	return "To continue, run: " + again + "\nTo undo the upgrade, run: " + revert
}

// upgradesLine returns a command line to print. Another tenant may have a fleet with the same name.
func upgradesLine(env *cli.Env, verb, fleet string) string {
	return "ecpctl" + env.TenantFlag() + " upgrades " + verb + " --fleet " + fleet
}

func hasMachine(u *wire.Upgrade, state string) bool {
	return slices.ContainsFunc(u.Machines, func(m wire.UpgradeMachine) bool { return m.State == state })
}

// versionCounts counts the agents by running and installed Envoy version. It returns "" if no agent
// has reported one.
func versionCounts(agents []wire.Agent) string {
	running, installed := map[string]int{}, map[string]int{}
	for _, x := range agents {
		running[cmp.Or(x.EnvoyVersion, "unknown")]++
		installed[cmp.Or(x.InstalledEnvoyVersion, "unknown")]++
	}
	if installed["unknown"] == len(agents) && running["unknown"] == len(agents) {
		return ""
	}
	list := func(counts map[string]int) string {
		var parts []string
		for _, version := range slices.Sorted(maps.Keys(counts)) {
			parts = append(parts, fmt.Sprintf("%s on %d", cli.Clean(version), counts[version]))
		}
		return strings.Join(parts, ", ")
	}
	return "Envoy running: " + list(running) + "; installed: " + list(installed)
}

func installedVersions(ctx context.Context, c *client.Client, l cli.PartialLine) ([]string, error) {
	versions, err := cli.NamesOf(c.Agents(ctx, l.Flag("fleet")), func(x wire.Agent) string { return x.InstalledEnvoyVersion })
	slices.Sort(versions)
	return slices.DeleteFunc(slices.Compact(versions), func(v string) bool { return v == "" }), err
}
