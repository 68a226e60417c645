package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// seededMonths is the age of a seeded archive.
const seededMonths = 12

// seedMonth creates the partition %[1]s from the time %[2]s to %[3]s, with the sequences %[4]d to
// %[5]d. Attaching the full table builds its indexes in bulk, which is faster than updating them.
// The rare fleet, author and kind have only the 20 oldest events.
const seedMonth = `
CREATE TABLE %[1]s (LIKE fleet_events);
INSERT INTO %[1]s (cluster, epoch, seq, tenant, tenant_seq, log_index, at, fleet, kind, by, data, address, request_id, credential)
SELECT (SELECT cluster FROM archive_epochs), 'seed', i, 'default', i, i,
    timestamptz '%[2]s' + (timestamptz '%[3]s' - timestamptz '%[2]s') * ((i - %[4]d)::float8 / (%[5]d - %[4]d + 1)),
    CASE WHEN i <= 20 THEN 'rare' ELSE 'fleet-' || i / 100 %% 50 END,
    CASE WHEN i <= 20 THEN 'fleet_put' WHEN i %% 100 < 3 THEN 'revision_created' WHEN i %% 100 = 3 THEN 'proxy_rejected'
        WHEN i %% 2 = 0 THEN 'proxy_connected' ELSE 'proxy_disconnected' END,
    CASE WHEN i <= 20 THEN 'rare' WHEN i %% 100 < 3 THEN 'user-' || i %% 7 ELSE 'xds' END,
    CASE WHEN i %% 100 < 3 THEN jsonb '{"revision": 1, "changed": [{"op": "updated", "type": "cluster", "name": "web"}]}'
        ELSE jsonb '{"proxy": "proxy-1", "node": "node-0", "protocol": "delta", "build": "envoy/1.40.0"}' END,
    CASE WHEN i <= 20 OR i %% 100 < 3 THEN '192.0.2.1' ELSE '' END, '', ''
FROM generate_series(%[4]d, %[5]d) i;
ALTER TABLE fleet_events ATTACH PARTITION %[1]s FOR VALUES FROM ('%[2]s') TO ('%[3]s');
SELECT archive_make_partition(t, '%[2]s') FROM unnest('{proxy_rejections,revision_convergence,refusals}'::text[]) t`

// seedReports fills the tables of the reports from the seeded events.
const seedReports = `
INSERT INTO fleet_revisions (cluster, epoch, seq, log_index, at, tenant, fleet, revision, by, message, rollback_of, changes)
SELECT cluster, epoch, seq, seq, at, tenant, fleet, seq, by, '', 0, 1
FROM fleet_events WHERE epoch = 'seed' AND kind = 'revision_created';
INSERT INTO revision_convergence (cluster, epoch, tenant, fleet, at, revision, node, expected, synced, rejected, departed,
    within_ms, streams, slowest, waiting)
SELECT cluster, epoch, tenant, fleet, at, revision, 'node-' || n, 70, 70, 0, 0, '{12,25,51}', '{40,20,10}', '[]', '{}'
FROM fleet_revisions, generate_series(0, 2) n WHERE epoch = 'seed';
INSERT INTO proxy_rejections (cluster, epoch, seq, at, tenant, fleet, proxy, revision, type, detail_id, detail)
SELECT cluster, epoch, seq, at, tenant, fleet, 'proxy-' || seq % 9973, seq, 'listener', seq % 7, 'error ' || seq % 7
FROM fleet_events WHERE epoch = 'seed' AND kind = 'proxy_rejected';
INSERT INTO archive_digests (cluster, epoch, seq, at, first_at)
SELECT cluster, epoch, max(seq), max(at), min(at) FROM fleet_events WHERE epoch = 'seed' GROUP BY 1, 2;
INSERT INTO fleet_days (cluster, epoch, tenant, day, fleet, build, connected_us, disconnected_us)
SELECT cluster, epoch, 'default', day, 'fleet-' || f, 'envoy/1.40.0', 199 * 86400000000, 86400000000
FROM archive_digests, generate_series(first_at, at, interval '1 day') day, generate_series(0, 49) f WHERE epoch = 'seed'`

// seedLineage makes the seeded epoch the parent of the node's. In the node's own epoch, events that
// it does not know would look like a reverted disk.
const seedLineage = `
UPDATE archive_epochs SET parent_epoch = 'seed', parent_seq = d.seq, first_seq = d.seq + 1
FROM archive_digests d WHERE d.epoch = 'seed';
INSERT INTO archive_epochs (cluster, epoch, first_seq) SELECT cluster, epoch, 1 FROM archive_digests WHERE epoch = 'seed';
INSERT INTO archive_cursor (cluster, epoch, seq, term, node)
SELECT cluster, epoch, seq, 1, 'seed' FROM archive_digests WHERE epoch = 'seed'`

// seedArchive adds a year of events to the archive of a running node. The year ends with a month.
func seedArchive(ctx context.Context, url string, events int, end time.Time) (err error) {
	db, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close(ctx)) }()
	err = poll(ctx, func() (string, error) {
		if err := db.QueryRow(ctx, "SELECT FROM archive_digests").Scan(); err != nil {
			return fmt.Sprintf("the node has archived nothing: %v", err), nil
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	statements := []string{"SET synchronous_commit = off; SET maintenance_work_mem = '256MB'; SET jit = off; SET TimeZone = UTC"}
	for month := range seededMonths {
		from := end.AddDate(0, month-seededMonths, 0)
		statements = append(statements, fmt.Sprintf(seedMonth, "fleet_events_"+from.Format("2006_01"),
			from.Format(time.RFC3339), from.AddDate(0, 1, 0).Format(time.RFC3339),
			events*month/seededMonths+1, events*(month+1)/seededMonths))
	}
	// The last two would otherwise run in the background during the measurement.
	for _, sql := range append(statements, seedReports, seedLineage, "VACUUM ANALYZE", "CHECKPOINT") {
		if _, err := db.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}
