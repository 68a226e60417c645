package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// HistoryCommand returns the command "ecpctl history".
func HistoryCommand(env *cli.Env) *cobra.Command {
	var q client.HistoryQuery
	var since, until string
	cmd := &cobra.Command{
		Use:   "history",
		Short: "Show past changes and proxy events, newest first",
		Long: `Show the tenant's events from the Postgres archive. If no archive is configured or it is
unreachable, show the recent events that the control plane keeps in memory, and report how far
back that history is complete.`,
		Example: `  ecpctl history --fleet edge
  ecpctl history --proxy edge-1
  ecpctl history --kind revision_created --by alice --since tuesday
  ecpctl history --since 2026-11-01 --until 2026-12-01 --limit 0 -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, eventColumns, computedEventColumns()...)
	flags := cmd.Flags()
	cli.AddCheckedFleetFlag(cmd, &q.Fleet, "show only events for this fleet")
	flags.StringVar(&q.Kind, "kind", "", "show only this kind of event, such as revision_created or proxy_rejected")
	flags.StringVar(&q.By, "by", "", byUsage("events"))
	flags.StringVar(&q.Proxy, "proxy", "", "show only events for the proxy with this `ID`, even if it was deleted")
	flags.StringVar(&since, "since", "", sinceUsage)
	flags.StringVar(&until, "until", "", untilUsage)
	flags.IntVar(&q.Limit, "limit", 20, "maximum number of events to show; 0 shows all")
	cli.CompleteFlag(cmd, "kind", cli.OneOf(eventKinds))
	cmd.RunE = env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		var err error
		if q.Since, q.Until, err = readPeriod(since, until, q.Limit); err != nil {
			return err
		}
		return showHistory(cmd.Context(), env, c, q)
	})
	return cli.WithList(cmd)
}

// showHistory prints as many events as --limit.
func showHistory(ctx context.Context, env *cli.Env, c *client.Client, q client.HistoryQuery) error {
	var out wire.History
	events, next, err := newest(subjects(q.By), q.Limit, func(e wire.Event) time.Time { return e.At },
		func(by string, limit int, cursor string) ([]wire.Event, string, error) {
			q.By, q.Limit, q.Cursor = by, limit, cursor
			page, err := c.History(ctx, q)
			if err != nil {
				return nil, "", err
			}
			if page.Source == wire.SourceMemory || out.Source == "" {
				out.Source, out.CompleteSince = page.Source, page.CompleteSince
			}
			out.Archive = cmp.Or(out.Archive, page.Archive)
			return page.Items, page.Next, nil
		})
	if err != nil {
		return err
	}
	if out.Source == wire.SourceMemory {
		why, since := "no archive is configured", ""
		if out.Archive == wire.ArchiveDown {
			why = "the archive is unreachable"
		}
		if out.CompleteSince != nil {
			since = ", complete since " + cli.FormatTime(*out.CompleteSince)
		}
		env.Note("%s: showing only the events that the control plane keeps in memory%s", why, since)
	}
	out.Items, out.Next = events, next
	noteOlder(env, len(events), next)
	return env.Show(out, func(t *cli.Table) {
		t.Optional("BY", "SEQ")
		t.Row("AT", "SEQ", "FLEET", "BY", "KIND", "WHAT")
		for _, e := range events {
			t.Row(e.At, e.Seq, e.Fleet, e.By, e.Kind, describeEvent(e))
		}
	})
}

// eventData has the fields of an event's data that tables show.
type eventData struct {
	Revision   json.Number   `json:"revision"`
	Message    string        `json:"message"`
	Changed    []wire.Change `json:"changed"`
	Documents  []wire.Change `json:"documents"`
	RollbackOf json.Number   `json:"rollback_of"`
	RevertOf   json.Number   `json:"revert_of"`
	Service    string        `json:"service"`
	Name       string        `json:"name"` // of what the kind begins with
	Source     string        `json:"source"`
	Services   []struct {
		Service string `json:"service"`
	} `json:"services"`
	Proxy  string `json:"proxy"`
	Reason string `json:"reason"`
	// Proxies has the IDs of a batch. A rollout has a number instead, which leaves it empty.
	Proxies []string `json:"proxies"`
	// Events of members and leaders.
	Node    string `json:"node"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	Before  string `json:"before"`
	Why     string `json:"why"`
	Created bool   `json:"created"`
	// Of a re-encryption.
	KeyID string `json:"key_id"`
	Count int    `json:"count"`
	// Of a new epoch after a reverted disk.
	Identity struct {
		Epoch  string `json:"epoch"`
		Revert struct {
			LostEvents uint64 `json:"lost_events"`
		} `json:"revert"`
	} `json:"identity"`
	// Of an upgrade.
	Version string `json:"version"`
	Revert  bool   `json:"revert"`
	Wave    int    `json:"wave"`
	// Drained is false if a machine was returned to service.
	Drained bool `json:"drained"`
	// Approval is "given" or "skipped" for a rollout or revision that has passed one.
	Approval string `json:"approval"`
	// Of a rollout.
	To     json.Number `json:"to"`
	State  string      `json:"state"`
	Step   int         `json:"step"`
	Steps  int         `json:"steps"`
	Stream struct {
		Node string `json:"node"`
	} `json:"stream"`
	Rejection struct {
		Detail string `json:"detail"`
	} `json:"rejection"`
}

// maxNamed is the number of services or documents that a table names for one event.
const maxNamed = 3

func decodeEventData(data json.RawMessage) eventData {
	var d eventData
	// A newer node may send other fields: the table then shows less.
	_ = json.Unmarshal(data, &d)
	return d
}

// describeEvent describes an event in a few words.
func describeEvent(e wire.Event) string {
	d := decodeEventData(e.Data)
	var words []string
	add := func(when bool, format string, args ...any) {
		if when {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(d.Created, "created")
	add(d.Revision != "" && d.Revision != "0", "revision %s", d.Revision)
	changes := change.NewList(d.Documents, d.Changed)
	add(!changes.Empty(), "%s", changes)
	for i, document := range d.Documents {
		add(i < maxNamed, "%s", document.Name)
	}
	add(len(d.Documents) > maxNamed, "%d more", len(d.Documents)-maxNamed)
	add(d.RollbackOf != "" && d.RollbackOf != "0", "rollback to %s", d.RollbackOf)
	const revert = "revert of revision" // also begins the default message, and that of the site check
	add(d.RevertOf != "" && d.RevertOf != "0" && !strings.HasPrefix(d.Message, revert), "%s %s", revert, d.RevertOf)
	add(d.Step > 0, "revision %s, step %d of %d", d.To, d.Step, d.Steps)
	add(d.Approval != "", "approval %s", d.Approval)
	add(e.Kind == "secrets_resealed", "%d re-encrypted with key %s", d.Count, d.KeyID)
	add(e.Kind == "state_reverted", "new epoch %s, events lost: %d", d.Identity.Epoch, d.Identity.Revert.LostEvents)
	add(d.Revert, "revert")
	add(e.Kind == "upgrade_moved", "Envoy %s", d.Version)
	add(d.Wave > 0, "wave %d", d.Wave)
	add(d.State != "", "%s", d.State)
	add(d.Service != "", "service %s", d.Service)
	add(d.Name != "", "%s %s", strings.ReplaceAll(e.Kind[:max(strings.LastIndex(e.Kind, "_"), 0)], "_", " "), d.Name)
	add(d.Source != "", "source %s", d.Source)
	for i, s := range d.Services {
		add(i < maxNamed, "service %s", s.Service)
	}
	add(len(d.Services) > maxNamed, "%d more", len(d.Services)-maxNamed)
	add(d.Proxy != "", "proxy %s", d.Proxy)
	add(len(d.Proxies) == 1, "proxy %s", strings.Join(d.Proxies, ""))
	add(len(d.Proxies) > 1, "%d proxies", len(d.Proxies))
	add(e.Kind == "agent_drained" && !d.Drained, "undrained")
	add(d.Stream.Node != "", "node %s", d.Stream.Node)
	add(d.Node != "", "node %s", d.Node)
	add(d.Role != "", "%s", d.Role)
	add(d.Term != 0, "term %d", d.Term)
	add(d.Before != "", "before it %s", d.Before)
	add(d.Why != "", "%s", d.Why)
	add(d.Reason != "", "%s", d.Reason)
	add(d.Rejection.Detail != "", "%s", d.Rejection.Detail)
	add(d.Message != "", "%q", d.Message)
	return strings.Join(words, ", ")
}
