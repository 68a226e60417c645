package proxy

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// groupKeys are the values of --group, apart from labels.
var groupKeys = []string{"region", "zone", "build", "node", "fleet", "revision"}

// listOptions are the flags of "ecpctl proxies list".
type listOptions struct {
	filter filter
	group  string
	limit  int
}

func (o *listOptions) addFlags(cmd *cobra.Command) {
	o.filter.addFlags(cmd, "show")
	cmd.Flags().StringVar(&o.group, "group", "", "count the proxies by this `KEY`: region, zone, build, node, fleet, revision or label:NAME")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "maximum number of rows to show; 0 shows all")
	cli.CompleteFlag(cmd, "group", cli.OneOf(strings.Join(groupKeys, " ")))
}

// show prints the selected proxies, or their groups.
func (o *listOptions) show(ctx context.Context, env *cli.Env, c *client.Client, q client.ProxyQuery) error {
	if o.limit < 0 {
		return cli.Misuse("--limit must not be negative")
	}
	if o.group == "" {
		return showUpTo(env, c.Proxies(ctx, q), o.limit, proxyRows)
	}
	heading, isLabel := strings.CutPrefix(o.group, "label:")
	namesLabel := isLabel && heading != ""
	if !namesLabel && !slices.Contains(groupKeys, o.group) {
		return cli.Misuse("--group must be region, zone, build, node, fleet, revision or label:NAME, got %q", o.group)
	}
	env.SetCSVColumns(groupColumns)
	return showUpTo(env, c.ProxyGroups(ctx, o.group, q), o.limit, func(t *cli.Table, groups ...wire.ProxyGroup) {
		t.Row(strings.ToUpper(heading), "PROXIES", "SYNCED", "PENDING", "REJECTED", "DISCONNECTED", "NEWEST")
		for _, g := range groups {
			t.Row(g.Value, g.Proxies, g.Synced, g.Pending, g.Rejected, g.Disconnected, g.Newest)
		}
	})
}

// showUpTo prints at most limit items, or all if limit is 0, and says so if there are more.
func showUpTo[T any](env *cli.Env, items iter.Seq2[T, error], limit int, rows func(*cli.Table, ...T)) error {
	if limit == 0 {
		all, err := client.Collect(items)
		return cli.ShowAll(env, all, err, rows)
	}
	all, err := cli.CollectUpTo(items, limit+1)
	err = cli.ShowAll(env, all[:min(len(all), limit)], err, rows)
	if err == nil && len(all) > limit {
		env.Note("there are more rows; use --limit 0 to show all")
	}
	return err
}
