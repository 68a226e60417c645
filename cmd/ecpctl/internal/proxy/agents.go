package proxy

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// AgentsCommand returns the command "ecpctl agents".
func AgentsCommand(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "agents",
		Aliases: []string{"agent"},
		Short:   "Show, drain and remove the machines that have joined with ecp-agent",
		Example: `  ecpctl agents list`,
	}, agentsList(env), agentsGet(env), agentsDrain(env), agentsUndrain(env), agentsRemove(env))
}

func agentsList(env *cli.Env) *cobra.Command {
	var fleet string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List agents",
		Long: `List the tenant's agents. STATE is online, envoy_down (the agent is online, but Envoy is not
running), envoy_unresponsive (Envoy is running, but does not respond to its agent), offline (no
contact for two minutes) or departed (ephemeral, and no join, sync or xDS stream for two minutes, so
a new machine can take its ID). PROXY shows whether Envoy itself is connected to the control plane.
ENVOY is the running version, and INSTALLED the one that "ecpctl upgrades start" can switch to.
HEALTH is starting, serving, draining or drained; the health URL returns 200 only while serving.`,
		Example: `  ecpctl agents list
  ecpctl agents list --fleet edge`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, agentColumns)
	cli.AddCheckedFleetFlag(cmd, &fleet, "show only agents in this fleet")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		all, err := client.Collect(c.Agents(cmd.Context(), fleet))
		err = cli.ShowAll(env, all, err, func(t *cli.Table, items ...wire.Agent) {
			t.Optional("ENVOY", "CONTACT", "INSTALLED", "VERSION", "EXPIRES", "JOINED")
			t.Row("ID", "FLEET", "STATE", "PROXY", "VERSION", "ENVOY", "CONTACT", "EXPIRES", "JOINED", "INSTALLED", "HEALTH")
			for _, x := range items {
				t.Row(x.ID, x.Fleet, x.State, proxyStatus(&x), x.Version, x.EnvoyVersion, x.LastContact, x.CertificateExpiry, x.JoinedAt,
					x.InstalledEnvoyVersion, healthCell(&x))
			}
		})
		if counts := versionCounts(all); err == nil && counts != "" && env.WantsTable() {
			env.Note("%s", counts)
		}
		for _, x := range all {
			if x.Drain != nil && env.WantsTable() {
				env.Note("%s was drained at %s", cli.Clean(x.ID), cli.Clean(describeDrain(x.Drain)))
			}
		}
		return err
	})
	return cmd
}

func proxyStatus(x *wire.Agent) string {
	if x.Connected {
		return wire.StatusConnected
	}
	return wire.StatusDisconnected
}

func agentsGet(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "get ID",
		Short: "Show an agent's last report",
		Long: `Show versions, upstream health and the last crash, as reported by an agent. Unlike
"ecpctl proxies", this also works if Envoy has never connected. Log lines require the operator
role.`,
		Example:           `  ecpctl agents get edge-9`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(agentIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			x, err := c.GetAgent(cmd.Context(), args[0])
			return env.ShowResult(x, err, func(t *cli.Table) {
				t.Row("Proxy:", x.ID)
				t.Row("Fleet:", x.Fleet)
				t.Row("Status:", proxyStatus(x))
				agentDetail(t, x)
			})
		}),
	}
}

func agentsRemove(env *cli.Env) *cobra.Command {
	var message string
	cmd := &cobra.Command{
		Use:     "remove ID",
		Aliases: []string{"delete"},
		Short:   "Remove an agent and revoke its certificates",
		Long: `Remove an agent. Its proxy is disconnected, and all its certificates are revoked permanently.
Envoy keeps serving its last configuration until "ecp-agent leave" is run on the machine. If the
machine was compromised, also replace the fleet's secrets.`,
		Example:           `  ecpctl agents remove edge-9 -m "decommissioned"`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(agentIDs)),
	}
	cmd.Flags().StringVarP(&message, "message", "m", "", "reason for the removal")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		d, err := c.RemoveAgent(cmd.Context(), args[0], message)
		if err := env.ShowResult(d, err, func(t *cli.Table) { t.Line("agent %s removed", cli.Clean(args[0])) }); err != nil {
			return err
		}
		env.Note("Envoy keeps serving its last configuration; to stop it, run on the machine: sudo ecp-agent leave")
		env.Note("the machine can join again with any active token: see ecpctl join-tokens list")
		return nil
	})
	return cmd
}

// agentDetail prints an agent and its facts.
func agentDetail(t *cli.Table, x *wire.Agent) {
	t.Row("Agent:", x.State+cli.Prefixed(", version ", x.Version))
	healthRows(t, x)
	joined := cli.FormatTime(x.JoinedAt) + " with token " + x.JoinToken
	if x.Ephemeral {
		joined += " (ephemeral)"
	}
	t.Row("Joined:", joined)
	if !x.LastContact.IsZero() {
		t.Row("Last contact:", fmt.Sprintf("%s from %s to node %s", cli.FormatTime(x.LastContact), x.Peer, x.Node))
	}
	if x.Facts != nil {
		factRows(t, x)
	}
	if crash := x.LastCrash; crash != nil {
		t.Row("Last crash:", cli.FormatTime(crash.At)+": "+crashCause(crash)+cli.Prefixed(", Envoy ", crash.EnvoyVersion))
		for _, line := range crash.Log {
			t.Row("Log:", line)
		}
	}
	if x.Facts != nil && x.Facts.Envoy != nil {
		upstreamRows(t, x.Facts.Envoy)
		if x.Facts.Truncated {
			t.Line("\nThe agent shortened these lists; unhealthy clusters come first.")
		}
	}
}

func factRows(t *cli.Table, x *wire.Agent) {
	facts := x.Facts
	t.Row("Agent started:", facts.StartedAt)
	if envoy := facts.Envoy; envoy == nil {
		t.Row("Envoy:", "not running")
	} else {
		t.Row("Envoy:", fmt.Sprintf("%s, version %s, started %s, %d MiB of memory",
			cmp.Or(envoy.State, "starting"), cmp.Or(x.EnvoyVersion, "unknown"), cli.FormatTime(envoy.StartedAt), envoy.MemoryBytes>>20))
		if envoy.FromCache {
			t.Row("Warning:", "Envoy is serving the cached configuration and has not reached a node")
		}
	}
	if facts.InstalledEnvoyVersion != "" {
		t.Row("Installed Envoy:", facts.InstalledEnvoyVersion+"; to switch to it, use ecpctl upgrades start, or run on the machine: sudo ecp-agent restart")
	}
	if facts.CachedAt.IsZero() {
		t.Row("Cache:", "none")
	} else {
		t.Row("Cache:", fmt.Sprintf("revision %d, written %s", facts.CachedRevision, cli.FormatTime(facts.CachedAt)))
	}
	for _, problem := range facts.Problems {
		t.Row("Warning:", problem)
	}
	if facts.Crashes > 0 {
		t.Row("Crashes:", fmt.Sprintf("%d since the agent started", facts.Crashes))
	}
}

func crashCause(crash *wire.Crash) string {
	switch {
	case crash.Hang != "":
		return wire.DescribeHang(crash.Hang)
	case crash.OOMKilled:
		return "out of memory (OOM kill)"
	case crash.Signal != "":
		return "signal " + crash.Signal
	case crash.ExitCode != nil:
		return fmt.Sprintf("exit code %d", *crash.ExitCode)
	}
	return "cause unknown"
}

func upstreamRows(t *cli.Table, envoy *wire.EnvoyFacts) {
	if len(envoy.Clusters) > 0 {
		t.Line("")
		t.Row("CLUSTER", "HEALTHY")
		for _, c := range envoy.Clusters {
			t.Row(c.Name, fmt.Sprintf("%d/%d", c.Healthy, c.Total))
		}
	}
	if len(envoy.UnhealthyHosts) > 0 {
		t.Line("")
		t.Row("UNHEALTHY HOST", "CLUSTER", "REASON")
		for _, h := range envoy.UnhealthyHosts {
			t.Row(h.Address, h.Cluster, h.Reason)
		}
	}
}

func agentIDs(ctx context.Context, c *client.Client, _ cli.PartialLine) ([]string, error) {
	return cli.NamesOf(c.Agents(ctx, ""), func(x wire.Agent) string { return x.ID })
}
