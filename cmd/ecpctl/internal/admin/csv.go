package admin

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// The columns of -o csv.
const (
	nodeColumns = `id role leader healthy stale draining applied streams address zone build supported_level
		certificate_expiry reason warning problem`
	keyColumns       = "kind id signs_on trusted_on needed_by"
	partitionColumns = "table partition from to rows bytes"
	problemColumns   = "severity code tenant fleet subject cause next"
	eventColumns     = "at seq tenant_seq tenant fleet by kind revision proxy what"
	auditColumns     = `at outcome what tenant fleet by address credential request_id detail
		grant.role grant.tenant grant.fleet grant.subject grant.group grant.email
		previous_grant.role previous_grant.tenant previous_grant.fleet previous_grant.subject previous_grant.group
		previous_grant.email approval outsider`

	changeColumns      = "at seq by fleet kind revision changes document_changes what"
	convergenceColumns = `at fleet revision by expected synced rejected departed pending converged p50_ms p99_ms max_ms
		slowest.proxy waiting message`
	rejectionColumns    = "count proxies fleet type first_revision last_revision first_at last_at proxy detail"
	proxyCountColumns   = "from to build connected disconnected"
	availabilityColumns = "from to fleet availability connected disconnected"
	metricColumns       = "from to fleet proxy name labels kind proxies count value per_second min max p50 p90 p99"
)

func computedEventColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("revision", func(e wire.Event) any { return eventRevision(e.Data) }),
		cli.Computed("proxy", func(e wire.Event) string { return decodeEventData(e.Data).Proxy }),
		cli.Computed("what", describeEvent),
	}
}

func computedChangeColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("revision", func(c wire.ReportedChange) any { return eventRevision(c.Data) }),
		cli.Computed("what", describeChange),
	}
}

// computedConvergenceColumns leaves unmeasured times empty, because zeros would distort an average.
func computedConvergenceColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("p50_ms", func(c wire.ReportedConvergence) any { return ifKnown(c.P50MS, c.Synced > 0) }),
		cli.Computed("p99_ms", func(c wire.ReportedConvergence) any { return ifKnown(c.P99MS, c.Synced > 0) }),
		cli.Computed("max_ms", func(c wire.ReportedConvergence) any { return ifKnown(c.MaxMS, c.Synced > 0 && c.Converged) }),
	}
}

func metricRate(m wire.ReportedMetric) any {
	return ifKnown(m.PerSecond(), m.Kind == "counter")
}

// ifKnown returns the value, or nil for an empty cell.
func ifKnown(value any, known bool) any {
	if !known {
		return nil
	}
	return value
}

// eventRevision returns the revision that an event is about, or nil if there is none.
func eventRevision(data json.RawMessage) any {
	d := decodeEventData(data)
	revision, err := cmp.Or(d.Revision, d.To).Int64()
	return ifKnown(revision, err == nil && revision > 0)
}

// withRestores returns a report's changes, with a row for each restore between them.
func withRestores(report *wire.Report[wire.ReportedChange]) []wire.ReportedChange {
	rows := slices.Clone(report.Items)
	for _, r := range report.Restores {
		i := slices.IndexFunc(rows, func(c wire.ReportedChange) bool { return c.Seq < r.Seq })
		if i < 0 {
			i = len(rows)
		}
		rows = slices.Insert(rows, i, wire.ReportedChange{Seq: r.Seq, At: r.At, By: r.By, Kind: "state_restored"})
	}
	return rows
}

func writeStatusCSV(env *cli.Env, s *wire.Status) error {
	if s.Omitted > 0 {
		env.WarnCSV("the list omits " + cli.Plural(s.Omitted, "more problem"))
	}
	return env.WriteCSV(slices.Concat(s.Problems, s.Notes))
}

func writeKeysCSV(env *cli.Env, status *wire.ClusterKeys) error {
	env.WarnCSV(status.Warnings...)
	for _, m := range status.Missing {
		env.WarnCSV("node " + m.Node + " is not included: " + m.Reason)
	}
	return env.WriteCSV(status.Keys)
}

// partitionRow is a row of "archive status".
type partitionRow struct {
	Table     string     `json:"table"`
	Partition string     `json:"partition"`
	From      *time.Time `json:"from"`
	To        *time.Time `json:"to"`
	Rows      uint64     `json:"rows"`
	Bytes     uint64     `json:"bytes"`
}

func writePartitionsCSV(env *cli.Env, archive *wire.Archive) error {
	env.WarnCSV(archive.Alarms...)
	var rows []partitionRow
	if archive.Database == nil {
		env.WarnCSV("the partitions are unknown: " + cmp.Or(archive.DatabaseError, "there is no database"))
		return env.WriteCSV(rows)
	}
	for _, table := range archive.Database.Tables {
		for _, p := range table.Partitions {
			row := partitionRow{Table: table.Name, Partition: p.Name, From: p.From, To: p.To, Rows: p.Rows, Bytes: p.Bytes}
			if p.Name == table.Name+"_default" {
				row.Rows = table.DefaultRows
			}
			rows = append(rows, row)
		}
	}
	return env.WriteCSV(rows)
}
