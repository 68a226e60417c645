package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/archive/postgres"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/migrations"
)

// errSuperseded ends a session when the node no longer leads in the session's term, or when
// a leader of a later term has claimed the cursor.
var errSuperseded = errors.New("another leader has taken over the archive")

// step names a point in the writer's work.
type step string

// The steps in order. Tests make the writer fail before each.
const (
	stepClaim  step = "claim"  // before the cursor is claimed
	stepCursor step = "cursor" // in the transaction, before the cursor moves
	stepRows   step = "rows"   // in the transaction, the cursor has moved
	stepCommit step = "commit" // all rows are sent
	stepAck    step = "ack"    // committed, not yet acknowledged
	stepDone   step = "done"   // acknowledged
	stepBase   step = "base"   // before each transaction of a base, if a fleet needs one
)

// timeline is an epoch of a cluster: within it, a seq names one event.
type timeline struct{ clusterID, epoch string }

// session writes on one connection, in one term.
type session struct {
	*Archive
	conn *pgx.Conn
	timeline
	term uint64
	// cursor is the last sequence stored, as Postgres last confirmed.
	cursor uint64
	// acked is the last sequence that this session has acknowledged.
	acked uint64
	// withoutJSON is set while an event is stored without its JSON.
	withoutJSON bool

	checked, maintained, counted, quarantineCounted, metricsLimited time.Time

	// All events up to digested are digested. After a failure the next attempt is at
	// digestAt. digestMonth is the last month that has partitions.
	digested    uint64
	digestAt    time.Time
	digestMonth month

	bases baseQueue
}

// begin opens a transaction with timeouts. They are part of the statement, so that they
// also hold behind a pooler. A writer that stops within a transaction loses its locks after
// 30 s. But while Postgres waits for the data of a COPY, no timeout applies, see endHolder.
// Plans are not cached, because one that was made for a small table would scan it after it has grown.
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL plan_cache_mode = force_custom_plan;
SET LOCAL lock_timeout = '5s';
SET LOCAL statement_timeout = '30s';
SET LOCAL idle_in_transaction_session_timeout = '30s'`

// program is the name of the archive's connections in Postgres. It must be the same on all nodes: a new
// leader ends a connection that locks the cursor only if it has this name (holders).
const program = "envoy-control-plane"

// maxMigration bounds the migrations, which may move many rows. If an index is not finished by then, the
// next attempt continues with the partition that this one had reached. The command migrate has no limit.
const maxMigration = 15 * time.Minute

// open connects, brings the schema up to date and claims the cursor for this
// node's term. It returns nil while the node does not lead or the cluster has no epoch.
// It configures the cluster first, so that events wait in the outbox from the start, even
// if the database cannot be reached.
func (a *Archive) open(ctx context.Context) (*session, error) {
	term, st := a.cluster.Term(), a.cluster.State()
	// Until a new leader has a term, its state may lack committed events.
	established := a.cluster.IsLeader() && term != 0
	if !established || st.Identity().GetEpoch() == "" {
		return nil, nil
	}
	configuring, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	_ = a.configure(configuring, st) // logged; writeOnce tries again
	conn, err := postgres.Connect(ctx, a.cfg.DatabaseURL, program)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	s := &session{
		Archive: a, conn: conn, term: term,
		timeline: timeline{st.Identity().GetClusterId(), st.Identity().GetEpoch()},
		bases:    baseQueue{rejected: map[fleetKey]*fsmpb.Revision{}, failed: map[fleetKey]error{}},
	}
	if err := s.start(ctx, st); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// Migrate brings the schema of a database up to date. On an archive that is in use, it leaves the
// indexes of the filters to the leader or to BuildIndexes.
func Migrate(ctx context.Context, url string) error {
	conn, err := postgres.Connect(ctx, url, program)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	n, err := migrations.Apply(ctx, conn)
	if err == nil && n > 0 {
		indexing, cancel := context.WithTimeout(ctx, emptyIndexTimeout)
		defer cancel()
		_ = indexEmptyArchive(indexing, conn) // the leader builds or reports the missing ones
	}
	return errors.Join(err, conn.Close(context.WithoutCancel(ctx)))
}

func (s *session) start(ctx context.Context, st *fsm.State) error {
	migrating, cancel := context.WithTimeout(ctx, maxMigration)
	defer cancel()
	n, err := migrations.Apply(migrating, s.conn)
	if err != nil && !errors.Is(err, migrations.ErrOptional) { // limitMetrics reports that one
		return err
	}
	if n > 0 {
		s.log.Info("archive schema migrated", "steps", n)
		if err := indexEmptyArchive(migrating, s.conn); err != nil {
			return err
		}
	}
	claiming, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if err := s.claim(claiming, st); err != nil {
		return err
	}
	s.log.Info("archive writer started", "epoch", s.epoch, "term", s.term,
		"cursor", s.cursor, "last_seq", st.Seq())
	return nil
}

func (s *session) close() {
	s.metrics.defaultRows.Reset() // another node counts now
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx) // the connection is not used again
}

// writeOnce stores one batch, and does the maintenance that is due. It reports
// whether there is more to do at once.
func (s *session) writeOnce(ctx context.Context) (more bool, err error) {
	st := s.cluster.State()
	id := st.Identity()
	if !s.cluster.IsLeader() || s.cluster.Term() != s.term || id.GetEpoch() != s.epoch {
		return false, errSuperseded
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	if err := s.configure(ctx, st); err != nil {
		return false, nil // logged; the database is not at fault, and the next pass tries again
	}
	s.maintain(ctx, st)
	s.limitMetrics(ctx)
	s.countDefaults(ctx)
	if err := errors.Join(s.check(ctx), s.countQuarantined(ctx)); err != nil {
		return false, err
	}
	b := s.collect(st)
	if !b.empty() {
		if err := s.store(ctx, b); err != nil {
			return false, err
		}
	}
	s.bases.plan(st)
	if err := s.acknowledge(ctx, st); err != nil || b.full {
		return b.full, err
	}
	moreBases := s.storeBases(ctx)
	s.publishBaseError(st)
	return s.digestSome(ctx) || moreBases, nil
}

// configure gives the cluster this node's settings.
func (a *Archive) configure(ctx context.Context, st *fsm.State) error {
	want := a.cfg.settings(st.Archive())
	if proto.Equal(want, st.Archive()) {
		return nil
	}
	err := a.propose(ctx, &fsmpb.Command{By: "archive", Op: &fsmpb.Command_ConfigureArchive{
		ConfigureArchive: &fsmpb.ConfigureArchive{Settings: want},
	}})
	if err != nil {
		a.log.Warn("archive: cannot apply the archive settings to the cluster", "error", err)
		return err
	}
	a.Applied(nil, nil) // one pass with the new settings
	return nil
}

// acknowledge tells the cluster how far the cursor is. After a failure the next pass does so
// again.
func (s *session) acknowledge(ctx context.Context, st *fsm.State) error {
	if s.cursor <= max(s.acked, st.ArchivedSeq()) || s.cursor > s.cluster.State().Seq() {
		return nil
	}
	if err := s.beforeStep(stepAck); err != nil {
		return err
	}
	err := s.propose(ctx, &fsmpb.Command{By: "archive", Op: &fsmpb.Command_AckArchived{
		AckArchived: &fsmpb.AckArchived{Epoch: s.epoch, ThroughSeq: s.cursor},
	}})
	if err != nil {
		s.log.Debug("archive: acknowledge", "through_seq", s.cursor, "error", err)
		return nil // the next pass acknowledges again
	}
	s.acked = s.cursor
	return s.beforeStep(stepDone)
}

func (a *Archive) propose(ctx context.Context, c *fsmpb.Command) error {
	r, err := a.cluster.Propose(ctx, c)
	if err != nil {
		return err
	}
	return fsm.ResultError(r)
}
