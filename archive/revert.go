package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/archive/internal/readpool"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/divergence"
)

// aheadError ends a claim's transaction when the database is ahead of this node. The reason is then
// resolved outside of the transaction: a deposed leader must not keep the cursor locked while it
// waits for a quorum.
type aheadError struct{ cursor divergence.Cursor }

func (*aheadError) Error() string { return "the archive is ahead of this node" }

// refuseIfAhead returns an *aheadError unless the state continues the stored events. The
// transaction must have locked the cursor.
func (s *session) refuseIfAhead(ctx context.Context, tx pgx.Tx, st *fsm.State) error {
	cursor, err := s.cursorOf(ctx, tx)
	if err != nil {
		return err
	}
	ahead, err := s.writer(tx).Ahead(ctx, st, cursor)
	if err != nil || !ahead {
		return err
	}
	return &aheadError{cursor}
}

// resolve starts a new epoch if the database is ahead because the nodes' data was reverted. It
// always returns an error, because this session cannot continue in any case.
func (s *session) resolve(ctx context.Context, cursor divergence.Cursor) error {
	revert, err := s.writer(s.conn).Resolve(ctx, s.cluster, cursor)
	if errors.Is(err, divergence.ErrUnconfirmed) {
		return fmt.Errorf("%w: %w", errSuperseded, err)
	}
	if err != nil {
		return err
	}
	s.log.Error("archive: the nodes' data was reverted to an earlier copy, or a clone uses this database; "+
		"started a new epoch. If there is a clone, disconnect it from the database, and do not repeat its changes. "+
		"Otherwise, repeat the lost changes that are still needed, especially revocations",
		"epoch", revert.NewEpoch, "parent_epoch", revert.Epoch, "after_seq", revert.SharedSeq, "lost_events", revert.LostEvents)
	return errSuperseded
}

func (s *session) writer(q querier) divergence.Writer {
	return divergence.Writer{Epoch: s.epoch, Term: s.term, Marks: s.marks(q)}
}

// cursorOf reads a timeline's cursor without locking it.
func (t timeline) cursorOf(ctx context.Context, q querier) (divergence.Cursor, error) {
	var c divergence.Cursor
	err := q.QueryRow(ctx, `SELECT first_seq - 1, seq, term FROM archive_cursor JOIN archive_epochs USING (cluster, epoch)
		WHERE cluster = $1 AND epoch = $2`, t.clusterID, t.epoch).Scan(&c.Start, &c.Seq, &c.Term)
	return c, err
}

// selectMarks selects the marks of events, and one for the end of each gap. A gap of a single event
// is left out, because the quarantine records those too (setAside).
const selectMarks = `
SELECT seq, log_index, at, kind, coalesce(request_id, ''),
	CASE WHEN coalesce(request_id, '') = '' AND jsonb_typeof(data) = 'object' THEN (
		SELECT coalesce(jsonb_object_agg(key, value #>> '{}'), '{}') FROM jsonb_each(data)
		WHERE jsonb_typeof(value) IN ('string', 'number') AND value #>> '{}' ~ '^[!-~]*$'
	) || jsonb_build_object('tenant', tenant, 'fleet', fleet) END
FROM fleet_events
WHERE cluster = $1 AND epoch = $2 AND seq BETWEEN $3 AND $4
UNION ALL
SELECT to_seq, 0, noticed_at, '', '', NULL FROM archive_gaps
WHERE cluster = $1 AND epoch = $2 AND to_seq BETWEEN $3 AND $4 AND from_seq < to_seq`

// marks returns a reader of the timeline's stored events.
func (t timeline) marks(q querier) divergence.Marks {
	return func(ctx context.Context, first, last uint64) ([]divergence.Mark, error) {
		rows, err := q.Query(ctx, selectMarks, t.clusterID, t.epoch, int64(first), int64(last))
		if err != nil {
			return nil, err
		}
		return collectMarks(rows)
	}
}

func collectMarks(rows pgx.Rows) ([]divergence.Mark, error) {
	marks, err := pgx.CollectRows(rows, pgx.RowToStructByPos[divergence.Mark])
	for i := range marks {
		// An ID that clean has changed cannot be compared. The query cannot test for that,
		// because not every encoding has U+FFFD.
		if strings.Contains(marks[i].RequestID, "\uFFFD") {
			marks[i].RequestID = ""
		}
	}
	return marks, err
}

// queueMarks adds the marks that a comparison with a state normally needs to a batch. Once the batch has
// been sent, the returned reader queries only for other marks.
func (t timeline) queueMarks(b *readpool.Batch, st *fsm.State, q querier) divergence.Marks {
	from, through := divergence.UsualRange(st)
	if !st.Archive().GetEnabled() || from > through {
		return t.marks(q)
	}
	var queued []divergence.Mark
	b.Query(selectMarks, []any{t.clusterID, t.epoch, int64(from), int64(through)}, func(rows pgx.Rows) (err error) {
		queued, err = collectMarks(rows)
		return err
	})
	return func(ctx context.Context, first, last uint64) ([]divergence.Mark, error) {
		if first < from || last > through {
			return t.marks(q)(ctx, first, last)
		}
		return slices.DeleteFunc(slices.Clone(queued), func(m divergence.Mark) bool { return m.Seq < first || m.Seq > last }), nil
	}
}

// presentLineage returns the spans of a state's history, newest first.
func presentLineage(ctx context.Context, q querier, st *fsm.State) ([]span, error) {
	here := timeline{st.Identity().GetClusterId(), st.Identity().GetEpoch()}
	spans, err := readLineage(ctx, q, here, maxSeq)
	if err != nil {
		return nil, err
	}
	return spans, dropReverted(ctx, spans, st, here.marks(q))
}

// dropReverted shortens the newest span. Between a revert and the new epoch, the stored events of the
// state's own epoch count only as far as the state shares them.
func dropReverted(ctx context.Context, spans []span, st *fsm.State, marks divergence.Marks) error {
	if len(spans) == 0 || !st.Archive().GetEnabled() {
		return nil // no writer acknowledges events or starts an epoch
	}
	own := &spans[0]
	found, err := divergence.Compare(ctx, st, divergence.Cursor{Start: own.first - 1, Seq: own.through}, marks)
	if found.Diverged {
		own.through = found.Shared
	}
	return err
}

// noticeFor is how long the status reports a revert. The event state_reverted is permanent.
const noticeFor = 7 * 24 * time.Hour

// revertNotice describes the revert that started the state's epoch, or is empty if there was no
// recent one.
func revertNotice(st *fsm.State, now time.Time) string {
	id := st.Identity()
	revert := id.GetRevert()
	if revert == nil || now.Sub(timeOf(revert.At)) > noticeFor {
		return ""
	}
	return fmt.Sprintf("the nodes' data was reverted to an earlier copy, or a clone uses this database, "+
		"so a new epoch started at %s "+
		"(lost events: %d; the table fleet_events keeps them in epoch %s, after seq %d)",
		timeOf(revert.At).Format(time.RFC3339), revert.LostEvents, id.GetParentEpoch(), id.GetParentSeq())
}
