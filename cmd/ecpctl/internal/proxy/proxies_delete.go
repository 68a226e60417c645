package proxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	// parallelDeletions is the number of concurrent requests. The leader commits concurrent writes
	// together, so they are much faster than a sequence.
	parallelDeletions = 16
	// namedProxies is the number of IDs that precede the question. More would bury the count.
	namedProxies = 3
	// confirmTimeout is how long a person has to confirm a deletion.
	confirmTimeout = 2 * time.Minute
)

// deletion is the result of "ecpctl proxies delete" with filters. Its fields have proxy IDs.
type deletion struct {
	Deleted []string `json:"deleted"`
	// Lost were skipped, because a rollout counts them as lost.
	Lost []string `json:"lost"`
	// Reconnected and AlreadyDeleted changed after they were listed.
	Reconnected    []string `json:"reconnected"`
	AlreadyDeleted []string `json:"already_deleted"`
}

func proxyDeleteCommand(env *cli.Env) *cobra.Command {
	var f filter
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete [PROXY]",
		Short: "Delete the records of disconnected proxies",
		Long: `Delete the record of one disconnected proxy, or of all disconnected proxies that match the filters.
A proxy that connects again gets a new record.

With filters, the command shows the number of proxies, and then needs a confirmation or --yes. It
skips the proxies that a rollout counts as lost, because the change may have crashed them. To stop
the rollout from counting such a proxy, delete it by its ID.`,
		Example: `  ecpctl proxies delete edge-7
  ecpctl proxies delete --fleet edge --zone eu-1c`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && firstGiven(cmd, filterFlags...) == "" {
				return cli.Misuse("too few arguments for %s; specify a proxy ID, or a filter such as --zone", cmd.CommandPath())
			}
			return cobra.MaximumNArgs(1)(cmd, args)
		},
		ValidArgsFunction: cli.CompleteArgs(1, env.Remote(cli.ProxyIDs)),
	}
	cli.TakesFilters(cmd)
	f.addFlags(cmd, "delete")
	cmd.Flags().BoolVar(&yes, "yes", false, "delete the matching proxies without asking")
	cmd.Flag("status").Usage = "only disconnected is valid; without another filter, it selects all disconnected proxies"
	// These two exist only to explain why a filter of the list does not apply here.
	cmd.Flag("node").Hidden = true
	cmd.Flag("revision").Hidden = true
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if len(args) == 0 {
			q, err := f.deletionQuery(cmd)
			if err != nil {
				return err
			}
			return deleteMatching(cmd.Context(), env, c, q, yes)
		}
		if name := firstGiven(cmd, filterFlags...); name != "" {
			return cli.Misuse("specify either a proxy ID or --%s, not both", name)
		}
		d, err := c.DeleteProxy(cmd.Context(), args[0])
		return env.ShowDeleted("proxy "+args[0], d, err)
	})
	return cmd
}

// deletionQuery returns the query for the disconnected proxies that match the flags.
func (f *filter) deletionQuery(cmd *cobra.Command) (client.ProxyQuery, error) {
	q, err := f.query(cmd)
	if err != nil {
		return q, err
	}
	if name := firstGiven(cmd, "node", "revision"); name != "" {
		return q, cli.Misuse("only disconnected proxies can be deleted, and they have no %s; omit --%[1]s", name)
	}
	if name := f.firstEmpty(cmd); name != "" {
		return q, cli.Misuse("--%s has an empty value; if that is a variable, check that it is set", name)
	}
	if q.Status != "" && q.Status != wire.StatusDisconnected {
		return q, cli.Misuse("only disconnected proxies can be deleted, so --status cannot be %s", q.Status)
	}
	q.Status = wire.StatusDisconnected
	return q, nil
}

// firstEmpty returns the name of the first flag that was given with an empty value, or "".
func (f *filter) firstEmpty(cmd *cobra.Command) string {
	for _, name := range filterFlags {
		flag := cmd.Flag(name)
		if flag.Changed && strings.TrimSpace(flag.Value.String()) == "" {
			return name
		}
	}
	for _, label := range f.labels {
		if _, value, _ := strings.Cut(label, "="); value == "" {
			return "label"
		}
	}
	return ""
}

// deleteMatching deletes the proxies of a query, after a confirmation unless yes is set.
func deleteMatching(ctx context.Context, env *cli.Env, c *client.Client, q client.ProxyQuery, yes bool) error {
	found, err := findDeletable(ctx, c, q)
	if err != nil {
		return err
	}
	found.describe(env)
	if len(found.ids) > 0 && !yes {
		if err := confirmDeletion(ctx, env, len(found.ids)); err != nil {
			return err
		}
		// A rollout may have lost a proxy while the question was open.
		now, err := findDeletable(ctx, c, q)
		if err != nil {
			return err
		}
		found.lost = now.lost
		found.ids = slices.DeleteFunc(found.ids, func(id string) bool { return slices.Contains(now.lost, id) })
	}
	result, failure := deleteAll(ctx, env, c, found.ids)
	result.Lost = append(result.Lost, found.lost...)
	if err := env.Show(result, result.write); err != nil {
		return err
	}
	if failure != nil {
		env.Note("The deletion is incomplete. To continue it, run the command again.")
	}
	return failure
}

// candidates are the disconnected proxies that match a filter.
type candidates struct {
	// ids may be deleted, and are in these fleets.
	ids, fleets []string
	lost        []string
}

func findDeletable(ctx context.Context, c *client.Client, q client.ProxyQuery) (candidates, error) {
	var found candidates
	for p, err := range c.Proxies(ctx, q) {
		if err != nil {
			return found, err
		}
		if p.Lost {
			found.lost = append(found.lost, p.ID)
			continue
		}
		found.ids = append(found.ids, p.ID)
		found.fleets = append(found.fleets, p.Fleet)
	}
	slices.Sort(found.fleets)
	found.fleets = slices.Compact(found.fleets)
	return found, nil
}

// describe says on standard error what is about to be deleted.
func (found candidates) describe(env *cli.Env) {
	if len(found.ids) == 0 {
		if len(found.lost) == 0 {
			env.Note("No disconnected proxy matches.")
		}
		return
	}
	env.AnnounceContext()
	where := "fleet"
	if len(found.fleets) > 1 {
		where = "fleets"
	}
	examples := cli.Clean(strings.Join(found.ids[:min(len(found.ids), namedProxies)], ", "))
	if len(found.ids) > namedProxies {
		examples += ", ..."
	}
	env.Note("Found %s in %s %s: %s", cli.Plural(len(found.ids), "disconnected proxy"),
		where, cli.NameSome(found.fleets), examples)
	if len(found.lost) > 0 {
		env.Note("That excludes %s that a rollout counts as lost.", cli.Plural(len(found.lost), "proxy"))
	}
}

func confirmDeletion(ctx context.Context, env *cli.Env, n int) error {
	answer, err := env.Confirm(ctx, fmt.Sprintf("Delete %s?", cli.Plural(n, "proxy")), confirmTimeout)
	if err != nil || answer == cli.Yes {
		return err
	}
	hint := ""
	if answer == cli.Unanswered {
		hint = "To confirm it, run the command again with --yes."
	}
	return cli.Refusal("the deletion was not confirmed", hint)
}

// deleteAll deletes proxies until a request fails. It lets the requests in flight finish, so that the
// result includes them.
func deleteAll(ctx context.Context, env *cli.Env, c *client.Client, ids []string) (*deletion, error) {
	result := &deletion{Deleted: []string{}, Lost: []string{}, Reconnected: []string{}, AlreadyDeleted: []string{}}
	var (
		mu      sync.Mutex
		started int
		failure error
	)
	next := func() (id string, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		if failure != nil || started == len(ids) {
			return "", false
		}
		started++
		env.Progress(fmt.Sprintf("deleting %d of %d", started, len(ids)))
		return ids[started-1], true
	}
	record := func(id string, err error) {
		mu.Lock()
		defer mu.Unlock()
		switch code := client.CodeOf(err); {
		case err == nil:
			result.Deleted = append(result.Deleted, id)
		case code == wire.CodeProxyConnected:
			result.Reconnected = append(result.Reconnected, id)
		case code == wire.CodeProxyNotFound:
			result.AlreadyDeleted = append(result.AlreadyDeleted, id)
		case failure == nil:
			failure = err
		}
	}
	var workers sync.WaitGroup
	for range parallelDeletions {
		workers.Go(func() {
			for id, ok := next(); ok; id, ok = next() {
				_, err := c.DeleteProxy(ctx, id)
				record(id, err)
			}
		})
	}
	workers.Wait()
	env.Progress("")
	slices.Sort(result.Deleted)
	slices.Sort(result.Reconnected)
	slices.Sort(result.AlreadyDeleted)
	return result, failure
}

func (d *deletion) write(t *cli.Table) {
	t.Line("%s deleted", cli.Plural(len(d.Deleted), "proxy"))
	for _, skipped := range []struct {
		ids    []string
		reason string
	}{
		{d.Reconnected, "reconnected in the meantime"},
		{d.AlreadyDeleted, "already deleted"},
		{d.Lost, "counted as lost by a rollout"},
	} {
		if len(skipped.ids) > 0 {
			t.Line("%s skipped, %s: %s", cli.Plural(len(skipped.ids), "proxy"), skipped.reason, cli.NameSome(skipped.ids))
		}
	}
	if len(d.Lost) > 0 {
		t.Line("The change may have crashed the lost proxies. If it has not, delete each of them by its ID.")
	}
}
