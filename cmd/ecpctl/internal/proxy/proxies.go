package proxy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// ProxiesCommand returns the command "ecpctl proxies".
func ProxiesCommand(env *cli.Env) *cobra.Command {
	var list listOptions
	cmd := &cobra.Command{
		Use:     "proxies [PROXY]",
		Aliases: []string{"proxy"},
		Short:   "Show proxies and their xDS sync status",
		Long: `List the tenant's proxies with their certificate expiry dates and any problems. With a proxy ID,
show that proxy's xDS streams, a suggested fix for any problem, and the versions sent, accepted
(ACK) and rejected (NACK) for each resource type, including Envoy's error message. For a proxy with
an agent, also show its uptime, memory, upstream health and last crash.

With --group, count the proxies for each value instead. Synced, pending and rejected proxies are
connected. NEWEST counts the connected proxies that have their fleet's newest revision, and so shows
the progress of a rollout.

All filters except --search are exact. An empty value, as in --zone "" or --label rack=, selects the
proxies without such a value.`,
		Example: `  ecpctl proxies list --fleet edge
  ecpctl proxies list --status disconnected
  ecpctl proxies list --fleet edge --group zone
  ecpctl proxies list --status rejected --group build
  ecpctl proxies list --status pending --zone eu-1a --limit 20
  ecpctl proxies list --search "eu-1a stage=canary"
  ecpctl proxies get edge-1
  ecpctl proxies get edge-1 -o yaml
  ecpctl proxies config edge-1
  ecpctl proxies retry edge-1`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.ProxyIDs)),
	}
	env.WithCSV(cmd, proxyColumns, cli.Computed("nodes", nodesOf))
	list.addFlags(cmd)
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		q, err := list.filter.query(cmd)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			return list.show(cmd.Context(), env, c, q)
		}
		if name := firstGiven(cmd, "region", "zone", "build", "node", "revision", "label", "group", "limit"); name != "" {
			return cli.Misuse("specify either a proxy ID or --%s, not both", name)
		}
		// "proxies get" and "get proxy" have no subcommands, and check the proxy's fleet. The form without
		// a verb refuses --fleet, so that "proxies list --fleet" lists even if a proxy is named "list".
		withoutVerb := cmd.HasSubCommands()
		if q.Status+q.Search != "" || q.Fleet != "" && withoutVerb {
			return cli.Misuse("specify either a proxy ID or the filters --fleet, --status and --search, not both")
		}
		p, err := c.GetProxy(cmd.Context(), args[0])
		if err == nil && q.Fleet != "" && p.Fleet != q.Fleet {
			return fmt.Errorf("proxy %s is in fleet %s, not %s", p.ID, p.Fleet, q.Fleet)
		}
		return env.ShowResult(p, err, func(t *cli.Table) { proxyDetail(t, p) })
	})
	cmd.AddCommand(proxyConfigCommand(env), proxyRetryCommand(env))
	return env.AddVerbs(cmd, proxyDeleteCommand(env))
}

func proxyRows(t *cli.Table, items ...wire.Proxy) {
	t.Optional("BUILD", "NODES", "CHANGED", "EXPIRES")
	t.Row("ID", "FLEET", "STATUS", "SYNC", "REVISION", "NODES", "BUILD", "CHANGED", "EXPIRES", "PROBLEM")
	for _, p := range items {
		status := p.Status
		if p.DuplicateID {
			status += " (shared id)"
		}
		wrong := ""
		if p.Problem != nil {
			wrong = p.Problem.Detail
		}
		t.Row(p.ID, p.Fleet, status, p.Sync, p.Revision, strings.Join(nodesOf(p), ","), p.Build, p.ChangedAt, p.CertificateExpiry, cli.Advice(wrong))
	}
}

// nodesOf names the nodes that serve a proxy.
func nodesOf(p wire.Proxy) []string {
	var nodes []string
	for _, s := range p.Streams {
		nodes = append(nodes, s.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func proxyDetail(t *cli.Table, p *wire.Proxy) {
	t.Row("Proxy:", p.ID)
	t.Row("Tenant:", p.Tenant)
	t.Row("Fleet:", p.Fleet)
	t.Row("Status:", p.Status)
	if p.Problem != nil {
		t.Row("Problem:", cli.Advice(p.Problem.Detail))
		t.Row("Next:", cli.Advice(p.Problem.Next))
	}
	if p.RestartRole != nil {
		t.Row("Role:", cli.Advice(p.RestartRole.Detail))
	}
	t.Row("Sync:", syncOf(p))
	t.Row("Revision:", p.Revision)
	t.Row("Due:", p.Due)
	t.Row("Build:", p.Build)
	if p.Locality != nil {
		t.Row("Locality:", strings.Trim(p.Locality.Region+"/"+p.Locality.Zone+"/"+p.Locality.SubZone, "/"))
	}
	t.Row("Labels:", cli.FormatLabels(p.Labels))
	t.Row("First seen:", p.FirstSeen)
	t.Row("Changed:", p.ChangedAt)
	if !p.CertificateExpiry.IsZero() {
		t.Row("Certificate:", "expires "+cli.FormatTime(p.CertificateExpiry))
	}
	switch {
	case p.DuplicateID && proxyless.IsGRPC(p.Build):
		t.Row("Warning:", "gRPC applications on several hosts use this id; give each host its own")
	case p.DuplicateID:
		t.Row("Warning:", "several Envoys use this id; give each its own, unless this is a hot restart")
	}
	t.Line("")
	t.Row("TYPE", "SENT", "ACKED", "REJECTED", "AT")
	types := slices.Sorted(maps.Keys(p.Types))
	for _, name := range types {
		s := p.Types[name]
		if s.Rejected == nil {
			t.Row(name, s.Sent, s.Acked, "", "")
			continue
		}
		t.Row(name, s.Sent, s.Acked, s.Rejected.Version, s.Rejected.At)
	}
	for _, name := range types {
		if r := p.Types[name].Rejected; r != nil {
			t.Line("\nThe proxy rejects %s: %s", cli.Clean(name), cli.Clean(r.Detail))
		}
	}
	t.Line("")
	t.Optional("SINCE", "TYPES")
	t.Row("NODE", "PEER", "PROTOCOL", "TYPES", "SINCE")
	for _, s := range p.Streams {
		t.Row(s.Node, s.Peer, s.Protocol, strings.Join(s.Types, ","), s.Since)
	}
	restartRows(t, p.Restarts)
	if p.Agent != nil {
		t.Line("")
		agentDetail(t, p.Agent)
	}
}

func restartRows(t *cli.Table, restarts []wire.ProxyRestart) {
	if len(restarts) == 0 {
		return
	}
	t.Line("")
	t.Row("RESTARTED", "REVISION", "UPTIME", "CAUSE")
	for _, r := range restarts {
		revision := ""
		if r.Revision > 0 {
			revision = strconv.FormatUint(r.Revision, 10)
		}
		uptime := time.Duration(r.UptimeSeconds) * time.Second
		cause := ""
		if r.Crashed {
			cause = "crashed"
		}
		t.Row(r.At, revision, uptime.String(), cause)
	}
}

func syncOf(p *wire.Proxy) string {
	if p.Sync == wire.SyncPending && p.WaitingFor != "" {
		return p.Sync + ", waiting for " + p.WaitingFor
	}
	return p.Sync
}

func proxyConfigCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "config PROXY",
		Short: "Compare a proxy's desired and actual configuration to find drift",
		Long: `For each resource, show the desired version, the version that the proxy has, and the status. With
-o json or -o yaml, also print the resources themselves, except for secrets.`,
		Example: `  ecpctl proxies config edge-1
  ecpctl proxies config edge-1 -o yaml`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.ProxyIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			p, err := c.ProxyConfig(cmd.Context(), args[0], !env.WantsTable())
			return env.ShowResult(p, err, func(t *cli.Table) { proxyConfig(t, p) })
		}),
	}
}

func proxyConfig(t *cli.Table, p *wire.ProxyConfig) {
	t.Line("proxy %s of fleet %s, %s; it should have revision %d", cli.Clean(p.ID), cli.Clean(p.Fleet), p.Status, p.Revision)
	for _, m := range p.Missing {
		t.Line("node %s does not report its streams: %s", cli.Clean(m.Node), cli.Clean(m.Reason))
	}
	if len(p.Streams) == 0 {
		configRows(t, p.Types)
	}
	for _, s := range p.Streams {
		t.Line("\nnode %s, %s from %s since %s, at revision %d%s", cli.Clean(s.Node), cli.Clean(s.Protocol), cli.Clean(s.Peer),
			cli.FormatTime(s.Since), s.Revision, cli.Prefixed(", waits for ", s.WaitingFor))
		configRows(t, s.Types)
	}
}

func configRows(t *cli.Table, types []wire.TypeConfig) {
	t.Line("")
	t.Optional("HAS", "SHOULD")
	t.Row("TYPE", "NAME", "SHOULD", "HAS", "STATUS")
	for _, c := range types {
		for _, r := range c.Resources {
			t.Row(c.Type, r.Name, r.Should, r.Acked, r.Status)
		}
	}
	for _, c := range types {
		said := ""
		for _, r := range c.Resources {
			if r.Rejected != nil && r.Rejected.Detail != said {
				said = r.Rejected.Detail
				t.Line("\nThe proxy rejects %s: %s", cli.Clean(c.Type), cli.Clean(said))
			}
		}
	}
}

func proxyRetryCommand(env *cli.Env) *cobra.Command {
	var typ string
	cmd := &cobra.Command{
		Use:   "retry PROXY",
		Short: "Resend configuration that a proxy has rejected",
		Long: `Resend the xDS responses that a proxy has rejected (NACK). The control plane resends
listeners, routes, clusters and endpoints at least once a minute. Use this command to skip that wait
after fixing a cause outside the configuration, such as a port in use or a missing file. Certificates
are only resent automatically. Other secrets and extensions are never resent, because Envoy would
ignore them.`,
		Example: `  ecpctl proxies retry edge-1
  ecpctl proxies retry edge-1 --type listener`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.ProxyIDs)),
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			r, err := c.RetryProxy(cmd.Context(), args[0], typ)
			if err != nil {
				return err
			}
			for _, m := range r.Missing {
				env.Note("warning: control plane node %s is unreachable: %s", cli.Clean(m.Node), cli.Clean(m.Reason))
			}
			return env.Show(r, func(t *cli.Table) { t.Line("%s sent again", cli.Plural(r.Retried, "rejected response")) })
		}),
	}
	cmd.Flags().StringVar(&typ, "type", "", "resend only responses for this resource type")
	cli.CompleteFlag(cmd, "type", cli.OneOf(cli.AllResourceTypes))
	return cmd
}
