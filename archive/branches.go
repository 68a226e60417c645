package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// storedEpoch is a node in the tree of the archive's epochs.
type storedEpoch struct {
	timeline
	parent timeline
	// parentSeq is the event at which the epoch left its parent. inherited is lower if the parent had
	// not stored all events up to there.
	parentSeq, inherited uint64
	// created and updated are by the database's clock. No event was stored after updated.
	created, updated time.Time
	// lastSeq and lastAt belong to the last stored event. lastSeq is 0 if there is none.
	lastSeq uint64
	lastAt  time.Time
}

// startsTrial reports whether "recover --trial" created the epoch, which then has its cluster's ID.
// Unlike the epoch's first event, that mark is lost neither in a gap nor by retention.
func (e storedEpoch) startsTrial() bool { return e.epoch == e.clusterID }

// epochTree has all epochs in the archive, oldest first.
type epochTree []storedEpoch

const selectEpochs = `
SELECT e.cluster, e.epoch, coalesce(nullif(e.parent_cluster, ''), e.cluster), e.parent_epoch, e.parent_seq,
    e.first_seq - 1, e.created_at, coalesce(c.updated_at, now()), coalesce(newest.seq, 0), coalesce(newest.at, now())
FROM archive_epochs e LEFT JOIN archive_cursor c USING (cluster, epoch)
LEFT JOIN LATERAL (
    SELECT seq, at FROM fleet_events WHERE cluster = e.cluster AND epoch = e.epoch ORDER BY seq DESC LIMIT 1
) newest ON true
ORDER BY e.created_at`

func readEpochTree(ctx context.Context, q querier) (epochTree, error) {
	rows, err := q.Query(ctx, selectEpochs)
	if err != nil {
		return nil, fmt.Errorf("read the epochs: %w", err)
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (storedEpoch, error) {
		var e storedEpoch
		err := row.Scan(&e.clusterID, &e.epoch, &e.parent.clusterID, &e.parent.epoch, &e.parentSeq,
			&e.inherited, &e.created, &e.updated, &e.lastSeq, &e.lastAt)
		return e, err
	})
}

func (t epochTree) find(id timeline) (storedEpoch, bool) {
	i := slices.IndexFunc(t, func(e storedEpoch) bool { return e.timeline == id })
	if i < 0 {
		return storedEpoch{}, false
	}
	return t[i], true
}

// eventID identifies an event in the archive.
type eventID struct {
	timeline
	seq uint64
}

// leadsTo reports whether the history that ends at one event includes another.
func (t epochTree) leadsTo(ancestor, end eventID) bool {
	for range t {
		if end.timeline == ancestor.timeline {
			return ancestor.seq <= end.seq
		}
		e, ok := t.find(end.timeline)
		if !ok {
			break
		}
		end = eventID{e.parent, min(end.seq, e.inherited)}
	}
	return false
}

// hasLaterRival reports whether another branch with the same cluster ID archived an event after the
// given one. Either branch may then be production, and the other one a clone.
func (t epochTree) hasLaterRival(event eventID, at time.Time) bool {
	own, _ := t.find(event.timeline)
	return slices.ContainsFunc(t, func(e storedEpoch) bool {
		if e.clusterID != event.clusterID || e.lastSeq == 0 {
			return false
		}
		last := eventID{e.timeline, e.lastSeq}
		if t.leadsTo(event, last) || t.leadsTo(last, event) {
			return false
		}
		// This holds even if the event's own time is from a clock that was ahead.
		outlived := e.lastAt.After(own.updated) && e.updated.After(own.updated)
		return outlived || !e.lastAt.Before(at)
	})
}

// epochTail is the part of an epoch that a backup lacks.
type epochTail struct {
	timeline
	after uint64
	// abandoned is true for an epoch that is older than the backup's. Its tail was lost before the
	// backup was taken, or belongs to a clone.
	abandoned bool
}

// tailsAfter returns the tails of all epochs of a backup's cluster, oldest first, and then those of
// the clusters that descend from the backup, except trials.
func (t epochTree) tailsAfter(backup eventID) []epochTail {
	tails := t.tailsOfCluster(backup)
	included := map[string]bool{backup.clusterID: true}
	// The backup's own epoch may be in another database.
	parents := append([]epochTail{{timeline: backup.timeline, after: backup.seq}}, tails...)
	for len(parents) > 0 {
		parent := parents[0]
		parents = parents[1:]
		for _, e := range t {
			descends := e.parent == parent.timeline && e.parentSeq >= parent.after
			if !descends || included[e.clusterID] || e.startsTrial() {
				continue
			}
			included[e.clusterID] = true
			more := t.tailsOfCluster(eventID{e.timeline, parent.after})
			tails = append(tails, more...)
			parents = append(parents, more...)
		}
	}
	return tails
}

// tailsOfCluster returns the tails after an event in all epochs of the event's cluster.
func (t epochTree) tailsOfCluster(from eventID) []epochTail {
	own, known := t.find(from.timeline)
	var tails []epochTail
	for _, e := range t {
		if e.clusterID != from.clusterID {
			continue
		}
		tail := epochTail{timeline: e.timeline, after: from.seq, abandoned: e.created.Before(own.created)}
		if known && e.created.After(own.created) {
			// An epoch that forked before the event, as after a reverted disk, has reused the numbers.
			tail.after = min(from.seq, e.parentSeq)
		}
		tails = append(tails, tail)
	}
	return tails
}
