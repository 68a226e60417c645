package archive

import (
	"context"
	"errors"
	"fmt"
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

// info describes the revision that a change made.
func (p *past) info(ctx context.Context, l link) (*fsmpb.Revision, error) {
	if l.copyID != "" {
		return p.copiedInfo(ctx, l)
	}
	info := &fsmpb.Revision{Tenant: p.tenant, Fleet: p.fleet}
	var revision, index, rollbackOf, revertOf int64
	var at time.Time
	// Only the event says which revision was reverted, so that is lost when the event expires.
	err := p.tx.QueryRow(ctx, `SELECT revision, log_index, at, by, message, rollback_of,
		coalesce((SELECT (e.data->>'revert_of')::bigint FROM fleet_events e
			WHERE e.cluster = $1 AND e.epoch = $2 AND e.seq = $3 AND e.at = r.at LIMIT 1), 0)
		FROM fleet_revisions r
		WHERE cluster = $1 AND epoch = $2 AND seq = $3`, l.clusterID, l.epoch, int64(l.seq)).
		Scan(&revision, &index, &at, &info.By, &info.Message, &rollbackOf, &revertOf)
	if err != nil {
		return nil, err
	}
	info.Revision, info.Index, info.RollbackOf, info.At = uint64(revision), uint64(index), uint64(rollbackOf), at.UnixNano()
	info.RevertOf = uint64(revertOf)
	rows, err := p.tx.Query(ctx, `SELECT op, type, name, version FROM fleet_revision_resources
		WHERE cluster = $1 AND epoch = $2 AND seq = $3 ORDER BY type COLLATE "C", name COLLATE "C"`, l.clusterID, l.epoch, int64(l.seq))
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

// resources returns the resources after a chain of changes.
func (p *past) resources(ctx context.Context, chain []link) ([]*fsmpb.Resource, error) {
	clusters, epochs, seqs := make([]string, len(chain)), make([]string, len(chain)), make([]int64, len(chain))
	for i, l := range chain {
		clusters[i], epochs[i], seqs[i] = l.clusterID, l.epoch, int64(l.seq)
		if l.copyID != "" {
			epochs[i] = p.resourceKey(l.epoch, l.copyID)
			seqs[i] = int64(l.revision)
		}
	}
	rows, err := p.tx.Query(ctx, pastResources, clusters, epochs, seqs)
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
