package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/divergence"
)

// inTx runs f in a transaction and commits it unless f fails.
func (s *session) inTx(ctx context.Context, f func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, s.conn, pgx.TxOptions{BeginQuery: begin}, f)
}

// claim makes this node's term the one that may move the cursor, and reads the cursor.
// If another writer keeps the cursor locked for long, claim ends it: it is of an older
// term, or a connection that this node has lost.
func (s *session) claim(ctx context.Context, st *fsm.State) error {
	if err := s.beforeStep(stepClaim); err != nil {
		return err
	}
	err := s.tryClaim(ctx, st)
	if isLockTimeout(err) {
		if err := s.endCursorHolder(ctx); err != nil {
			return err
		}
		err = s.tryClaim(ctx, st)
	}
	if ahead, ok := errors.AsType[*aheadError](err); ok {
		return s.resolve(ctx, ahead.cursor)
	}
	if err != nil {
		return fmt.Errorf("claim the archive cursor: %w", err)
	}
	s.checked = time.Now()
	return nil
}

// endCursorHolder ends the writer that locks the cursor, unless a later leader has
// claimed it.
func (s *session) endCursorHolder(ctx context.Context) error {
	cursor, err := s.cursorOf(ctx, s.conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil // the row is being made
	case err != nil:
		return fmt.Errorf("read the Raft term of the archive cursor: %w", err)
	case cursor.Term > s.term:
		return s.resolve(ctx, cursor)
	}
	return s.endHolder(ctx, "archive_cursor")
}

func (s *session) superseded(term int64) error {
	return fmt.Errorf("%w: that leader's Raft term is %d, and this node's term is %d", errSuperseded, term, s.term)
}

// tryClaim claims the cursor. The first claim of an epoch makes its rows.
func (s *session) tryClaim(ctx context.Context, st *fsm.State) error {
	return s.inTx(ctx, func(tx pgx.Tx) error {
		made, err := s.makeEpoch(ctx, tx, st)
		if err != nil {
			return err
		}
		if s.cursor, _, err = s.lockCursor(ctx, tx); err != nil {
			return err
		}
		if err := s.refuseIfAhead(ctx, tx, st); err != nil {
			return err
		}
		if made {
			if err := s.repeatRights(ctx, tx, st); err != nil {
				return err
			}
			if err := s.syncProxies(ctx, tx, st); err != nil {
				return err
			}
		}
		_, err = tx.Exec(ctx, `UPDATE archive_cursor SET term = $3, node = $4, updated_at = now()
			WHERE cluster = $1 AND epoch = $2`, s.clusterID, s.epoch, int64(s.term), s.cfg.Node)
		return err
	})
}

func (s *session) lockCursor(ctx context.Context, tx pgx.Tx) (uint64, int64, error) {
	var seq, term int64
	err := tx.QueryRow(ctx, `SELECT seq, term FROM archive_cursor
		WHERE cluster = $1 AND epoch = $2 FOR UPDATE`, s.clusterID, s.epoch).Scan(&seq, &term)
	return uint64(seq), term, err
}

// makeEpoch inserts the rows of a new epoch and reports whether it did.
func (s *session) makeEpoch(ctx context.Context, tx pgx.Tx, st *fsm.State) (bool, error) {
	start, err := s.branch(ctx, tx, st)
	if err != nil {
		return false, err
	}
	id := st.Identity()
	tag, err := tx.Exec(ctx, `INSERT INTO archive_epochs
		(cluster, epoch, parent_cluster, parent_epoch, parent_seq, first_seq)
		VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING`,
		s.clusterID, s.epoch, id.GetParentClusterId(), id.GetParentEpoch(), int64(id.GetParentSeq()), int64(start+1))
	if err != nil || tag.RowsAffected() == 0 {
		return false, err
	}
	s.log.Info("archive: starting a new epoch", "epoch", s.epoch, "parent_epoch", id.GetParentEpoch(), "after_seq", start)
	_, err = tx.Exec(ctx, `INSERT INTO archive_cursor (cluster, epoch, seq, term, node)
		VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING`,
		s.clusterID, s.epoch, int64(start), int64(s.term), s.cfg.Node)
	return true, err
}

// branch returns the sequence after which an epoch's own events begin: 0 for a first
// epoch; otherwise see divergence.Branch. Readers use the parent's rows only up to there. So a
// parent that lives on, or that is archived late, adds nothing to this history.
func (s *session) branch(ctx context.Context, tx pgx.Tx, st *fsm.State) (uint64, error) {
	id := st.Identity()
	if id.GetParentEpoch() == "" {
		return 0, nil
	}
	parent := timeline{id.GetParentClusterId(), id.GetParentEpoch()}
	if parent.clusterID == "" {
		parent.clusterID = s.clusterID
	}
	cursor, err := parent.cursorOf(ctx, tx)
	if errors.Is(err, pgx.ErrNoRows) {
		// The parent has another archive, or none. Its only events here are those
		// that the state still holds.
		return min(id.GetParentSeq(), st.FirstSeq()-1), nil
	}
	if err != nil {
		return 0, err
	}
	return divergence.Branch(ctx, st, cursor, parent.marks(tx))
}

// check reads the cursor from time to time, also to notice that the database has gone. A
// lower cursor means that Postgres has lost its last transactions, for example because a
// standby without them was promoted. The writer goes on from there, with the events that the
// replay window has kept.
func (s *session) check(ctx context.Context) error {
	if time.Since(s.checked) < s.cfg.CheckEvery {
		return nil
	}
	return s.reread(ctx)
}

func (s *session) reread(ctx context.Context) error {
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		seq, term, err := s.lockCursor(ctx, tx)
		if err != nil {
			return err
		}
		if term != int64(s.term) {
			return s.superseded(term)
		}
		if seq > s.cursor {
			// The next claim compares the events that this session has not written.
			return fmt.Errorf("it has moved from event %d to event %d without this writer", s.cursor, seq)
		}
		if seq != s.cursor {
			s.log.Warn("archive: the cursor changed in the database; resuming from its new position", "was", s.cursor, "is", seq)
			s.bases.planned = false // bases may be lost too
		}
		s.cursor, s.checked = seq, time.Now()
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the archive cursor: %w", err)
	}
	return nil
}
