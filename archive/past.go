package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	// maxPastBytes bounds the content of a past revision.
	maxPastBytes = 256 << 20
	// maxRestores bounds how many restores the search for a revision follows.
	maxRestores = 1000
)

// Revision returns a past revision of a fleet with all its resources: the newest one with
// the number. It is built from the changes that led to it since the fleet's first revision or a
// base. If one of them is missing, it is refused.
func (a *Archive) Revision(ctx context.Context, tenant, fleet string, n uint64) (*fsm.Revision, error) {
	var out *fsm.Revision
	err := a.read(ctx, tenant, func(ctx context.Context, r *reading) error {
		p := &past{reading: r, fleetKey: fleetKey{tenant, fleet}}
		links, err := p.links(ctx, n)
		if err != nil {
			return err
		}
		chain, err := p.chain(links, n)
		if err != nil {
			return err
		}
		info, err := p.info(ctx, chain[0])
		if err != nil {
			return err
		}
		resources, err := p.resources(ctx, chain)
		if err != nil {
			return err
		}
		out = fsm.NewRevision(info, resources)
		return nil
	})
	return out, err
}

// past builds a revision.
type past struct {
	*reading
	fleetKey
}

// ancestry returns the spans that led to the present content, newest first. After a restore
// these are the spans of the backup, not the events before the restore.
func (p *past) ancestry(ctx context.Context) ([]span, error) {
	var out []span
	spans := p.spans
	for range maxRestores {
		restored := false
		for _, sp := range spans {
			var seq, fromSeq int64
			var from timeline
			err := p.tx.QueryRow(ctx, `SELECT seq, coalesce(data->'from'->>'cluster_id', ''), coalesce(data->'from'->>'epoch', ''),
				coalesce((data->>'from_seq')::bigint, 0)
				FROM fleet_events WHERE cluster = $1 AND epoch = $2 AND tenant = '' AND seq BETWEEN $3 AND $4 AND kind = 'state_restored'
				ORDER BY seq DESC LIMIT 1`, sp.clusterID, sp.epoch, int64(sp.first), int64(sp.through)).
				Scan(&seq, &from.clusterID, &from.epoch, &fromSeq)
			if errors.Is(err, pgx.ErrNoRows) {
				out = append(out, sp)
				continue
			}
			if err != nil {
				return nil, err
			}
			out = append(out, span{sp.timeline, uint64(seq), sp.through})
			if spans, err = readLineage(ctx, p.tx, from, uint64(fromSeq)); err != nil {
				return nil, err
			}
			dropBelow(spans, firstOf(p.st, p.tenant))
			restored = true
			break
		}
		if !restored {
			return out, nil
		}
	}
	return out, nil
}

const (
	// Only the event says which revision was reverted, so that is lost when the event expires.
	eventInfo = `SELECT at, by, message, rollback_of,
		coalesce((SELECT (e.data->>'revert_of')::bigint FROM fleet_events e
			WHERE e.cluster = $1 AND e.epoch = $2 AND e.seq = $3 AND e.at = r.at LIMIT 1), 0)
		FROM fleet_revisions r WHERE cluster = $1 AND epoch = $2 AND seq = $3`
	eventChanges = `SELECT op, type, name, version FROM fleet_revision_resources WHERE cluster = $1 AND epoch = $2 AND seq = $3`

	baseInfo = `SELECT at, by, message, rollback_of, revert_of FROM fleet_base_revisions
		WHERE cluster = $1 AND epoch = $2 AND as_of_seq = $3 AND tenant = $4 AND fleet = $5 AND revision = $6`
	baseChanges = `SELECT c.* FROM fleet_base_revisions, jsonb_to_recordset(changed) AS c (op text, type text, name text, version text)
		WHERE cluster = $1 AND epoch = $2 AND as_of_seq = $3 AND tenant = $4 AND fleet = $5 AND revision = $6`
)

// info describes a link's revision.
func (p *past) info(ctx context.Context, l link) (*fsmpb.Revision, error) {
	selectInfo, selectChanges := eventInfo, eventChanges
	key := []any{l.clusterID, l.epoch, int64(l.seq)}
	if l.inBase() {
		selectInfo, selectChanges = baseInfo, baseChanges
		key = append(key, p.tenant, p.fleet, int64(l.revision))
	}
	info := &fsmpb.Revision{Tenant: p.tenant, Fleet: p.fleet, Revision: l.revision, Index: l.index}
	var at time.Time
	err := p.tx.QueryRow(ctx, selectInfo, key...).Scan(&at, &info.By, &info.Message, &info.RollbackOf, &info.RevertOf)
	if err != nil {
		return nil, err
	}
	info.At = at.UnixNano()
	rows, err := p.tx.Query(ctx, selectChanges+` ORDER BY type COLLATE "C", name COLLATE "C"`, key...)
	if err != nil {
		return nil, err
	}
	info.Changed, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (*fsmpb.Change, error) {
		c := &fsmpb.Change{}
		var op string
		err := row.Scan(&op, &c.TypeUrl, &c.Name, &c.Version)
		c.Op = fsmpb.Change_Op(fsmpb.Change_Op_value[strings.ToUpper(op)])
		return c, err
	})
	return info, err
}

// A revision's rows have only what it changed. So the newest change of each name counts.
const pastResources = `
WITH chain AS (SELECT * FROM unnest($1::text[], $2::text[], $3::bigint[]) WITH ORDINALITY AS c (cluster, epoch, seq, place)),
newest AS (
    SELECT DISTINCT ON (r.type, r.name) c.*, r.type, r.name, r.op
    FROM chain c JOIN fleet_revision_resources r USING (cluster, epoch, seq) ORDER BY r.type, r.name, c.place)
SELECT type, name, r.version, r.body, r.aliases, coalesce(r.ttl_ms, 0)
FROM newest n JOIN fleet_revision_resources r USING (cluster, epoch, seq, type, name) WHERE n.op <> 'removed'`

// pastResourcesWithBase is pastResources for a chain that starts with a base.
const pastResourcesWithBase = `
WITH chain AS (
    SELECT * FROM unnest($1::text[], $2::text[], $3::bigint[], $4::text[]) WITH ORDINALITY AS c (cluster, epoch, seq, copy_id, place)),
changes AS (
    SELECT c.*, type, name, op FROM chain c JOIN fleet_revision_resources USING (cluster, epoch, seq) WHERE copy_id = ''
    UNION ALL
    SELECT c.*, type, name, op FROM chain c JOIN fleet_base_resources USING (cluster, epoch, copy_id)),
newest AS (SELECT DISTINCT ON (type, name) * FROM changes ORDER BY type, name, place)
SELECT type, name, version, body, aliases, coalesce(ttl_ms, 0)
FROM newest n JOIN fleet_revision_resources USING (cluster, epoch, seq, type, name) WHERE n.op <> 'removed' AND copy_id = ''
UNION ALL
SELECT type, name, version, body, aliases, ttl_ms
FROM newest n JOIN fleet_base_resources USING (cluster, epoch, copy_id, type, name) WHERE n.op <> 'removed'`

// resources returns the resources after a chain of changes.
func (p *past) resources(ctx context.Context, chain []link) ([]*fsmpb.Resource, error) {
	var clusters, epochs, copyIDs []string
	var seqs []int64
	for _, l := range chain {
		clusters = append(clusters, l.clusterID)
		epochs = append(epochs, l.epoch)
		seqs = append(seqs, int64(l.seq))
		copyIDs = append(copyIDs, l.copyID)
	}
	query, args := pastResources, []any{clusters, epochs, seqs}
	if slices.ContainsFunc(chain, link.inBase) {
		query, args = pastResourcesWithBase, append(args, copyIDs)
	}
	rows, err := p.tx.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	size := 0
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (*fsmpb.Resource, error) {
		res := &fsmpb.Resource{}
		err := row.Scan(&res.TypeUrl, &res.Name, &res.Version, &res.Body, &res.Aliases, &res.TtlMs)
		if err != nil {
			return nil, err
		}
		if size += len(res.Body); size > maxPastBytes {
			return nil, fsm.Refusal(fsm.CodeInvalid, "the revision is too large to load from the archive: the limit is %d bytes", maxPastBytes)
		}
		res.Hash = fsm.ResourceHash(res.Body, res.Aliases, res.TtlMs)
		index, _, _ := strings.Cut(res.Version, "-")
		if res.Index, err = strconv.ParseUint(index, 10, 64); err != nil {
			return nil, fmt.Errorf("version %q: %w", res.Version, err)
		}
		return res, nil
	})
}
