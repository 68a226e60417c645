package fleet

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

func createTenant(env *cli.Env) *cobra.Command {
	var flags []string
	var replace bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a tenant, or update its labels",
		Long: `Create a tenant, or update its labels. The labels you specify replace all existing labels; without
--label, the existing labels are kept, unless you pass --replace.`,
		Example: `  ecpctl tenants create acme
  ecpctl tenants create acme --label plan=gold
  ecpctl tenants create acme --replace`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.TenantNames)),
	}
	cmd.Flags().StringArrayVar(&flags, "label", nil, labelHelp)
	cmd.Flags().BoolVar(&replace, "replace", false, "remove the existing labels, even without --label")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		given, err := newLabels(flags)
		if err != nil {
			return err
		}
		if replace && given == nil {
			given = map[string]string{}
		}
		w, err := saveTenant(cmd.Context(), c, args[0], given)
		return env.ShowResult(w, err, func(t *cli.Table) { t.Line("tenant %s %s", w.Name, cli.PutOutcome(w.Unchanged)) })
	})
	return cmd
}

const createFleetHelp = `Create a fleet, or update its labels and settings. Settings that you omit keep their current values.
The labels you specify replace all existing labels. "ecpctl apply" also creates the fleet if it does
not exist.

--strategy-file replaces the whole strategy. A rollout in progress keeps its steps.

With --replace, the fleet gets exactly the labels and settings that you specify: other labels are
removed, and other settings, including the rollout strategy, return to their defaults. The fleet's
resources and its --site-check, --probe and --changes modes are not affected.`

func createFleet(env *cli.Env) *cobra.Command {
	var flags []string
	var replace bool
	var limit uint32
	var strategy, strategyPath, siteCheck, probe, changes string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a fleet, or update its labels and settings",
		Long:  createFleetHelp,
		Example: `  ecpctl fleets create edge
  ecpctl fleets create edge --label team=web --revision-history-limit 200
  ecpctl fleets create staging --strategy canary
  echo 'steps: [{proxies: 1}, {percent: 100}]' | ecpctl fleets create staging --strategy-file -
  ecpctl fleets create staging --site-check report
  ecpctl fleets create shared --changes independent
  ecpctl fleets create staging --replace --strategy canary`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.FleetNames)),
	}
	cmd.Flags().StringArrayVar(&flags, "label", nil, labelHelp)
	cmd.Flags().Uint32Var(&limit, "revision-history-limit", 0,
		"number of revisions that the control plane keeps in memory; 0 uses the default")
	cmd.Flags().StringVar(&strategy, "strategy", "", "rollout strategy: \"prove\", \"canary\", \"zones\" or \"now\" (default: \"prove\")")
	cmd.Flags().StringVar(&strategyPath, "strategy-file", "", "YAML or JSON `FILE` with a custom rollout strategy; - reads standard input")
	cmd.Flags().StringVar(&siteCheck, "site-check", "", "`MODE` for changes that break a site: \"rollback\" (the default for a new fleet), \"report\" or \"off\"")
	cli.CompleteFlag(cmd, "site-check", cli.OneOf("rollback report off"))
	cmd.Flags().StringVar(&probe, "probe", "",
		"`MODE` for suspect new backends: \"report\" (the default) or \"refuse\"; \"off\" sends no probes, so even those that are down pass")
	cli.CompleteFlag(cmd, "probe", cli.OneOf("report refuse off"))
	cmd.Flags().StringVar(&changes, "changes", "",
		"`MODE` for concurrent changes: \"dependent\" (the default), or \"independent\" if each is safe without the others")
	cli.CompleteFlag(cmd, "changes", cli.OneOf("dependent independent"))
	cmd.Flags().BoolVar(&replace, "replace", false, "remove any labels and reset any settings that you do not specify")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		given, err := newLabels(flags)
		if err != nil {
			return err
		}
		settings := wire.FleetSettingsPatch{}
		if cmd.Flags().Changed("revision-history-limit") {
			settings.RevisionHistoryLimit = &limit
		}
		if strategy != "" {
			settings.Strategy = &wire.Strategy{Preset: strategy}
		}
		if err := setModes(cmd, &settings, siteCheck, probe, changes); err != nil {
			return err
		}
		var file *strategyFile
		if cmd.Flags().Changed("strategy-file") {
			if strategy != "" {
				return cli.Misuse("specify either --strategy or --strategy-file, not both")
			}
			if file, err = readStrategyFile(env, strategyPath); err != nil {
				return err
			}
			settings.Strategy = &file.strategy
		}
		write := func() (*wire.FleetWritten, error) {
			if !replace {
				return saveFleet(cmd.Context(), c, args[0], wire.FleetPatch{Labels: given, Settings: &settings})
			}
			all := &wire.FleetSettings{
				RevisionHistoryLimit: limit, Strategy: settings.Strategy, SiteCheck: siteCheck, Probe: probe, Changes: changes,
			}
			return c.PutFleet(cmd.Context(), args[0], wire.FleetPut{Labels: given, Settings: all})
		}
		var w *wire.FleetWritten
		if file != nil {
			w, err = file.save(cmd.Context(), env, c, args[0], write)
		} else {
			w, err = write()
		}
		return env.ShowResult(w, err, func(t *cli.Table) { t.Line("fleet %s %s", w.Name, cli.PutOutcome(w.Unchanged)) })
	})
	return cmd
}

// setModes checks the flags --site-check, --probe and --changes, and adds those that are given to settings.
func setModes(cmd *cobra.Command, settings *wire.FleetSettingsPatch, siteCheck, probe, changes string) error {
	if cmd.Flags().Changed("site-check") {
		if err := kinds.ValidateSiteCheck(siteCheck); err != nil {
			return cli.Misuse("--site-check: %v", err)
		}
		settings.SiteCheck = &siteCheck
	}
	if cmd.Flags().Changed("probe") {
		if !slices.Contains([]string{wire.ProbeReport, wire.ProbeRefuse, wire.ProbeOff}, probe) {
			return cli.Misuse("--probe must be report, refuse or off, got %q", probe)
		}
		settings.Probe = &probe
	}
	if cmd.Flags().Changed("changes") {
		if changes != wire.ChangesDependent && changes != wire.ChangesIndependent {
			return cli.Misuse("--changes must be dependent or independent, got %q", changes)
		}
		settings.Changes = &changes
	}
	return nil
}

const labelHelp = "label, as `NAME=VALUE`; repeatable; --label \"\" removes all labels"

// newLabels returns the labels to set, nil to keep those that there are.
func newLabels(flags []string) (map[string]string, error) {
	switch {
	case len(flags) == 0:
		return nil, nil
	case len(flags) == 1 && flags[0] == "":
		return map[string]string{}, nil
	}
	return cli.ParseLabels(flags)
}

// saveTenant creates a tenant, or updates an existing one.
func saveTenant(ctx context.Context, c *client.Client, name string, labels map[string]string) (*wire.TenantWritten, error) {
	w, err := c.PatchTenant(ctx, name, wire.TenantPatch{Labels: labels})
	if client.CodeOf(err) != wire.CodeTenantNotFound {
		return w, err
	}
	return c.PutTenant(ctx, name, wire.TenantPut{Labels: labels})
}

// saveFleet is like saveTenant, for a fleet.
func saveFleet(ctx context.Context, c *client.Client, name string, in wire.FleetPatch) (*wire.FleetWritten, error) {
	w, err := c.PatchFleet(ctx, name, in)
	if client.CodeOf(err) != wire.CodeFleetNotFound {
		return w, err
	}
	settings := wire.FleetSettings{Strategy: in.Settings.Strategy}
	if in.Settings.RevisionHistoryLimit != nil {
		settings.RevisionHistoryLimit = *in.Settings.RevisionHistoryLimit
	}
	if in.Settings.SiteCheck != nil {
		settings.SiteCheck = *in.Settings.SiteCheck
	}
	if in.Settings.Probe != nil {
		settings.Probe = *in.Settings.Probe
	}
	if in.Settings.Changes != nil {
		settings.Changes = *in.Settings.Changes
	}
	return c.PutFleet(ctx, name, wire.FleetPut{Labels: in.Labels, Settings: &settings})
}
