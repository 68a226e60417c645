package proxy

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// statuses are the values of --status.
var statuses = []string{wire.StatusConnected, wire.StatusDisconnected, wire.SyncSynced, wire.SyncPending, wire.SyncRejected}

// filterFlags are the names of the flags of a filter.
var filterFlags = []string{"fleet", "status", "search", "region", "zone", "build", "node", "revision", "label"}

// filter has the flags that select proxies.
type filter struct {
	fleet, status, search string
	region, zone          string
	build, node, revision string
	labels                []string
}

// addFlags adds the flags. verb starts their descriptions.
func (f *filter) addFlags(cmd *cobra.Command, verb string) {
	only := verb + " only proxies "
	flags := cmd.Flags()
	cli.AddCheckedFleetFlag(cmd, &f.fleet, only+"in this fleet")
	flags.StringVar(&f.status, "status", "", only+"with this status: connected, disconnected, synced, pending or rejected")
	flags.StringVar(&f.search, "search", "", only+"whose ID, address, region, zone, Envoy build or labels (as name=value) contain these `WORDS`")
	flags.StringVar(&f.region, "region", "", only+"in this region")
	flags.StringVar(&f.zone, "zone", "", only+"in this zone")
	flags.StringVar(&f.build, "build", "", only+"with this build, such as envoy/1.37.2")
	flags.StringVar(&f.node, "node", "", only+"that are connected to this control plane node")
	flags.StringVar(&f.revision, "revision", "", only+"that are connected and have this revision")
	flags.StringArrayVar(&f.labels, "label", nil, only+"with this label, as `NAME=VALUE`; repeat it to require several")
	cli.CompleteFlag(cmd, "status", cli.OneOf(strings.Join(statuses, " ")))
}

// query checks the flags, and returns the query for them.
func (f *filter) query(cmd *cobra.Command) (client.ProxyQuery, error) {
	given := func(name, value string) *string {
		if !cmd.Flags().Changed(name) {
			return nil
		}
		return &value
	}
	q := client.ProxyQuery{
		Fleet: f.fleet, Status: f.status, Search: f.search,
		Exact: &client.ProxyFilter{
			Region: given("region", f.region), Zone: given("zone", f.zone),
			Build: given("build", f.build), Node: given("node", f.node),
			Revision: given("revision", f.revision), Labels: f.labels,
		},
	}
	if f.status != "" && !slices.Contains(statuses, f.status) {
		return q, cli.Misuse("--status must be synced, pending, connected, disconnected or rejected, got %q", f.status)
	}
	if _, err := strconv.ParseUint(f.revision, 10, 64); err != nil && f.revision != "" {
		return q, cli.Misuse("--revision must be a number, got %q", f.revision)
	}
	if len(f.labels) > wire.MaxLabelFilters {
		return q, cli.Misuse("--label can be given at most %d times, got %d", wire.MaxLabelFilters, len(f.labels))
	}
	_, err := cli.ParseLabels(f.labels)
	return q, err
}

// firstGiven returns the first of some flags that the command line has, or "".
func firstGiven(cmd *cobra.Command, names ...string) string {
	if i := slices.IndexFunc(names, cmd.Flags().Changed); i >= 0 {
		return names[i]
	}
	return ""
}
