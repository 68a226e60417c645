package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/internal/ddl"
	"github.com/org/envoy-control-plane/internal/wait"
)

// insufficientPrivilege is the SQLSTATE for a user who may not create an index.
const insufficientPrivilege = "42501"

// emptyIndexTimeout is how long Migrate tries to index an empty archive.
const emptyIndexTimeout = 30 * time.Second

// filterIndexes serve the filters of the history and the audit log. Queries are correct without
// them, so they are not a migration, for which the writer would have to wait. An index is
// recognized by its name: a new definition needs a new one.
//
// They omit the cluster and the epoch, which are long and exclude few rows. Text of unlimited
// length is indexed by a prefix, because Postgres rejects a row whose index entry is too large.
var filterIndexes = []ddl.Index{
	{Name: "idx_history_kind", Table: "fleet_events", Definition: "(kind, tenant, seq)"},
	{Name: "idx_history_fleet", Table: "fleet_events", Definition: "(fleet, tenant, seq)"},
	{Name: "idx_history_by", Table: "fleet_events", Definition: "(left(by, 128), tenant, seq)"},
	{Name: "idx_history_proxy", Table: "fleet_events", Definition: "(left(" + eventProxy + ", 128), tenant, seq)"},
	{
		// This operator class stores hashes. Without fastupdate, no search has to read unsorted entries.
		Name: "idx_history_proxies", Table: "fleet_events",
		Definition: "USING gin ((" + eventProxies + ") jsonb_path_ops) WITH (fastupdate = off) WHERE " + isBatch,
	},
	{Name: "idx_audit_tenant", Table: "fleet_events", Definition: "(tenant, at) WHERE address <> ''"},
	{Name: "idx_audit_fleet", Table: "fleet_events", Definition: "(fleet, at) WHERE address <> ''"},
	{Name: "idx_audit_by", Table: "fleet_events", Definition: "(left(by, 128), at) WHERE address <> ''"},
	{Name: "idx_refusals_tenant", Table: "refusals", Definition: "(left(tenant, 128), at)"},
	{Name: "idx_refusals_fleet", Table: "refusals", Definition: "(left(fleet, 128), at)"},
	{Name: "idx_refusals_by", Table: "refusals", Definition: "(left(by, 128), at)"},
}

// matchText returns the condition that a column with an indexed prefix equals a parameter, unless
// that is empty. Only a long value is compared twice, which makes the planner expect too few rows.
func matchText(column string, parameter int) string {
	const condition = `($%[2]d = '' OR left(%[1]s, 128) = left($%[2]d, 128) AND (length($%[2]d) < 128 OR %[1]s = $%[2]d))`
	return fmt.Sprintf(condition, column, parameter)
}

func missingFilterIndexes(ctx context.Context, conn *pgx.Conn) ([]ddl.Index, error) {
	var missing []ddl.Index
	for _, index := range filterIndexes {
		partitions, err := index.UnindexedPartitions(ctx, conn)
		if err != nil {
			return nil, fmt.Errorf("check index %s: %w", index.Name, err)
		}
		if len(partitions) > 0 {
			missing = append(missing, index)
		}
	}
	return missing, nil
}

// BuildIndexes builds the missing indexes of the history and audit filters, while the nodes keep
// archiving. The schema must be up to date, and the user must own the tables.
func BuildIndexes(ctx context.Context, url string) error {
	conn, err := postgres.Connect(ctx, url, program+" indexes")
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	err = buildFilterIndexes(ctx, conn)
	if ddl.RefusedWith(err, insufficientPrivilege) {
		err = fmt.Errorf("%w; connect as the schema's owner", err)
	}
	return errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}

// buildFilterIndexes builds the missing indexes. If there are none, it needs no permissions.
func buildFilterIndexes(ctx context.Context, conn *pgx.Conn) error {
	missing, err := missingFilterIndexes(ctx, conn)
	if err != nil || len(missing) == 0 {
		return err
	}
	return ddl.BuildIndexes(ctx, conn, missing)
}

// indexEmptyArchive gives a new archive its indexes immediately, so that all partitions inherit them.
func indexEmptyArchive(ctx context.Context, conn *pgx.Conn) error {
	var used bool
	if err := conn.QueryRow(ctx, "SELECT EXISTS (SELECT FROM archive_cursor)").Scan(&used); err != nil || used {
		return err
	}
	return buildFilterIndexes(ctx, conn)
}

// indexInBackground builds the missing indexes beside the writer, until they exist or ctx ends.
// The pauses grow long, because an attempt can read a whole partition before it fails.
func (a *Archive) indexInBackground(ctx context.Context) {
	for pause := time.Second; ; pause = min(2*pause, time.Hour) {
		err := a.tryIndexing(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if ddl.RefusedWith(err, insufficientPrivilege) {
			a.log.Warn("archive: history and audit filters lack indexes; run envoy-control-plane migrate --indexes as the schema's owner")
			return
		}
		a.log.Warn("archive: cannot build the indexes for history and audit filters", "error", err, "retry_in", pause)
		wait.Sleep(ctx, pause)
	}
}

func (a *Archive) tryIndexing(ctx context.Context) (err error) {
	conn, err := postgres.Connect(ctx, a.cfg.DatabaseURL, program+" indexes")
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	missing, err := missingFilterIndexes(ctx, conn)
	if err != nil || len(missing) == 0 {
		return err
	}
	a.log.Info("archive: building indexes in the background", "indexes", len(missing))
	if err := ddl.BuildIndexes(ctx, conn, missing); err != nil {
		return err
	}
	a.log.Info("archive: indexes built")
	return nil
}
