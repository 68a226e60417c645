package admin

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// ArchiveCommand returns the command "ecpctl archive".
func ArchiveCommand(env *cli.Env) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "archive",
		Short:   "Inspect the Postgres event archive",
		Example: `  ecpctl archive status`,
	}, env.WithCSV(&cobra.Command{
		Use:     "status",
		Aliases: []string{"list"},
		Short:   "Show the archive's backlog, partitions and alarms",
		Long: `Show the number of archived events, the outbox (events queued for Postgres) and its limits, the
monthly partitions with estimated row counts, the next partitions to be created and dropped, and any
alarms. This works on any node, and shows partial results if the database is unreachable.`,
		Example: `  ecpctl archive status
  ecpctl archive status -o json`,
		Args: cli.NoArguments,
		RunE: env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			is, err := c.Archive(cmd.Context())
			if err == nil && env.WantsCSV() {
				return writePartitionsCSV(env, is)
			}
			return env.ShowResult(is, err, func(t *cli.Table) { archiveStatus(t, is) })
		}),
	}, partitionColumns))
}

func archiveStatus(t *cli.Table, is *wire.Archive) {
	for _, alarm := range is.Alarms {
		t.Line("ALARM: %s", cli.Clean(alarm))
	}
	t.Line("archive %s, %d of %s, lag %s", cli.Clean(is.State), is.ArchivedSeq,
		cli.Plural(is.LastSeq, "event"), seconds(is.LagSeconds))
	o := is.Outbox
	t.Line("outbox %d of %d bytes, proxy events %d of %d bytes; overflow policy: %s",
		o.Bytes, o.MaxBytes, o.ProxyBytes, o.MaxProxyBytes, cli.Clean(o.Overflow))
	t.Line("the nodes keep archived events for %s; their oldest event is number %d", seconds(o.ReplayWindowSeconds), o.FirstSeq)
	if e := is.LastError; e != nil {
		t.Line("last error %s: %s", cli.FormatTime(e.At), cli.Clean(e.Error))
	}
	keeps := "indefinitely"
	if is.RetentionSeconds > 0 {
		keeps = "for " + seconds(float64(is.RetentionSeconds)) + " after the month ends"
	}
	t.Line("monthly partitions are created %s in advance%s and kept %s%s",
		cli.Plural(int(is.MonthsAhead), "month"), nextMonth(is.NextMade, "created"), keeps, nextMonth(is.NextDropped, "dropped"))
	db := is.Database
	if db == nil {
		t.Line("database: %s", cli.Clean(cmp.Or(is.DatabaseError, "none")))
		return
	}
	if c := db.Cursor; c != nil {
		t.Line("cursor %d, written by %s in term %d at %s", c.Seq, cli.Clean(c.Node), c.Term, cli.FormatTime(c.UpdatedAt))
	}
	t.Line("%s missing, in %s; %d rejected by Postgres and quarantined", cli.Plural(db.GapEvents, "event"), cli.Plural(db.Gaps, "gap"), db.Quarantined)
	if len(db.MissingIndexes) > 0 {
		t.Line("missing indexes: %s", cli.Clean(strings.Join(db.MissingIndexes, ", ")))
		t.Line("the leader builds them if it owns the schema; otherwise, run as the owner: envoy-control-plane migrate --indexes")
	}
	if db.ReportsAsOf != nil {
		t.Line("reports as of %s", cli.FormatTime(*db.ReportsAsOf))
	}
	t.Line("")
	t.Row("TABLE", "PARTITION", "FROM", "TO", "ROWS", "BYTES")
	for _, of := range db.Tables {
		for _, p := range of.Partitions {
			from, to, rows := "", "", fmt.Sprint("~", p.Rows)
			if p.From != nil && p.To != nil {
				from, to = p.From.Format(time.DateOnly), p.To.Format(time.DateOnly)
			}
			if p.Name == of.Name+"_default" {
				rows = fmt.Sprint(of.DefaultRows)
			}
			t.Row(of.Name, p.Name, from, to, rows, p.Bytes)
		}
	}
}

// nextMonth formats the next month that is created or dropped, and when.
func nextMonth(m *wire.ArchiveMonth, action string) string {
	if m == nil {
		return ""
	}
	return fmt.Sprintf(" (%s will be %s on %s)", cli.Clean(m.Month), action, m.At.Format(time.DateOnly))
}

func seconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond).String()
}
