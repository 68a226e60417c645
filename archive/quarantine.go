package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxReason bounds the stored text of Postgres' error, in bytes.
const maxReason = 2000

// refused returns the error if Postgres refuses the data itself: it is invalid (class 22),
// violates a constraint (23) or a trigger (P0001), or exceeds a limit of the server (54).
// For all other errors it is nil. A duplicate key (23505) means that the table is wrong:
// somebody has set the cursor back and left the rows above it. Only the tables of revisions have a
// key that shows this. Until a batch has a revision, events are stored twice.
func refused(err error) *pgconn.PgError {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code == "23505" {
		return nil
	}
	for _, class := range []string{"22", "23", "54", "P0001"} {
		if strings.HasPrefix(pg.Code, class) {
			return pg
		}
	}
	return nil
}

// storeAlone stores an event that Postgres refuses: without its JSON, or, if that is refused
// too, in the quarantine.
func (s *session) storeAlone(ctx context.Context, b *batch, cause error) error {
	s.noteError(cause)
	s.withoutJSON = true
	err := s.write(ctx, b, s.copyBatch)
	s.withoutJSON = false
	if err == nil {
		s.log.Error("archive: cannot store an event as JSON; stored it as text instead", "seq", b.to)
		return nil
	}
	reason := refused(err)
	if reason == nil {
		return err
	}
	if err := s.probe(ctx, b.events[0]); err != nil {
		return fmt.Errorf("event %d was rejected by Postgres, but inserting a test row also failed, so the event was not quarantined: %w", b.to, err)
	}
	err = s.write(ctx, b, func(ctx context.Context, tx pgx.Tx, b *batch) error {
		return s.setAside(ctx, tx, b, reason)
	})
	if err == nil {
		s.quarantined.Add(1)
		s.bases.noteQuarantined(b.events[0])
		s.log.Error("archive: quarantined an event that Postgres rejected", "seq", b.to, "epoch", s.epoch,
			"tenant", b.events[0].Tenant, "kind", fsm.EventKind(b.events[0]), "sqlstate", reason.Code, "reason", reason.Message)
	}
	return err
}

var errProbed = errors.New("probed")

// probe stores empty rows in the place of an event, and takes them back. If Postgres refuses
// those too, the event is not at fault: the archive is down until somebody repairs the table.
func (s *session) probe(ctx context.Context, ev *fsmpb.Event) error {
	like := func() *fsmpb.Event {
		return &fsmpb.Event{
			Seq: ev.Seq, TenantSeq: ev.TenantSeq, Index: ev.Index, At: ev.At, Tenant: "default", Fleet: "default", By: "archive",
		}
	}
	revision, endpoints := like(), like()
	revision.Data = &fsmpb.Event_RevisionCreated{RevisionCreated: &fsmpb.RevisionCreated{
		Revision: 1, Changed: []*fsmpb.Change{{Op: fsmpb.Change_REMOVED, TypeUrl: fsm.TypeCluster, Name: "probe"}},
	}}
	endpoints.Data = &fsmpb.Event_EndpointsDeleted{EndpointsDeleted: &fsmpb.EndpointsDeleted{Service: "probe"}}
	err := s.inTx(ctx, func(tx pgx.Tx) error {
		if err := copyRows(ctx, tx, s.rows([]*fsmpb.Event{revision, endpoints})); err != nil {
			return err
		}
		return errProbed
	})
	if errors.Is(err, errProbed) {
		return nil
	}
	return err
}

// setAside stores the one event of a batch in the quarantine. A row in its place says so; if
// Postgres refuses that row as well, there is a gap.
func (s *session) setAside(ctx context.Context, tx pgx.Tx, b *batch, reason *pgconn.PgError) error {
	ev := b.events[0]
	content, err := proto.Marshal(ev)
	if err != nil {
		return fmt.Errorf("event %d: %w", ev.Seq, err)
	}
	said := reason.Message
	if reason.Detail != "" {
		said += " (" + reason.Detail + ")"
	}
	// A truncated character is dropped, because not every encoding has U+FFFD.
	said = strings.ToValidUTF8(said[:min(len(said), maxReason)], "")
	_, err = tx.Exec(ctx, `INSERT INTO archive_quarantine
		(cluster, epoch, seq, log_index, at, tenant, kind, sqlstate, reason, content, node)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`,
		s.clusterID, s.epoch, int64(ev.Seq), int64(ev.Index), timeOf(ev.At), clean(ev.Tenant), fsm.EventKind(ev),
		reason.Code, said, content, s.cfg.Node)
	if err != nil {
		return fmt.Errorf("quarantine the event: %w", err)
	}
	stored, err := s.storePlaceholder(ctx, tx, ev, quarantineNote{SQLState: reason.Code, Reason: said})
	if err == nil && !stored {
		err = s.noteGap(ctx, tx, ev.Seq, ev.Seq)
	}
	if err != nil {
		return err
	}
	_, err = attempt(ctx, tx, func(tx pgx.Tx) error { return s.putProxies(ctx, tx, b) })
	return err
}

// quarantineNote replaces the data of a quarantined event in fleet_events.
type quarantineNote struct {
	SQLState string `json:"sqlstate"`
	Reason   string `json:"reason"`
	// Data is the JSON of an accessEvent. Operators delete rows from the quarantine, and a restored
	// cluster must still find every revocation.
	Data []byte `json:"data_base64,omitempty"`
}

// storePlaceholder stores the row of a quarantined event, and reports whether Postgres accepted it.
func (s *session) storePlaceholder(ctx context.Context, tx pgx.Tx, ev *fsmpb.Event, note quarantineNote) (stored bool, err error) {
	versions := []*fsmpb.Event{ev}
	if kind := fsm.EventKind(ev); kind == agentRemoved || slices.Contains(permissionKinds, kind) {
		if note.Data, err = fsm.EventData(ev); err != nil {
			return false, err
		}
		// The database's encoding may be unable to hold the author's name.
		ascii := proto.CloneOf(ev)
		ascii.By = strconv.QuoteToASCII(ev.By)
		ascii.Origin = nil
		versions = append(versions, ascii)
	}
	data, err := json.Marshal(map[string]quarantineNote{"quarantined": note})
	if err != nil {
		return false, err
	}
	for _, version := range versions {
		place := &rowSet{events: []row{func() []any { return s.event(version, pgtext.JSON(data)) }}}
		stored, err = attempt(ctx, tx, func(tx pgx.Tx) error { return copyRows(ctx, tx, place) })
		if stored || err != nil {
			break
		}
	}
	return stored, err
}

// attempt runs f in a savepoint, and undoes it if Postgres refuses the data.
func attempt(ctx context.Context, tx pgx.Tx, f func(pgx.Tx) error) (stored bool, err error) {
	part, err := tx.Begin(ctx)
	if err != nil {
		return false, err
	}
	err = f(part)
	if err == nil {
		return true, part.Commit(ctx)
	}
	if refused(err) == nil {
		return false, err
	}
	return false, part.Rollback(ctx)
}

// countQuarantined counts the timeline's events in quarantine, when that is due: somebody may
// have deleted some.
func (s *session) countQuarantined(ctx context.Context) error {
	if time.Since(s.quarantineCounted) < s.cfg.CheckEvery {
		return nil
	}
	var n int64
	err := s.conn.QueryRow(ctx, `SELECT count(*) FROM archive_quarantine WHERE cluster = $1 AND epoch = $2`,
		s.clusterID, s.epoch).Scan(&n)
	if err != nil {
		return fmt.Errorf("count quarantined events: %w", err)
	}
	s.quarantined.Store(n)
	s.quarantineCounted = time.Now()
	return nil
}

// Quarantined returns how many events of the present timeline are in quarantine. /ready reports
// them until somebody deletes their rows. It is 0 while this node does not write.
func (a *Archive) Quarantined() int64 { return a.quarantined.Load() }
