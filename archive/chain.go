package archive

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
)

// link is a stored revision of a fleet, from its event or from a base (base.go).
type link struct {
	timeline
	// seq is the revision's event, or the position of its base.
	seq             uint64
	revision, index uint64
	// copyID names the revision's resources in a base. It is empty for an event.
	copyID string
	// fleetCreated is the log index of the fleet's creation. Only a base has it.
	fleetCreated uint64
	// whole is true if the link has all resources, and false if it has only the changes to the
	// previous revision.
	whole bool
	// laterGaps is the number of gaps after the link.
	laterGaps int
}

func (l link) inBase() bool { return l.copyID != "" }

const (
	eventLinks = `SELECT seq, revision, log_index, '' AS copy_id, 0::bigint, revision = 1 FROM fleet_revisions
		WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND fleet = $4 AND revision <= $5 AND seq BETWEEN $6 AND $7`
	baseLinks = `SELECT as_of_seq, revision, log_index, copy_id, fleet_created_index, whole FROM fleet_base_revisions
		WHERE cluster = $1 AND epoch = $2 AND tenant = $3 AND fleet = $4 AND revision <= $5 AND as_of_seq BETWEEN $6 AND $7`
	// A base is newer than the event at its position.
	linkOrder = ` ORDER BY seq DESC, revision DESC, copy_id DESC`
)

// linksQuery returns the query for a span's links, newest first. Rollbacks must keep working during an
// upgrade, when the leader or a read replica may lack the migration for bases, or the user a grant.
func (p *past) linksQuery(ctx context.Context) (string, error) {
	var readable bool
	err := p.tx.QueryRow(ctx, `SELECT has_table_privilege(to_regclass('fleet_base_revisions'), 'SELECT') IS TRUE`).Scan(&readable)
	if err != nil {
		return "", err
	}
	if !readable {
		return eventLinks + linkOrder, nil
	}
	return eventLinks + " UNION ALL " + baseLinks + linkOrder, nil
}

// links returns the links from which the revisions up to n can be built, newest first.
func (p *past) links(ctx context.Context, n uint64) ([]link, error) {
	spans, err := p.ancestry(ctx)
	if err != nil {
		return nil, err
	}
	query, err := p.linksQuery(ctx)
	if err != nil {
		return nil, err
	}
	var links []link
	laterGaps := 0
	for _, sp := range spans {
		gapEnds, err := p.gapEnds(ctx, sp)
		if err != nil {
			return nil, err
		}
		rows, err := p.tx.Query(ctx, query, sp.clusterID, sp.epoch, p.tenant, p.fleet, int64(n), int64(sp.first), int64(sp.through))
		if err != nil {
			return nil, err
		}
		l := link{timeline: sp.timeline}
		_, err = pgx.ForEachRow(rows, []any{&l.seq, &l.revision, &l.index, &l.copyID, &l.fleetCreated, &l.whole}, func() error {
			earlier, _ := slices.BinarySearch(gapEnds, l.seq+1)
			l.laterGaps = laterGaps + len(gapEnds) - earlier
			links = append(links, l)
			return nil
		})
		if err != nil {
			return nil, err
		}
		laterGaps += len(gapEnds)
	}
	return links, nil
}

// gapEnds returns the last sequence of each gap that overlaps a span, in ascending order.
func (p *past) gapEnds(ctx context.Context, sp span) ([]uint64, error) {
	rows, err := p.tx.Query(ctx, `SELECT to_seq FROM archive_gaps
		WHERE cluster = $1 AND epoch = $2 AND to_seq >= $3 AND from_seq <= $4 ORDER BY to_seq`,
		sp.clusterID, sp.epoch, int64(sp.first), int64(sp.through))
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[uint64])
}

// chain returns the links that led to a revision, newest first: the newest revision n, the newest n-1
// before it, and so on down to a whole one. A chain never crosses a gap, even if no number is missing,
// because the fleet may have been replaced during the gap.
func (p *past) chain(links []link, n uint64) ([]link, error) {
	var chain []link
	for _, l := range links {
		if l.revision != n-uint64(len(chain)) {
			continue
		}
		chain = append(chain, l)
		if l.laterGaps != chain[0].laterGaps {
			break
		}
		if !l.whole {
			continue
		}
		if p.replaced(l, n) {
			break
		}
		return chain, nil
	}
	if len(chain) == 0 {
		return nil, fsm.Refusal(fsm.CodeRevisionNotFound,
			"revision %d of fleet %q was not found in memory or in the archive", n, p.fleet)
	}
	return nil, fsm.Refusal(fsm.CodeRevisionNotFound,
		"the archive is missing some of the changes that led to revision %d of fleet %q", n, p.fleet)
}

// replaced reports whether the chain that starts with a whole link belongs to a deleted fleet, while
// the current fleet's revision n was lost in a gap. Later links prove nothing, because log indexes
// start again when a backup is restored into a new cluster.
func (p *past) replaced(first link, n uint64) bool {
	f, _ := p.st.Fleet(p.tenant, p.fleet)
	if first.laterGaps == 0 || n > f.GetRevision() {
		return false
	}
	if first.inBase() {
		return first.fleetCreated != f.GetCreatedIndex()
	}
	return first.index < f.GetCreatedIndex()
}
