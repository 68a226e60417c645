package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// batch holds the events that one transaction stores: those after from, up to and including to. If
// gapTo is not 0, the events up to and including gapTo are missing.
type batch struct {
	st       *fsm.State
	from, to uint64
	gapTo    uint64
	events   []*fsmpb.Event
	// full is true if the batch reached a size limit, so more events are pending.
	full bool
}

func (b *batch) empty() bool { return b.to == b.from }

// collect returns the next events from the outbox. Their sequence numbers are contiguous; any
// events missing before the first one form the gap.
func (s *session) collect(st *fsm.State) *batch {
	b := &batch{st: st, from: s.cursor, to: s.cursor}
	size := 0
	for ev := range st.Events(s.cursor) {
		if len(b.events) == 0 && ev.Seq > b.to+1 {
			b.gapTo, b.to = ev.Seq-1, ev.Seq-1
		}
		if ev.Seq != b.to+1 || len(b.events) >= s.cfg.BatchEvents || size >= s.cfg.BatchBytes {
			b.full = true
			return b
		}
		b.events = append(b.events, ev)
		b.to = ev.Seq
		size += fsm.EventSize(ev)
	}
	if len(b.events) == 0 && st.Seq() > b.to {
		b.gapTo, b.to = st.Seq(), st.Seq()
	}
	return b
}

// store writes a batch. If Postgres rejects it, store bisects the batch until it has isolated the
// offending events (see storeAlone). Each part is a separate transaction that advances the cursor,
// so earlier parts stay stored if a later one fails. With savepoints, a timeout would roll back all
// parts.
func (s *session) store(ctx context.Context, b *batch) error {
	err := s.write(ctx, b, s.copyBatch)
	switch {
	case refused(err) == nil, len(b.events) == 0:
		return err
	case len(b.events) == 1 && b.gapTo == 0:
		return s.storeAlone(ctx, b, err)
	}
	first, second := b.halves()
	if err := s.store(ctx, first); err != nil {
		return err
	}
	return s.store(ctx, second)
}

// halves splits a batch with more than one event, or with a gap and an event.
func (b *batch) halves() (first, second *batch) {
	n := len(b.events) / 2
	first = &batch{st: b.st, from: b.from, to: b.gapTo, gapTo: b.gapTo, events: b.events[:n]}
	if n > 0 {
		first.to = b.events[n-1].Seq
	}
	return first, &batch{st: b.st, from: first.to, to: b.to, events: b.events[n:]}
}

// write atomically stores a batch's rows and advances the cursor. After an error, only the cursor
// in Postgres shows whether the transaction committed.
func (s *session) write(ctx context.Context, b *batch, rows func(context.Context, pgx.Tx, *batch) error) error {
	started := time.Now()
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		if err := s.beforeStep(stepCursor); err != nil {
			return err
		}
		if err := s.moveCursor(ctx, tx, b); err != nil {
			return err
		}
		if err := s.beforeStep(stepRows); err != nil {
			return err
		}
		if err := rows(ctx, tx, b); err != nil {
			return err
		}
		return s.beforeStep(stepCommit)
	})
	if err != nil {
		return fmt.Errorf("store events %d to %d: %w", b.from+1, b.to, err)
	}
	s.cursor, s.checked = b.to, time.Now()
	s.metrics.batches.Inc()
	s.metrics.events.Add(float64(len(b.events)))
	s.metrics.seconds.Observe(time.Since(started).Seconds())
	return nil
}

// moveCursor is the compare-and-set that ensures each event is stored once: only the writer with
// the newest term can advance the cursor, and only from the position that it expects. A unique
// index cannot do this, because on a partitioned table it must include the partition key. The term
// also prevents an earlier leader from writing proxies and gaps from a stale state.
func (s *session) moveCursor(ctx context.Context, tx pgx.Tx, b *batch) error {
	tag, err := tx.Exec(ctx, `UPDATE archive_cursor SET seq = $5, node = $6, updated_at = now()
		WHERE cluster = $1 AND epoch = $2 AND seq = $3 AND term = $4`,
		s.clusterID, s.epoch, int64(b.from), int64(s.term), int64(b.to), s.cfg.Node)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 1 {
		return nil
	}
	seq, term, err := s.lockCursor(ctx, tx)
	if err != nil {
		return err
	}
	if term != int64(s.term) {
		return s.superseded(term)
	}
	return fmt.Errorf("the archive cursor is at event %d, but event %d was expected", seq, b.from)
}

func (s *session) copyBatch(ctx context.Context, tx pgx.Tx, b *batch) error {
	if b.gapTo != 0 {
		if err := s.noteGap(ctx, tx, b.from+1, b.gapTo); err != nil {
			return err
		}
	}
	if err := copyRows(ctx, tx, s.rows(b.events)); err != nil {
		return err
	}
	if b.gapTo != 0 {
		return s.syncProxies(ctx, tx, b.st)
	}
	return s.putProxies(ctx, tx, b)
}

func copyRows(ctx context.Context, tx pgx.Tx, r *rowSet) error {
	for _, t := range []struct {
		name    string
		columns []string
		rows    []row
	}{
		{"fleet_events", eventColumns, r.events},
		{"fleet_revisions", revisionColumns, r.revisions},
		{"fleet_revision_resources", resourceColumns, r.resources},
		{"endpoint_changes", endpointColumns, r.endpoints},
	} {
		if len(t.rows) == 0 {
			continue
		}
		if _, err := tx.CopyFrom(ctx, pgx.Identifier{t.name}, t.columns, copying(t.rows)); err != nil {
			return fmt.Errorf("copy to %s: %w", t.name, err)
		}
	}
	return nil
}

func copying(rows []row) pgx.CopyFromSource {
	return pgx.CopyFromSlice(len(rows), func(i int) ([]any, error) { return rows[i](), nil })
}

// noteGap records events that the outbox no longer has.
func (s *session) noteGap(ctx context.Context, tx pgx.Tx, from, to uint64) error {
	s.log.Error("archive: the outbox dropped events before they were stored", "from_seq", from, "to_seq", to, "epoch", s.epoch)
	s.metrics.gaps.Add(float64(to - from + 1))
	s.bases.planned = false
	_, err := tx.Exec(ctx, `INSERT INTO archive_gaps (cluster, epoch, from_seq, to_seq, node)
		VALUES ($1, $2, $3, $4, $5)`, s.clusterID, s.epoch, int64(from), int64(to), s.cfg.Node)
	return err
}
