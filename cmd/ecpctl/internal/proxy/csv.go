package proxy

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// The columns of -o csv.
const (
	proxyColumns = `id fleet status sync revision due nodes build locality.region locality.zone locality.sub_zone labels
		duplicate_id first_seen changed_at certificate_expiry problem.detail`
	groupColumns = "value proxies synced pending rejected disconnected newest"
	agentColumns = `id fleet state connected version envoy_version installed_envoy_version health ephemeral last_contact
		certificate_expiry joined_at drain.at drain.by drain.message`
	joinTokenColumns = "name fleet state used uses expires proxy ephemeral at by"
	upgradeColumns   = "fleet to reverts state machines_done machines started ended by reason"

	fleetTrafficColumns = `fleet health requests_per_second error_percent failing_clusters degraded_clusters
		reporting_proxies connected_proxies truncated reason`
	trafficRowColumns = `kind name health requests_per_second error_percent p50_ms p99_ms connections_per_second
		connect_failures_per_second hosts.healthy hosts.total shared_with no_route_per_second listeners last_error_at reason`
)

func computedUpgradeColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("machines_done", func(u fleetUpgrade) int { return machinesDone(&u.Upgrade) }),
		cli.Computed("machines", func(u fleetUpgrade) int { return len(u.Machines) }),
	}
}

// trafficRow is a cluster or a listener in "top --fleet", because a CSV file has only one table.
type trafficRow struct {
	wire.TrafficStats

	Kind string `json:"kind"`
	Name string `json:"name"`
	// Only clusters have these fields.
	ConnectFailuresPerSecond *float64        `json:"connect_failures_per_second"`
	Hosts                    *wire.HostCount `json:"hosts"`
	SharedWith               []string        `json:"shared_with"`
	// Only listeners have these fields.
	NoRoutePerSecond *float64 `json:"no_route_per_second"`
	Listeners        []string `json:"listeners"`
}

// writeTrafficCSV prints the clusters and listeners of one fleet.
func writeTrafficCSV(env *cli.Env, x *wire.FleetTraffic) error {
	env.WarnCSV(cli.MissingNodes(x.Missing)...)
	if x.Health == wire.TrafficNoData {
		env.WarnCSV("fleet " + x.Fleet + " has no data" + cli.Prefixed(": ", x.Reason))
	}
	if x.Truncated {
		env.WarnCSV(trafficTruncated)
	}
	if more := x.MoreClusters + x.MoreListeners; more > 0 {
		env.WarnCSV("the list omits " + cli.Plural(more, "more row") + "; use --search, or --limit 0")
	}
	var rows []trafficRow
	for _, c := range x.Clusters {
		rows = append(rows, trafficRow{
			TrafficStats: c.TrafficStats, Kind: "cluster", Name: c.Name,
			ConnectFailuresPerSecond: &c.ConnectFailuresPerSecond, Hosts: c.Hosts, SharedWith: c.SharedWith,
		})
	}
	for _, l := range x.Listeners {
		rows = append(rows, trafficRow{
			TrafficStats: l.TrafficStats, Kind: "listener", Name: l.Name,
			NoRoutePerSecond: &l.NoRoutePerSecond, Listeners: l.Listeners,
		})
	}
	env.SetCSVColumns(trafficRowColumns)
	return env.WriteCSV(rows)
}
