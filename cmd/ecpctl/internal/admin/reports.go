package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// ReportsCommand returns the command "ecpctl reports".
func ReportsCommand(env *cli.Env) *cobra.Command {
	cmd := cli.Group(&cobra.Command{
		Use:     "reports",
		Aliases: []string{"report"},
		Short:   "Show reports from the Postgres archive",
		Example: `  ecpctl reports convergence --fleet edge
  ecpctl reports availability`,
	}, reportChanges(env), reportConvergence(env), reportRejections(env), reportProxies(env), reportAvailability(env),
		reportMetrics(env))
	cmd.AddCommand(reportsList(env, slices.Clone(cmd.Commands())))
	return cmd
}

// reportFlags are the flags of every report.
type reportFlags struct {
	q            client.ReportQuery
	since, until string
}

func (f *reportFlags) add(cmd *cobra.Command, rows int) *pflag.FlagSet {
	flags := cmd.Flags()
	cli.AddCheckedFleetFlag(cmd, &f.q.Fleet, "report only on this fleet")
	flags.StringVar(&f.since, "since", "", sinceUsage)
	flags.StringVar(&f.until, "until", "", untilUsage)
	flags.IntVar(&f.q.Limit, "limit", rows, "maximum number of rows to show; 0 shows all")
	return flags
}

// runReport reads pages until it has as many rows as --limit, and prints them.
func runReport[T any](
	env *cli.Env, f *reportFlags,
	ask func(*client.Client, context.Context, client.ReportQuery) (*wire.Report[T], error),
	rows func(*cli.Table, *wire.Report[T]),
) func(*cobra.Command, []string) error {
	return env.WithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		q := f.q
		var err error
		if q.Since, q.Until, err = readPeriod(f.since, f.until, q.Limit); err != nil {
			return err
		}
		var all *wire.Report[T]
		var restores []wire.ReportedRestore
		read, unfinished := 0, 0 // rows, and subjects that have more of them
		items, next, err := newest(subjects(q.By), q.Limit, changedAt[T], func(by string, limit int, cursor string) ([]T, string, error) {
			q.By, q.Limit, q.Cursor = by, limit, cursor
			page, err := ask(c, cmd.Context(), q)
			if err != nil {
				return nil, "", err
			}
			all, q.Since, q.Until = page, page.Since, page.Until // all pages are about the same time
			restores = append(restores, page.Restores...)
			read += len(page.Items)
			if cursor != "" {
				unfinished--
			}
			if page.Next != "" {
				unfinished++
			}
			return page.Items, page.Next, nil
		})
		if err != nil {
			return err
		}
		all.Items, all.Next = items, next
		truncated := read > len(items) || unfinished > 0
		all.Restores = mergeRestores(restores, items, truncated)
		if truncated && (env.WantsTable() || env.WantsCSV()) {
			env.Note("there are more rows; use --limit 0 to show all")
		}
		if changes, ok := any(all).(*wire.Report[wire.ReportedChange]); ok && env.WantsCSV() {
			return env.WriteCSV(withRestores(changes))
		}
		return env.Show(all, func(t *cli.Table) { rows(t, all) })
	})
}

// mergeRestores sorts the restores of all pages and subjects, newest first and without duplicates. If
// the items are truncated, so are the restores.
func mergeRestores[T any](restores []wire.ReportedRestore, items []T, truncated bool) []wire.ReportedRestore {
	changes, _ := any(items).([]wire.ReportedChange)
	if truncated && len(changes) > 0 {
		oldest := changes[len(changes)-1].Seq
		restores = slices.DeleteFunc(restores, func(r wire.ReportedRestore) bool { return r.Seq < oldest })
	}
	slices.SortFunc(restores, func(a, b wire.ReportedRestore) int { return cmp.Compare(b.Seq, a.Seq) })
	return slices.CompactFunc(restores, func(a, b wire.ReportedRestore) bool { return a.Seq == b.Seq })
}

// changedAt returns the time of a reported change. Other reports are never about several subjects, and keep their order.
func changedAt[T any](row T) time.Time {
	if c, ok := any(row).(wire.ReportedChange); ok {
		return c.At
	}
	return time.Time{}
}

func decimal(x float64, places int) string { return strconv.FormatFloat(x, 'f', places, 64) }

func reportChanges(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "changes",
		Short: "Show changes and their authors, newest first",
		Long: `Show changes and their authors. Unlike "ecpctl history", this report omits proxy connections. It
covers the last 30 days by default, and at most 366 days.

Revision numbers can repeat after a backup is restored, so each restore has a row, regardless of
--fleet, --kind and --by. These rows do not count against --limit. JSON and YAML list them under
"restores".`,
		Example: `  ecpctl reports changes --fleet edge --by alice
  ecpctl reports changes --kind endpoints_put --since 24h --limit 0 -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, changeColumns, computedChangeColumns()...)
	flags := f.add(cmd, 20)
	flags.StringVar(&f.q.Kind, "kind", "", "show only this kind of event, such as revision_created or fleet_put")
	flags.StringVar(&f.q.By, "by", "", byUsage("changes"))
	cli.CompleteFlag(cmd, "kind", cli.OneOf(eventKinds))
	cmd.RunE = runReport(env, &f, (*client.Client).ReportChanges, changeRows)
	return cmd
}

// changeRows prints the changes, with the restores between them.
func changeRows(t *cli.Table, page *wire.Report[wire.ReportedChange]) {
	restores := page.Restores
	restoresAfter := func(seq uint64) {
		for len(restores) > 0 && restores[0].Seq > seq {
			t.Row(restores[0].At, restores[0].By, "", "state_restored", "restored a backup")
			restores = restores[1:]
		}
	}
	t.Row("AT", "BY", "FLEET", "KIND", "WHAT")
	for _, c := range page.Items {
		restoresAfter(c.Seq)
		words := describeChange(c)
		generated := change.NewList(c.Documents, c.Changed).Generated // not counted, as in the history
		if n := c.Changes + c.DocumentChanges - len(generated); n > 0 {
			words = cli.Plural(n, "change") + cli.Prefixed(", ", words)
		}
		t.Row(c.At, c.By, c.Fleet, c.Kind, words)
	}
	restoresAfter(0)
}

// describeChange describes a change in the words of the history, which depend on the event's kind.
func describeChange(c wire.ReportedChange) string {
	return describeEvent(wire.Event{Kind: c.Kind, Data: c.Data})
}

func reportConvergence(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "convergence",
		Short: "Show how long revisions took to reach their proxies, newest first",
		Long: `For each revision, show how long it took after the commit to reach 50%, 99% and all of the proxies,
and which proxies were slowest. Proxies that connected later are not counted. A revision whose
author is "rollout" is an automatic rollback, and its message gives the reason. The report covers
the last 30 days by default, and at most 366 days.`,
		Example: `  ecpctl reports convergence --fleet edge
  ecpctl reports convergence --since 168h --limit 0 -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, convergenceColumns, computedConvergenceColumns()...)
	f.add(cmd, 20)
	cmd.RunE = runReport(env, &f, (*client.Client).ReportConvergence, func(t *cli.Table, page *wire.Report[wire.ReportedConvergence]) {
		t.Optional("PENDING", "ALL", "BY", "P99", "SLOWEST", "DEPARTED", "P50")
		t.Row("AT", "FLEET", "REVISION", "BY", "SYNCED", "REJECTED", "DEPARTED", "PENDING", "P50", "P99", "ALL", "SLOWEST", "MESSAGE")
		for _, c := range page.Items {
			if c.Expected == 0 { // no proxy was connected, or no node has reported yet
				t.Row(c.At, c.Fleet, c.Revision, c.By, "", "", "", "", "", "", "", "", c.Message)
				continue
			}
			t.Row(c.At, c.Fleet, c.Revision, c.By, fmt.Sprintf("%d/%d", c.Synced, c.Expected), c.Rejected, c.Departed, c.Pending,
				millis(c.P50MS, c.Synced > 0), millis(c.P99MS, c.Synced > 0), millis(c.MaxMS, c.Converged), slowest(c), c.Message)
		}
	})
	return cmd
}

func millis(ms int64, known bool) string {
	if !known {
		return ""
	}
	return (time.Duration(ms) * time.Millisecond).String()
}

// slowest names up to three proxies that do not have the revision yet or, if all
// have it, that were slowest.
func slowest(c wire.ReportedConvergence) string {
	if len(c.Waiting) > 0 {
		return "waiting: " + strings.Join(c.Waiting[:min(3, len(c.Waiting))], ", ")
	}
	var words []string
	for _, s := range c.Slowest[:min(3, len(c.Slowest))] {
		words = append(words, fmt.Sprintf("%s (%s)", s.Proxy, millis(s.AfterMS, true)))
	}
	return strings.Join(words, ", ")
}

func reportRejections(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "rejections",
		Short: "Show proxy rejections (NACKs), most frequent first",
		Long: `Count proxy rejections (NACKs) by fleet, resource type and Envoy error message. The report covers
the last 30 days by default, and at most 366 days.`,
		Example: `  ecpctl reports rejections
  ecpctl reports rejections --fleet edge --since 24h -o json`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, rejectionColumns)
	f.add(cmd, 20)
	cmd.RunE = runReport(env, &f, (*client.Client).ReportRejections, func(t *cli.Table, page *wire.Report[wire.ReportedRejections]) {
		t.Optional("REVISIONS", "PROXY")
		t.Row("COUNT", "PROXIES", "FLEET", "TYPE", "REVISIONS", "LAST", "PROXY", "DETAIL")
		for _, r := range page.Items {
			t.Row(r.Count, r.Proxies, r.Fleet, r.Type, revisions(r.FirstRevision, r.LastRevision), r.LastAt, r.Proxy, r.Detail)
		}
	})
	return cmd
}

func reportProxies(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "proxies",
		Short: "Show the number of proxies over time, by build and status, newest first",
		Long: `Show the average number of connected and disconnected proxies for each Envoy build, per day or month
(UTC). A proxy is counted until it is retired, or its record is deleted or expires. The report covers
the last 30 days by default, and at most 366 days.`,
		Example: `  ecpctl reports proxies --fleet edge
  ecpctl reports proxies --interval month --since 4320h`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, proxyCountColumns)
	f.add(cmd, 0).StringVar(&f.q.Interval, "interval", "", "aggregation interval: day or month (default: day)")
	cli.CompleteFlag(cmd, "interval", cli.OneOf("day month"))
	cmd.RunE = runReport(env, &f, (*client.Client).ReportProxies, func(t *cli.Table, page *wire.Report[wire.ReportedProxies]) {
		t.Row("FROM", "BUILD", "CONNECTED", "DISCONNECTED")
		for _, p := range page.Items {
			t.Row(p.From, p.Build, decimal(p.Connected, 1), decimal(p.Disconnected, 1))
		}
	})
	return cmd
}

// revisions formats a range of revisions as "3" or "3-7".
func revisions(first, last uint64) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

func reportAvailability(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "availability",
		Short: "Show the availability of fleets by month or day, newest first",
		Long: `Show the percentage of time that a fleet's proxies were connected, per month or day (UTC). A proxy
is counted until it is retired, or its record is deleted or expires. By month, the report covers the
last year by default, and at most five years. By day, it covers the last 30 days by default, and at
most 366 days.`,
		Example: `  ecpctl reports availability
  ecpctl reports availability --interval day --since 2026-11-01 --until 2026-12-01
  ecpctl reports availability --fleet edge --since 4320h -o csv`,
		Args: cli.NoArguments,
	}
	env.WithCSV(cmd, availabilityColumns)
	f.add(cmd, 0).StringVar(&f.q.Interval, "interval", "", "aggregation interval: day or month (default: month)")
	cli.CompleteFlag(cmd, "interval", cli.OneOf("day month"))
	cmd.RunE = runReport(env, &f, (*client.Client).ReportAvailability, func(t *cli.Table, page *wire.Report[wire.ReportedAvailability]) {
		heading, layout := "MONTH", "2006-01"
		if f.q.Interval == "day" {
			heading, layout = "DAY", time.DateOnly
		}
		t.Row(heading, "THROUGH", "FLEET", "AVAILABILITY", "CONNECTED", "DISCONNECTED")
		for _, x := range page.Items {
			t.Row(x.From.UTC().Format(layout), x.To.UTC().Format(time.RFC3339), x.Fleet,
				decimal(100*x.Availability, 3)+" %", decimal(x.Connected, 1), decimal(x.Disconnected, 1))
		}
	})
	return cmd
}

func reportMetrics(env *cli.Env) *cobra.Command {
	var f reportFlags
	cmd := &cobra.Command{
		Use:   "metrics NAME",
		Short: "Show a proxy metric over time, newest first",
		Long: `Show a metric per fleet, or per proxy (--group proxy), by minute, hour or day. Counters show the
increase and the rate per second. Gauges show the sum of the proxies' averages, and the lowest
and highest samples. Histograms show the average and percentiles. The report covers the last 60
intervals by default, and at most 1,500.

Metrics are only stored if the bootstrap enables it (ecpctl bootstrap --metrics-interval). The
control plane stores the metrics selected by its --proxy-metrics setting.`,
		Example: `  ecpctl reports metrics cluster.upstream_rq_xx --fleet edge --labels envoy.response_code_class=5
  ecpctl reports metrics http.downstream_rq_time --interval hour --since 24h
  ecpctl reports metrics server.memory_allocated --fleet edge --group proxy --limit 0 -o json`,
		Args: cobra.ExactArgs(1),
	}
	env.WithCSV(cmd, metricColumns, cli.Computed("per_second", metricRate))
	flags := f.add(cmd, 60)
	flags.StringVar(&f.q.Proxy, "proxy", "", "report only on this proxy")
	flags.StringVar(&f.q.Labels, "labels", "", "show only metrics with these labels, as `NAME=VALUE,...`")
	flags.StringVar(&f.q.Group, "group", "", "group rows by fleet or proxy (default: fleet)")
	flags.StringVar(&f.q.Interval, "interval", "", "aggregation interval: minute, hour or day (default: minute)")
	cli.CompleteFlag(cmd, "group", cli.OneOf("fleet proxy"))
	cli.CompleteFlag(cmd, "interval", cli.OneOf("minute hour day"))
	report := runReport(env, &f, (*client.Client).ReportMetrics, func(t *cli.Table, page *wire.Report[wire.ReportedMetric]) {
		t.Optional("PROXIES", "COUNT", "P99", "P50", "MAX", "MIN", "P90")
		t.Row("FROM", "FLEET", "PROXY", "LABELS", "PROXIES", "COUNT", "VALUE", "PER SECOND", "MIN", "MAX", "P50", "P90", "P99")
		for _, m := range page.Items {
			rate := ""
			if m.Kind == "counter" {
				rate = decimal(m.PerSecond(), 2)
			}
			t.Row(m.From, m.Fleet, m.Proxy, cli.FormatLabels(m.Labels), m.Proxies, m.Count, number(&m.Value), rate,
				number(m.Min), number(m.Max), number(m.P50), number(m.P90), number(m.P99))
		}
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.q.Name = args[0]
		return report(cmd, args)
	}
	return cmd
}

// number formats a number with six digits, and nil as "".
func number(x *float64) string {
	if x == nil {
		return ""
	}
	return strconv.FormatFloat(*x, 'g', 6, 64)
}

func reportsList(env *cli.Env, reports []*cobra.Command) *cobra.Command {
	type item struct {
		Name        string `json:"name"`
		Description string `json:"description"`
	}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the reports",
		Example: `  ecpctl reports list`,
		Args:    cli.NoArguments,
		// Scripts may pass the flags of a report, such as --fleet.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(*cobra.Command, []string) error {
			var all []item
			for _, report := range reports {
				all = append(all, item{report.Name(), report.Short})
			}
			return cli.ShowAll(env, all, nil, func(t *cli.Table, items ...item) {
				t.Row("NAME", "DESCRIPTION")
				for _, i := range items {
					t.Row(i.Name, i.Description)
				}
			})
		},
	}
	return env.WithCSV(cmd, "name description")
}
