package proxy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	// topTableRows is the default --limit for tables, and topMaxRows the server's maximum.
	topTableRows, topMaxRows = 30, 20_000
)

// trafficTruncated is the warning for a result that is marked as truncated.
const trafficTruncated = "some clusters or listeners are left out, because a node has reached its memory limit for live traffic"

const topHelp = `Show the requests that proxies are serving now, worst first: by cluster and listener with --fleet,
and otherwise by fleet. Values cover each proxy's latest metrics interval, or --window. With --window,
--search or --limit, --fleet defaults to the context's fleet or the tenant's only fleet.

HEALTH is failing if at least half of the requests get 5xx or no response (for TCP, if half of the
connections fail). It is degraded from 1% of errors, or for another problem that DETAIL names, such
as an unhealthy host. It is unrelated to the rollout state.
5XX includes Envoy's own responses, such as 503 without a healthy upstream; DETAIL gives the cause.
HOSTS are healthy and total hosts, as seen by the proxy that has the fewest healthy ones. Without
health checks or outlier detection, Envoy considers a dead host healthy.

Proxies that run with ecp-agent send metrics by default. Others need a bootstrap from
"ecpctl bootstrap". The exit code does not depend on health.`

// TopCommand returns the command "ecpctl top".
func TopCommand(env *cli.Env) *cobra.Command {
	var (
		fleet string
		watch bool
		o     client.TrafficOptions
	)
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live traffic, errors and latency",
		Long:  topHelp,
		Example: `  ecpctl top
  ecpctl top --fleet edge
  ecpctl top --fleet edge --window 5m --search web -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, fleetTrafficColumns)
	cli.AddFleetFlag(cmd, &fleet, "show this fleet's clusters and listeners")
	flags := cmd.Flags()
	flags.BoolVarP(&watch, "watch", "w", false, "refresh every two seconds; with -o json, print one line each time")
	flags.DurationVar(&o.Window, "window", 0, "average over this `TIME`, from 30s to 5m (default: the latest metrics interval)")
	flags.StringVar(&o.Search, "search", "", "show only clusters and listeners whose names contain `TEXT`")
	flags.IntVar(&o.Limit, "limit", 0, "show at most `N` clusters and N listeners; 0 for all (default: 30 in a table, otherwise all)")
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		needsFleet := o.Window != 0 || o.Search != "" || o.Limit != 0
		switch {
		case o.Window != 0 && (o.Window < 30*time.Second || o.Window > 5*time.Minute):
			return cli.Misuse("--window must be between 30s and 5m")
		case o.Limit < 0:
			return cli.Misuse("--limit must not be negative")
		case !flags.Changed("limit") && env.WantsTable():
			o.Limit = topTableRows
		case o.Limit == 0 || o.Limit > topMaxRows:
			o.Limit = topMaxRows
		}
		if needsFleet {
			if err := env.DefaultFleet(cmd.Context(), c, &fleet); err != nil {
				return err
			}
		}
		load := func(ctx context.Context) (any, func(*cli.Table), error) {
			if fleet == "" {
				all, err := trafficSummaries(ctx, c)
				return all, func(t *cli.Table) { printSummaries(t, all) }, err
			}
			x, err := c.FleetTraffic(ctx, fleet, o)
			return x, func(t *cli.Table) { printTraffic(t, x, o.Search) }, err
		}
		if watch {
			return env.Watch(cmd.Context(), load)
		}
		v, write, err := load(cmd.Context())
		if err != nil {
			return err
		}
		switch traffic := v.(type) {
		case *wire.TrafficSummaries:
			env.WarnCSV(cli.MissingNodes(traffic.Missing)...)
		case *wire.FleetTraffic:
			if env.WantsCSV() {
				return writeTrafficCSV(env, traffic)
			}
		}
		return env.Show(v, write)
	})
	return cmd
}

// trafficSummaries returns all of the tenant's fleets, worst first.
func trafficSummaries(ctx context.Context, c *client.Client) (*wire.TrafficSummaries, error) {
	all := &wire.TrafficSummaries{Items: []wire.TrafficSummary{}}
	for cursor := ""; ; {
		page, err := c.TrafficSummaries(ctx, cursor)
		if err != nil {
			return nil, err
		}
		all.Items = append(all.Items, page.Items...)
		for _, node := range page.Missing {
			if !slices.Contains(all.Missing, node) {
				all.Missing = append(all.Missing, node)
			}
		}
		if cursor = page.Next; cursor == "" {
			break
		}
	}
	order := []string{wire.TrafficFailing, wire.TrafficDegraded, wire.TrafficHealthy, wire.TrafficIdle, wire.TrafficNoData}
	slices.SortStableFunc(all.Items, func(a, b wire.TrafficSummary) int {
		return cmp.Compare(slices.Index(order, a.Health), slices.Index(order, b.Health))
	})
	return all, nil
}

func printSummaries(t *cli.Table, all *wire.TrafficSummaries) {
	for _, text := range cli.MissingNodes(all.Missing) {
		t.Line("Warning: %s", text)
	}
	t.Row("FLEET", "TRAFFIC", "REQ/S", "5XX", "REPORTING", "DETAIL")
	for _, f := range all.Items {
		requests, failed, detail := cli.FormatRate(f.RequestsPerSecond), cli.FormatShare(f.ErrorPercent, f.RequestsPerSecond), f.Reason
		if f.Health == wire.TrafficNoData {
			requests = ""
		}
		if more := f.FailingClusters + f.DegradedClusters - 1; more > 0 {
			detail += " (and " + cli.Plural(more, "more cluster") + ")"
		}
		if f.Truncated {
			detail = strings.TrimPrefix(detail+"; incomplete, because a node has reached its memory limit", "; ")
		}
		t.Row(f.Fleet, cli.FormatHealth(f.Health), requests, failed, fmt.Sprintf("%d/%d", f.ReportingProxies, f.ConnectedProxies), detail)
	}
}

func printTraffic(t *cli.Table, x *wire.FleetTraffic, search string) {
	t.Line("Fleet %s: %s%s", cli.Clean(x.Fleet), cli.FormatHealth(x.Health), cli.Prefixed(": ", x.Reason))
	if x.Health != wire.TrafficNoData {
		t.Line("%s req/s over the last %ss; proxies: %d reporting, %d connected",
			cli.FormatRate(x.RequestsPerSecond), cli.FormatRate(x.WindowSeconds), x.ReportingProxies, x.ConnectedProxies)
	}
	for _, text := range cli.MissingNodes(x.Missing) {
		t.Line("Warning: %s", text)
	}
	if x.Truncated {
		t.Line("Warning: %s", trafficTruncated)
	}
	if search != "" && x.Health != wire.TrafficNoData && len(x.Clusters)+len(x.Listeners) == 0 {
		t.Line("\nNo cluster or listener with metrics matches %q.", search)
	}
	if len(x.Clusters) > 0 {
		t.Line("")
		t.Optional("REQ/S", "5XX", "HOSTS", "P99", "CONN-FAIL/S", "P50", "CONN/S")
		t.Row("CLUSTER", "HEALTH", "REQ/S", "5XX", "P50", "P99", "CONN/S", "CONN-FAIL/S", "HOSTS", "DETAIL")
	}
	for _, c := range x.Clusters {
		t.Row(slices.Concat(statsCells(c.Name, &c.TrafficStats),
			[]any{cli.FormatRate(c.ConnectFailuresPerSecond), formatHosts(c.Hosts), clusterDetail(&c)})...)
	}
	if x.MoreClusters > 0 {
		t.Line("... and %s; use --search, or --limit 0", cli.Plural(x.MoreClusters, "more cluster"))
	}
	if len(x.Listeners) > 0 {
		t.Line("")
		t.Optional("REQ/S", "5XX", "P99", "NO-ROUTE/S", "P50", "CONN/S", "STAT-PREFIX")
		t.Row("LISTENER", "HEALTH", "REQ/S", "5XX", "P50", "P99", "CONN/S", "NO-ROUTE/S", "STAT-PREFIX", "DETAIL")
	}
	for _, l := range x.Listeners {
		t.Row(slices.Concat(statsCells(strings.Join(l.Listeners, ","), &l.TrafficStats),
			[]any{cli.FormatRate(l.NoRoutePerSecond), l.Name, trafficDetail(&l.TrafficStats)})...)
	}
	if x.MoreListeners > 0 {
		t.Line("... and %s; use --search, or --limit 0", cli.Plural(x.MoreListeners, "more listener"))
	}
}

func statsCells(name string, s *wire.TrafficStats) []any {
	return []any{
		name, cli.FormatHealth(s.Health), cli.FormatRate(s.RequestsPerSecond), cli.FormatShare(s.ErrorPercent, s.RequestsPerSecond),
		cli.FormatLatency(s.P50Ms), cli.FormatLatency(s.P99Ms), cli.FormatRate(s.ConnectionsPerSecond),
	}
}

// trafficDetail gives the reason for a problem, or else mentions an earlier error.
func trafficDetail(s *wire.TrafficStats) string {
	if s.Reason != "" || s.LastErrorAt.IsZero() {
		return s.Reason
	}
	return "last error at " + cli.FormatTime(s.LastErrorAt)
}

func clusterDetail(c *wire.ClusterTraffic) string {
	shared := cli.Prefixed("; statistics shared with ", strings.Join(c.SharedWith, ", "))
	return strings.TrimPrefix(trafficDetail(&c.TrafficStats)+shared, "; ")
}

// trafficLine describes a cluster's traffic in one line.
func trafficLine(c *wire.ClusterTraffic) string {
	line := cli.FormatHealth(c.Health)
	if c.Health == wire.TrafficNoData {
		return line + cli.Prefixed(": ", c.Reason)
	}
	if detail := clusterDetail(c); detail != "" {
		line += " (" + detail + ")"
	}
	if c.RequestsPerSecond > 0 {
		line += fmt.Sprintf(", %s req/s, %s 5xx", cli.FormatRate(c.RequestsPerSecond), cli.FormatShare(c.ErrorPercent, c.RequestsPerSecond))
	} else if c.ConnectionsPerSecond > 0 {
		line += ", " + cli.FormatRate(c.ConnectionsPerSecond) + " connections/s"
	}
	line += cli.Prefixed(", p50 ", cli.FormatLatency(c.P50Ms)) + cli.Prefixed(", p99 ", cli.FormatLatency(c.P99Ms))
	if c.ConnectFailuresPerSecond > 0 {
		line += ", " + cli.FormatRate(c.ConnectFailuresPerSecond) + " connection failures/s"
	}
	return line + cli.Prefixed(", healthy hosts ", formatHosts(c.Hosts))
}

func formatHosts(h *wire.HostCount) string {
	if h == nil {
		return ""
	}
	return fmt.Sprintf("%d/%d", h.Healthy, h.Total)
}
