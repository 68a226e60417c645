package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// eventKinds completes --kind. ecpctl cannot import the state machine, so a test compares the two.
const eventKinds = `
	account_put agent_drained agent_joined agent_removed archive_configured binding_deleted binding_put budget_set
	certificate_deleted certificate_failed certificate_issued certificate_put certificate_revoked cluster_initialized
	convergence_recorded endpoints_deleted endpoints_discovered endpoints_put fleet_deleted fleet_put
	invitation_redeemed issuer_deleted issuer_put join_token_put join_token_revoked leader_elected
	level_raised member_added member_demoted member_moved member_promoted member_removed proxies_retired
	proxy_collapsed proxy_connected proxy_crashed proxy_deleted proxy_disconnected proxy_recovered
	proxy_rejected read_only_set revision_created rollout_moved secret_deleted secret_put secrets_resealed
	source_changed source_deleted source_put source_released state_restored state_reverted tenant_deleted
	tenant_put time_rewound token_put token_revoked upgrade_moved`

// EventsCommand returns the command "ecpctl events".
func EventsCommand(env *cli.Env) *cobra.Command {
	var q client.EventQuery
	var follow bool
	cmd := &cobra.Command{
		Use:     "events",
		Aliases: []string{"event"},
		Short:   "Show or follow events in commit order",
		Long: `Show a tenant's events, oldest first: configuration changes, proxy connections and rejections
(NACKs). With --follow, stream new events until interrupted. If a node closes the stream, the
command resumes on the next node in --server without losing or repeating events.

Without --follow, show the events after --since, or all events that the control plane retains, and
exit. JSON output has one object per line; YAML output has one document per event.`,
		Example: `  ecpctl events --follow
  ecpctl events --since 4711 --fleet edge
  ecpctl events --follow --kind proxy_rejected,proxy_recovered -o json
  ecpctl events --follow --cluster`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, eventColumns, computedEventColumns()...)
	flags := cmd.Flags()
	flags.BoolVarP(&follow, "follow", "f", false, "stream new events until interrupted")
	flags.StringVar(&q.Since, "since", "", "show events after this sequence `NUMBER` (an event's tenant_seq field, or its seq field with --cluster)")
	flags.StringSliceVar(&q.Kinds, "kind", nil, "show only these kinds of events, such as revision_created or proxy_rejected")
	cli.AddFleetFlag(cmd, &q.Fleet, "show only events for this fleet")
	flags.BoolVar(&q.Cluster, "cluster", false, "show events of the control plane cluster, such as leader changes, instead of the tenant's events")
	cli.CompleteFlag(cmd, "kind", cli.OneOf(eventKinds))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		if _, err := strconv.ParseUint(q.Since, 10, 63); q.Since != "" && err != nil {
			return cli.Misuse("--since must be an event sequence number, got %q", q.Since)
		}
		if q.Cluster && q.Fleet != "" {
			return cli.Misuse("specify either --cluster or --fleet, not both: cluster-level events do not belong to a fleet")
		}
		env.NoteUnknownFleet(cmd.Context(), c, q.Fleet) // with --follow, the command never ends
		q.Once = !follow
		return showEvents(cmd.Context(), env, c, q)
	})
	return cli.WithList(cmd)
}

// showEvents prints a stream of events. Without --follow and --since it begins with
// the oldest event that the nodes keep.
func showEvents(ctx context.Context, env *cli.Env, c *client.Client, q client.EventQuery) error {
	all := q.Once && q.Since == ""
	if all {
		q.Since = "0"
	}
	err := printEvents(env, c.Events(ctx, q))
	gone, is := errors.AsType[*client.Error](err)
	if all && is && gone.Code == wire.CodeEventsGone && gone.Oldest > 1 {
		env.Note("starting at event %d, the oldest that the control plane retains", gone.Oldest)
		q.Since = strconv.FormatUint(gone.Oldest-1, 10)
		err = printEvents(env, c.Events(ctx, q))
	}
	if ctx.Err() != nil {
		err = nil // an interrupt is the normal end of --follow
	}
	if err == nil && env.WantsCSV() {
		return env.WriteCSV([]wire.Event{}) // the header, if there was no event
	}
	return err
}

func printEvents(env *cli.Env, events iter.Seq2[wire.Event, error]) error {
	const columns = "%-20s  %8v  %-16s  %-16s  %-20s  %s\n"
	// The widths of later events are unknown, so a narrow terminal gets two lines for each.
	const narrowColumns, usualWidth = "%-20s  %8v  %-16s  %s\n", 130
	width := env.TableWidth()
	isNarrow := width > 0 && width < usualWidth
	head := env.WantsTable()
	for e, err := range events {
		if err != nil {
			return err
		}
		if head && isNarrow {
			_, _ = fmt.Fprintf(env.Out, narrowColumns, "AT", "SEQ", "FLEET", "KIND")
		} else if head {
			_, _ = fmt.Fprintf(env.Out, columns, "AT", "SEQ", "FLEET", "BY", "KIND", "WHAT")
		}
		head = false
		number := e.TenantSeq
		if e.Tenant == "" {
			number = e.Seq
		}
		switch {
		case env.WantsCSV():
			err = env.WriteCSV(e)
		case env.Output == "json":
			err = env.JSONEncoder().Encode(e)
		case env.Output == "yaml":
			var raw []byte
			if raw, err = env.YAML(e); err == nil {
				_, err = fmt.Fprintf(env.Out, "---\n%s", raw)
			}
		case isNarrow:
			_, err = fmt.Fprintf(env.Out, narrowColumns, cli.FormatTime(e.At), number, cmp.Or(cli.Clean(e.Fleet), "-"), cli.Clean(e.Kind))
			for _, line := range cli.Fold(cli.Clean(describeEvent(e))+cli.Prefixed(" by ", e.By), width) {
				env.Say("%s", line)
			}
		default:
			_, err = fmt.Fprintf(env.Out, columns, cli.FormatTime(e.At), number, cmp.Or(cli.Clean(e.Fleet), "-"), cmp.Or(cli.Clean(e.By), "-"), cli.Clean(e.Kind), cmp.Or(cli.Clean(describeEvent(e)), "-"))
		}
		if err != nil {
			return fmt.Errorf("print an event: %w", err)
		}
	}
	return nil
}
